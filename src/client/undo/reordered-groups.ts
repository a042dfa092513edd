/** Finds the strictly ordered groups whose order an undo changes (`group-order.ts`). */
import { fromLatin1, latin1, text } from '../../platform/base/index.ts'
import { prefixInterval, type Interval } from '../base/bytes.ts'
import { visitChanges } from '../keys/history.ts'
import type { Call, CallOptions } from '../rpc/index.ts'
import { createGroupOrder, groupMemberOf, type GroupOrder } from './group-order.ts'
import { hasCode, slices, type KeyName, type Snapshots } from './snapshots.ts'
import type { ReorderedGroup } from './types.ts'

const JOBS_PER_READ = 64

const aboutRange = (queue: KeyName): Interval => prefixInterval(fromLatin1(`${queue}about/`))
const idIn = (queue: KeyName, aboutKey: Uint8Array): string => latin1(aboutKey).slice(`${queue}about/`.length)

/** Compares the places of a queue's jobs at the two revisions. */
export async function readGroupOrder(snapshots: Snapshots, queue: KeyName): Promise<GroupOrder> {
  const order = createGroupOrder()
  for await (const page of snapshots.pages('old', aboutRange(queue))) {
    const members = page.flatMap(({ key, value }) => groupMemberOf(idIn(queue, key), value) ?? [])
    for (const some of slices(members, JOBS_PER_READ)) {
      snapshots.clearCache()
      await snapshots.load(some.flatMap(({ id }) => [`${queue}jobs/${id}`, `${queue}later/${id}`]))
      for (const job of some) {
        const [ready, delayed] = [snapshots.get(`${queue}jobs/${job.id}`), snapshots.get(`${queue}later/${job.id}`)]
        // A job that waits for a retry keeps its slot, whichever key it has.
        const now = job.hasSlot ? (ready.now ?? delayed.now) : ready.now
        order.add(job, { old: ready.old?.createRevision, now: now?.createRevision })
      }
    }
  }
  return order
}

type Pushes = {
  readonly call: Call
  readonly snapshots: Snapshots
  /** Jobs that were pushed in these revisions stay, and are ahead of those that the undo writes. */
  readonly revisions: { readonly after: number; readonly through: number }
  readonly isOwnRevision: (revision: number) => boolean
  readonly options: CallOptions
}

/** Adds the jobs that producers have pushed meanwhile, and names the groups. */
export async function reorderedGroups(
  queue: KeyName,
  order: GroupOrder,
  pushes: Pushes,
): Promise<readonly ReorderedGroup[]> {
  const { call, snapshots, revisions, isOwnRevision, options } = pushes
  const created = new Map<KeyName, string>()
  try {
    await visitChanges(call, aboutRange(queue), revisions, options, ({ kv, isDeletion }) => {
      if (isDeletion || kv.version !== 1 || kv.modRevision > revisions.through || isOwnRevision(kv.modRevision)) return
      const job = groupMemberOf(idIn(queue, kv.key), kv.value)
      if (job !== undefined) created.set(latin1(kv.key), job.group)
    })
    for (const some of slices([...created], JOBS_PER_READ)) {
      snapshots.clearCache()
      await snapshots.load(some.map(([name]) => name))
      // A job that existed at the target was written by an earlier run of this undo.
      for (const [name, group] of some) if (snapshots.get(name).old === undefined) order.addNewcomer(group)
    }
  } catch (error) {
    // The keys are reverted, and a second run could not read the history either.
    if (!hasCode(error, 'compacted')) throw error
  }
  return order.reordered().map((group) => ({ queue: text(fromLatin1(queue.slice(0, -1))), group }))
}
