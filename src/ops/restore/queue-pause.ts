/**
 * Counts, pauses and resumes the queues of a running cluster, for a restore. As in `queue.pause()`, the writes are
 * `CLAIMED`, so that a full store takes them.
 */
import {
  CLAIMED,
  codecs,
  hasRestoreMark,
  keyAfter,
  pauserIn,
  withoutRestorePause,
  withRestorePause,
} from '../../client/index.ts'
import type { Client } from '../../client/index.ts'
import { EMPTY } from '../../platform/base/index.ts'
import { OBJECT_METADATA_SPACE } from '../../protocol/wire/index.ts'
import { strongSpace } from './marker.ts'
import { backlogOf, createQueueCensus, needsValue, type FoundQueue, type QueueBacklog } from './queue-census.ts'

export type SpaceBacklog = { readonly space: string; readonly queues: readonly QueueBacklog[] }

/** The spaces that can have queues. */
export async function strongSpaceNames(client: Client): Promise<readonly string[]> {
  const spaces = await client.spaces.list()
  const names = spaces.filter(({ kind, shard }) => kind === 'strong' && shard === undefined).map(({ name }) => name)
  return ['default', ...names.filter((name) => name !== 'default' && name !== OBJECT_METADATA_SPACE).toSorted()]
}

/** Counts the work that is due at `nowMs`, in each space that has queues. It reads every key, but few values. */
export const countBacklog = (client: Client, nowMs: number): Promise<readonly SpaceBacklog[]> =>
  inEachSpace(client, (space) => findQueues(space, nowMs))

/**
 * Like `countBacklog`, but first pauses every queue for a restore. A queue that is paused already stays as it is. One
 * that cannot be paused has no `pausedBy` in the result.
 */
export const pauseAllQueues = (client: Client, nowMs: number): Promise<readonly SpaceBacklog[]> =>
  inEachSpace(client, async (space) => {
    const queues: FoundQueue[] = []
    for (const queue of await findQueues(space, nowMs))
      queues.push({ ...queue, pausedBy: await pauseQueue(space, queue.settingsKey) })
    return queues
  })

async function inEachSpace(
  client: Client,
  find: (space: Client) => Promise<readonly FoundQueue[]>,
): Promise<readonly SpaceBacklog[]> {
  const found: SpaceBacklog[] = []
  for (const space of await strongSpaceNames(client)) {
    const queues = await find(strongSpace(client, space))
    if (queues.length > 0) found.push({ space, queues: queues.map(backlogOf) })
  }
  return found
}

/** Unlike `client.queues()`, this also finds the queues that have only their settings. */
async function findQueues(space: Client, nowMs: number): Promise<readonly FoundQueue[]> {
  const view = space.with({ codec: codecs.bytes })
  const census = createQueueCensus(nowMs)
  /** Consecutive keys whose values are needed, which one scan reads. */
  let run: { readonly first: Uint8Array; last: Uint8Array } | undefined
  const readRun = async (): Promise<void> => {
    if (run === undefined) return
    for await (const { keyBytes, bytes } of view.scan({ from: run.first, to: keyAfter(run.last) }))
      census.add(keyBytes, bytes)
    run = undefined
  }
  for await (const { keyBytes } of view.scan({ keysOnly: true })) {
    if (needsValue(keyBytes)) run = { first: run?.first ?? keyBytes, last: keyBytes }
    else {
      await readRun()
      census.add(keyBytes, EMPTY)
    }
  }
  await readRun()
  return census.finish()
}

/** Resolves with who has paused the queue, or with undefined if its settings key is an application's. */
export async function pauseQueue(space: Client, settingsKey: Uint8Array): Promise<QueueBacklog['pausedBy']> {
  const view = space.with({ codec: codecs.bytes })
  for (;;) {
    const stored = await view.get(settingsKey)
    const pauser = pauserIn(stored?.bytes)
    if (pauser !== undefined) return pauser
    const paused = (stored?.lease ?? 0n) === 0n ? withRestorePause(stored?.bytes) : undefined
    if (paused === undefined) return undefined
    const change = view.txn().if(view.when(settingsKey).unchangedSince(stored)).do(view.op.put(settingsKey, paused))
    if ((await change.commit(CLAIMED)).succeeded) return 'restore'
  }
}

/** Resumes the queues of one space that a restore has paused, and yields the name of each. */
export async function* resumeRestoredQueues(client: Client, name: string): AsyncGenerator<string> {
  const space = strongSpace(client, name)
  for (const { queue, settingsKey } of await findQueues(space, 0))
    if (await resumeQueue(space, settingsKey)) yield queue
}

async function resumeQueue(space: Client, settingsKey: Uint8Array): Promise<boolean> {
  const view = space.with({ codec: codecs.bytes })
  for (;;) {
    const stored = await view.get(settingsKey)
    if (!hasRestoreMark(stored?.bytes)) return false
    const resumed = withoutRestorePause(stored?.bytes)
    const write = resumed === undefined ? view.op.delete(settingsKey) : view.op.put(settingsKey, resumed)
    const { succeeded } = await view.txn().if(view.when(settingsKey).unchangedSince(stored)).do(write).commit(CLAIMED)
    if (succeeded) return pauserIn(stored?.bytes) === 'restore'
  }
}
