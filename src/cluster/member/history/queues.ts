/** Builds the queue section of `/history`: each queue's job counts and its current state. */
import type { GroupId } from '../../../platform/base/index.ts'
import { spaceNameOf } from '../../../replication/replica/index.ts'
import type { JobSeries, QueueHistory } from '../../../protocol/wire/index.ts'
import { HOME_GROUP } from '../groups/home-group.ts'
import type { MemberState } from '../member.ts'
import type { CountedJobs } from './job-counts.ts'

/** Yields queues one at a time, because counting workers is slow. Yields undefined for a space without queues. */
export function* queuesOf(member: MemberState): Generator<QueueHistory | undefined, void, void> {
  const { metadata, jobs } = member
  const counted = { hours: jobs.told(), minutes: jobs.minutes() }
  yield* queuesIn(member, HOME_GROUP, 'default', counted)
  for (const space of metadata()?.spaces() ?? []) yield* queuesIn(member, space.number, spaceNameOf(space), counted)
}

function* queuesIn(
  member: MemberState,
  number: GroupId,
  space: string,
  counted: Readonly<Record<'hours' | 'minutes', readonly CountedJobs[]>>,
): Generator<QueueHistory | undefined, void, void> {
  const { groups, jobs } = member
  const replica = groups.get(number)
  const leads = replica?.status().role === 'leader'
  const live = leads ? replica.stats().queues() : undefined
  const nobody = jobs.unknown()
  const byQueue = (all: readonly CountedJobs[]): ReadonlyMap<string, JobSeries> =>
    new Map(all.flatMap(({ space: of, queue, ...series }) => (of === number ? [[queue, series]] : [])))
  const [known, recent] = [byQueue(counted.hours), byQueue(counted.minutes)]
  const waits = new Map(live?.figures.map(({ name, waitsSinceMs }) => [name, waitsSinceMs]))
  const names = new Set([...known.keys(), ...recent.keys(), ...waits.keys()])
  if (names.size === 0) yield undefined
  for (const queue of names) {
    // The server may have closed its storage engine since this generator last yielded.
    if (member.isClosed) return
    const { from, done, failed } = known.get(queue) ?? nobody
    const minutes = recent.get(queue)
    const waitsSinceMs = waits.get(queue)
    yield {
      space,
      queue,
      from,
      done,
      failed,
      ...(minutes && { minutes }),
      leads,
      ...(live && { workers: live.workersOf(queue) }),
      ...(live && waitsSinceMs !== undefined && { waitsMs: Math.max(0, live.nowMs - waitsSinceMs) }),
    }
  }
}
