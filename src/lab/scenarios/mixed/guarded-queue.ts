/**
 * A queue whose rule holds most of its jobs back, and a worker that takes all it can while an undo or a restore brings
 * them back. The check `queue-rules` demands that the rule is in force throughout.
 */
import { codecs, type Client, type UndoResult } from '../../../client/index.ts'
import { SkeinError, text } from '../../../platform/base/index.ts'
import { type OperatorStage, spaceOf } from './operator.ts'
import { eventually, hasCode } from './retry.ts'

/** How many jobs each rule lets start while none completes. */
const MAX_STARTS = { paused: 0, ordered: 1, rate: 2 } as const
const RULES = ['paused', 'ordered', 'ordered', 'rate'] as const
/** More keys than an undo or a restore writes in one transaction. */
const JOBS = Array.from({ length: 70 }, (_, i) => String(i))
const GROUP = 'account'
const YEAR_MS = 365 * 86_400_000
const UNDO_STEPS = 20

export type GuardedQueue = { readonly name: string; readonly rule: keyof typeof MAX_STARTS }

/** A write that has failed may still arrive, so the model gives up instead of repeating it. */
function giveUp(error: unknown): undefined {
  if (!(error instanceof SkeinError)) throw error
}

/** Resolves with undefined after a fault. */
export async function createGuardedQueue(
  { pick }: OperatorStage,
  space: Client,
  name: string,
): Promise<GuardedQueue | undefined> {
  const rule = pick('rule', RULES)
  const queue = space.queue(name, codecs.text)
  try {
    if (rule === 'paused') await queue.pause()
    else if (rule === 'ordered') await queue.configure({ groups: { concurrency: 1 } })
    else await queue.configure({ rate: { limit: MAX_STARTS.rate, windowMs: YEAR_MS } })
    await queue.pushMany(JOBS, { group: GROUP, attempts: 1_000 })
    return { name, rule }
  } catch (error) {
    return giveUp(error)
  }
}

/** Starts the worker. The result stops it and checks it, given what the command has reported, if it succeeded. */
export function startGreedyWorker(
  { stage, mix, report, count }: OperatorStage,
  space: Client,
  { name, rule }: GuardedQueue,
): (outcome: { readonly isReordered: boolean } | undefined) => Promise<void> {
  const started = new Set<string>()
  let release = (): void => {}
  const released = new Promise<void>((resolve) => (release = resolve))
  const hold = async ({ value }: { readonly value: string }): Promise<void> => {
    started.add(value)
    await released
  }
  const worker = space.queue(name, codecs.text).work(hold, { concurrency: MAX_STARTS.rate + 1, onError() {} })
  return async (outcome) => {
    // Claims that faults have lost can use up a rate, and a full space grants no lease.
    const mustStart = outcome !== undefined && rule === 'ordered' && !mix.operators.includes('quota')
    if (mustStart && !(await eventually(stage, () => started.size > 0))) report(`queue-rules: no job of ${name} starts`)
    const jobs = [...started]
    if (jobs.length > MAX_STARTS[rule])
      report(`queue-rules: ${name} is ${rule}, but the jobs ${jobs.join()} have started`)
    if (rule === 'ordered' && outcome?.isReordered === false && jobs.some((job) => job !== JOBS[0]))
      report(`queue-rules: the job ${jobs.join()} of ${name} has overtaken the first, and its group was not named`)
    if (outcome !== undefined) count(`${rule}Queues`)
    const stopped = worker.stop()
    release()
    await stopped
  }
}

/** The operator deletes a queue, or a faulty worker completes its first job. Then the operator undoes that. */
export async function undoQueueMistake(operator: OperatorStage, name: string): Promise<void> {
  const { client, shared, draw, perform } = operator
  const space = spaceOf(client, shared.name)
  const queue = await createGuardedQueue(operator, space, name)
  if (queue === undefined) return
  const prefix = `${name}/`
  const isDeleted = queue.rule !== 'ordered' || draw('queue mistake') < 0.5
  const makeMistake = async (): Promise<Pick<UndoResult, 'revision' | 'untilRevision'>> => {
    const revision = (await space.historyBounds()).newestRevision
    if (isDeleted) await space.deleteRange({ prefix })
    else await (await space.queue(name, codecs.text).tryTake())?.complete()
    return { revision, untilRevision: (await space.historyBounds()).newestRevision }
  }
  const revisions = await makeMistake().catch(giveUp)
  if (revisions === undefined) return
  const stopWorker = startGreedyWorker(operator, space, queue)
  const result = await perform<UndoResult>({
    title: `undo --prefix ${prefix} --to-rev ${revisions.revision} --until-rev ${revisions.untilRevision}`,
    steps: UNDO_STEPS,
    isAuxiliary: true,
    run: async (process) => spaceOf(process.client, shared.name).undo({ prefix, ...revisions }),
    allows: (error) => hasCode(error, 'compacted', 'quota-exceeded') && 'race',
    checkDone: async ({ failed, reordered }) => [
      ...failed.map(({ key, reason }) => `${text(key)} has failed: ${reason}`),
      ...(isDeleted && reordered.length > 0 ? ['it names a group that has kept its order'] : []),
    ],
  })
  await stopWorker(result.type === 'done' ? { isReordered: result.report.reordered.length > 0 } : undefined)
}
