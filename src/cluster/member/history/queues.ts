/** Builds the queue section of `/history`: each queue's job counts and its current state. */
import type { GroupId } from '../../../platform/base/index.ts'
import { spaceNameOf } from '../../../replication/replica/index.ts'
import type { JobSeries, QueueHistory } from '../../../protocol/wire/index.ts'
import { HOME_GROUP } from '../groups/home-group.ts'
import type { MemberState } from '../member.ts'
import type { CountedJobs } from './job-counts.ts'

/** Yields queues one at a time, because counting workers is slow. Yields undefined for a space without queues. */
export function* queuesOf(member: MemberState): Generator<QueueHistory | undefined, void, void> {
  const { metadata, jobCounts } = member
  const counted = { hours: jobCounts.hours(), minutes: jobCounts.minutes() }
  yield* queuesIn(member, HOME_GROUP, 'default', counted)
  for (const space of metadata()?.spaces() ?? []) yield* queuesIn(member, space.number, spaceNameOf(space), counted)
}

function* queuesIn(
  member: MemberState,
  number: GroupId,
  space: string,
  counted: Readonly<Record<'hours' | 'minutes', readonly CountedJobs[]>>,
): Generator<QueueHistory | undefined, void, void> {
  const { groups, jobCounts } = member
  const replica = groups.get(number)
  const isLeader = replica?.status().role === 'leader'
  const live = isLeader ? replica.stats().queues() : undefined
  const untracked = jobCounts.unknown()
  const byQueue = (counts: readonly CountedJobs[]): ReadonlyMap<string, JobSeries> =>
    new Map(
      counts.flatMap(({ space: spaceNumber, queue, ...series }) => (spaceNumber === number ? [[queue, series]] : [])),
    )
  const [hourly, minutely] = [byQueue(counted.hours), byQueue(counted.minutes)]
  const waits = new Map(live?.metrics.map(({ name, waitsSinceMs }) => [name, waitsSinceMs]))
  const deadJobs = live?.deadJobs() ?? new Map<string, number>()
  const names = new Set([...hourly.keys(), ...minutely.keys(), ...waits.keys(), ...deadJobs.keys()])
  if (names.size === 0) yield undefined
  for (const queue of names) {
    // The server may have closed its storage engine since this generator last yielded.
    if (member.isClosed) return
    const dead = deadJobs.get(queue)
    const minutes = minutely.get(queue)
    const waitsSinceMs = waits.get(queue)
    yield {
      space,
      queue,
      ...(hourly.get(queue) ?? untracked),
      ...(minutes && { minutes }),
      leads: isLeader,
      ...(dead !== undefined && { dead }),
      ...(live && { workers: live.workersOf(queue) }),
      ...(live && waitsSinceMs !== undefined && { waitsMs: Math.max(0, live.nowMs - waitsSinceMs) }),
    }
  }
}
