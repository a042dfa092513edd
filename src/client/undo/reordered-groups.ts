/** Finds the strictly ordered groups whose order an undo changes (`group-order.ts`). */
import { fromLatin1, latin1, text } from '../../platform/base/index.ts'
import type { KeyValue } from '../../protocol/etcd/index.ts'
import { locateJob } from '../../protocol/wire/index.ts'
import { prefixInterval, type Interval } from '../base/bytes.ts'
import { visitChanges } from '../keys/history.ts'
import type { Call, CallOptions } from '../rpc/index.ts'
import { createGroupOrder, groupMemberOf, packedMembersOf } from './group-order.ts'
import type { GroupMember, GroupOrder, PackedMember } from './group-order.ts'
import { segmentKey } from './job-states.ts'
import { hasCode, slices, type KeyName, type Side, type Snapshots } from './snapshots.ts'
import type { ReorderedGroup } from './types.ts'

const JOBS_PER_READ = 64

type MemberSection = 'about' | 'segments' | 'held'

const rangeOf = (queue: KeyName, section: MemberSection): Interval => prefixInterval(fromLatin1(`${queue}${section}/`))
const nameIn = (queue: KeyName, section: MemberSection, key: Uint8Array): string =>
  latin1(key).slice(`${queue}${section}/`.length)

/** Compares the places of a queue's jobs at the two revisions. */
export async function readGroupOrder(snapshots: Snapshots, queue: KeyName): Promise<GroupOrder> {
  const order = createGroupOrder()
  const heldNow = new Set((await heldMembers(snapshots, 'now', queue)).map(({ id }) => id))
  const addAll = async (some: readonly (GroupMember | PackedMember)[]): Promise<void> => {
    snapshots.clearCache()
    const segments = new Set(some.flatMap((job) => ('revision' in job ? (locateJob(job.id)?.segment ?? []) : [])))
    const own = some.flatMap(({ id }) => [`${queue}jobs/${id}`, `${queue}later/${id}`])
    await snapshots.load([...own, ...Array.from(segments, (name) => segmentKey(queue, name))])
    const packedNow = new Set(heldNow)
    for (const name of segments) {
      const { now } = snapshots.get(segmentKey(queue, name))
      for (const { id } of now === undefined ? [] : packedMembersOf(name, now)) packedNow.add(id)
    }
    for (const job of some) {
      const [ready, delayed] = [snapshots.get(`${queue}jobs/${job.id}`), snapshots.get(`${queue}later/${job.id}`)]
      const old = 'revision' in job ? job.revision : ready.old?.createRevision
      // A job that waits for a retry keeps its slot, whichever key it has.
      const now = job.hasSlot ? (ready.now ?? delayed.now) : ready.now
      order.add(job, { old, now: packedNow.has(job.id) ? old : now?.createRevision })
    }
  }
  const some: (GroupMember | PackedMember)[] = []
  const packed = mergeById(await heldMembers(snapshots, 'old', queue), membersInSegments(snapshots, queue))
  for await (const job of mergeById(membersWithKeys(snapshots, queue), packed))
    if (some.push(job) === JOBS_PER_READ) await addAll(some.splice(0))
  await addAll(some)
  return order
}

async function* membersWithKeys(snapshots: Snapshots, queue: KeyName): AsyncGenerator<GroupMember> {
  for await (const page of snapshots.pages('old', rangeOf(queue, 'about')))
    yield* page.flatMap(({ key, value }) => groupMemberOf(nameIn(queue, 'about', key), value) ?? [])
}

async function* membersInSegments(snapshots: Snapshots, queue: KeyName): AsyncGenerator<PackedMember> {
  for await (const page of snapshots.pages('old', rangeOf(queue, 'segments')))
    yield* page.flatMap((kv) => packedMembersOf(nameIn(queue, 'segments', kv.key), kv))
}

async function heldMembers(snapshots: Snapshots, side: Side, queue: KeyName): Promise<readonly PackedMember[]> {
  const batches = await snapshots.scan(side, rangeOf(queue, 'held'))
  const members = batches.flatMap((kv) => packedMembersOf(nameIn(queue, 'held', kv.key), kv))
  return members.toSorted((a, b) => (a.id < b.id ? -1 : 1))
}

/** Both sources are in the order of ids. */
async function* mergeById<Job extends GroupMember>(
  one: AsyncIterable<Job> | Iterable<Job>,
  other: AsyncGenerator<Job>,
): AsyncGenerator<Job> {
  let next = await other.next()
  for await (const job of one) {
    for (; next.done !== true && next.value.id < job.id; next = await other.next()) yield next.value
    yield job
  }
  for (; next.done !== true; next = await other.next()) yield next.value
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
    const visitCreated = async (
      section: MemberSection,
      visit: (name: string, kv: KeyValue) => void,
    ): Promise<unknown> =>
      visitChanges(call, rangeOf(queue, section), revisions, options, ({ kv, isDeletion }) => {
        if (isDeletion || kv.version !== 1 || kv.modRevision > revisions.through || isOwnRevision(kv.modRevision))
          return
        visit(nameIn(queue, section, kv.key), kv)
      })
    await visitCreated('about', (id, kv) => {
      const job = groupMemberOf(id, kv.value)
      if (job !== undefined) created.set(id, job.group)
    })
    await visitCreated('segments', (name, kv) => {
      for (const { group } of packedMembersOf(name, kv)) order.addNewcomer(group)
    })
    const homesOf = (id: string): readonly KeyName[] => {
      const segment = locateJob(id)?.segment
      return [`${queue}about/${id}`, ...(segment === undefined ? [] : [segmentKey(queue, segment)])]
    }
    for (const some of slices([...created], JOBS_PER_READ)) {
      snapshots.clearCache()
      await snapshots.load(some.flatMap(([id]) => homesOf(id)))
      // A job that existed at the target was unpacked, or written by an earlier run of this undo.
      for (const [id, group] of some)
        if (homesOf(id).every((name) => snapshots.get(name).old === undefined)) order.addNewcomer(group)
    }
  } catch (error) {
    // The keys are reverted, and a second run could not read the history either.
    if (!hasCode(error, 'compacted')) throw error
  }
  return order.reordered().map((group) => ({ queue: text(fromLatin1(queue.slice(0, -1))), group }))
}
