/** The steps of races on a queue, most of them on its job `a`. */
import { text } from '../../platform/base/index.ts'
import { codecs, type Job, type JobQueue } from '../index.ts'
import { raceTest, type Race, type Side } from '../races.testkit.ts'
import { NONCE } from './producer/push-options.ts'
import { queueView } from './key-layout.ts'

export const HOUR_MS = 3_600_000

export const queue = ({ client, name }: Side): JobQueue<string> => client.queue(name, codecs.text)

type PushOptions = NonNullable<Parameters<JobQueue<string>['push']>[1]>

/** Resolves with whether the job is new. As before 0.11.0, it has no nonce, so that no metadata guards a plain job. */
export async function push(
  side: Side,
  value: string,
  options: Omit<PushOptions, 'withOutcome'> = {},
): Promise<boolean> {
  const plain = { id: 'a', [NONCE]: false }
  return (await queue(side).push(value, { ...plain, ...options, withOutcome: true })).isNew
}

export const pushOld = async (side: Side): Promise<boolean> => push(side, 'old')
export const delayOld = async (side: Side): Promise<boolean> => push(side, 'old', { delayMs: HOUR_MS })
export const cancel = async (side: Side): Promise<boolean> => queue(side).cancel('a')
export const take = async (side: Side): Promise<string | undefined> => (await queue(side).tryTake())?.value

export async function start(side: Side, value: string, options: Parameters<typeof push>[2] = {}): Promise<Job<string>> {
  await push(side, value, options)
  return queue(side).take()
}

/** A 0.1.0 client knows only `jobs/` and `claims/`. Each step resolves with whether it had an effect. */
export const legacy = {
  push: async (side: Side): Promise<boolean> => create(side, 'jobs/a', 'legacy'),
  claim: async (side: Side): Promise<boolean> => (await has(side, 'jobs/a')) && create(side, 'claims/a', 'legacy'),
  complete: async ({ client, name }: Side): Promise<boolean> => client.with({}).delete(`${name}/jobs/a`),
}

export async function has({ client, name }: Side, key: string): Promise<boolean> {
  return (await client.get(`${name}/${key}`)) !== undefined
}

async function create({ client, name }: Side, key: string, value: string): Promise<boolean> {
  const keys = queueView(client, { codec: codecs.text, prefix: `${name}/` })
  return (await keys.txn().if(keys.when(key).missing()).do(keys.op.put(key, value)).commit()).succeeded
}

/** The queue's keys, with the values of its jobs, and without times and revisions. */
export async function keysOf({ client, name }: Side): Promise<string> {
  const { kvs } = await client.range({ prefix: `${name}/` })
  const described = kvs.map(({ key, value }) => {
    const short = text(key)
      .slice(name.length + 1)
      .replace(/\d{15,}(-[0-9a-f]{14,}(-\w+)?)?|(?<=~)\d+/g, 'N')
    return /^(jobs|later|dead)\//.test(short) ? `${short}=${text(value)}` : short
  })
  return described.filter((key) => !/^(settings|workers|why|held|bullmq)\b/.test(key)).join(' ')
}

/** Stored jobs may have a custom id and no metadata. Only the marker of BullMQ's back end lets a test write new ones. */
export const admitBareJobs = async ({ client, name }: Pick<Side, 'client' | 'name'>): Promise<unknown> =>
  client.put(`${name}/bullmq/last-id`, '0')

export function queueRace<Given>(title: string, race: Race<Given>): void {
  const given = async (rival: Side, caller: Side): Promise<Given> => {
    await admitBareJobs(rival)
    return (await race.given?.(rival, caller)) as Given
  }
  raceTest(title, { state: keysOf, ...race, given })
}
