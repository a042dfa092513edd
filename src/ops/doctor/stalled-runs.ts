/**
 * Finds runs of durable steps in a full space. A run frees its checkpoints only by ending, and its next ones need the
 * room that is spared for claimed jobs (DISK-3).
 */
import type { Client } from '../../client/index.ts'
import { text } from '../../platform/base/index.ts'
import { ALARM_TYPE } from '../../protocol/etcd/index.ts'
import { count, type Commands, type Finding } from '../health/index.ts'
import { fanOut } from './fan-out.ts'
import type { Skip } from './skipped-checks.ts'

const LIMIT = { timeoutMs: 2_000 } as const
const CONCURRENCY = 16
const MAX_EXAMINED_QUEUES = 1_000
const MAX_LISTED_QUEUES = 10
/** A sample of the keys tells the headers of runs from an application's keys. */
const SAMPLE = 16
const HEADER_KEY = /\/workflows\/[0-9a-f]{32}$/

/** `spaces` are those with an alarm. */
export async function examineStalledRuns(
  client: Client,
  spaces: readonly string[],
  { line }: Pick<Commands, 'line'>,
  skipping: Skip,
): Promise<readonly Finding[]> {
  const examine = async (name: string): Promise<Finding | undefined> => {
    const space = name === 'default' ? client : client.space(name)
    if (!(await space.maintenance.alarms(LIMIT)).some(({ alarm }) => alarm === ALARM_TYPE.nospace)) return undefined
    const queues = (await space.queues(LIMIT)).slice(0, MAX_EXAMINED_QUEUES)
    const counted = await fanOut(queues, async (queue) => ({ queue, ...(await countRuns(space, queue)) }), CONCURRENCY)
    const stalled = counted.filter(({ runs }) => runs > 0).toSorted((a, b) => b.steps - a.steps)
    if (stalled.length === 0) return undefined
    const command = (verb: string): string => line(`queue ${verb} --space ${name}`)
    return {
      code: 'runs-stalled',
      severity: 'error',
      what: `Jobs with steps take up room in the full space ${name} until they finish. They stall if they use up the quarter of the quota that is spared for them.`,
      evidence: stalled
        .slice(0, MAX_LISTED_QUEUES)
        .map(({ queue, runs, steps }) => `${queue}: ${count(runs, 'job')} with ${count(steps, 'stored step')}`),
      fix: `They resume once the space has room. To give one up and free its steps: ${command('cancel QUEUE ID --force')} ; queue.purge({ force: true }) does so for all that wait or sleep ; then run: ${line('reclaim')}`,
    }
  }
  const findings = await fanOut(
    spaces,
    async (name) => examine(name).catch(skipping(`the queues of ${name}`)),
    CONCURRENCY,
  )
  return findings.filter((finding) => finding !== undefined)
}

async function countRuns(space: Client, queue: string): Promise<{ readonly runs: number; readonly steps: number }> {
  const headers = await space.range({ prefix: `${queue}/workflows/`, keysOnly: true, limit: SAMPLE }, LIMIT)
  if (!headers.kvs.some(({ key }) => HEADER_KEY.test(text(key)))) return { runs: 0, steps: 0 }
  const steps = await space.range({ prefix: `${queue}/steps/`, countOnly: true }, LIMIT)
  return { runs: headers.count, steps: steps.count }
}
