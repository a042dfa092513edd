/** BullMQ's metrics: the number of finished jobs, and a data point for each past minute. */
import { between } from './listing.ts'
import type { BoundQueue } from './session.ts'
import { transact } from './transaction.ts'

/** `since` is the time of the last data point, and `countThen` the count at that time. */
type Tally = { readonly count: number; readonly since: number; readonly countThen: number }

const MINUTE_MS = 60_000

const minuteOf = (timeMs: number): number => Math.floor(timeMs / MINUTE_MS)

/** Apart from the jobs' own transactions, which would all conflict on the tally. */
export async function countFinished(
  { session, queue }: BoundQueue,
  state: 'completed' | 'failed',
  timesMs: readonly number[],
  maxPoints: number,
): Promise<void> {
  const [tallyKey, pointsKey] = [queue.own('metrics', state), queue.own('metrics', `${state}-points`)]
  await transact(session, async (tx) => {
    for (const timeMs of timesMs) {
      let tally = (await tx.get<Tally>(tallyKey)) ?? { count: 0, since: timeMs, countThen: 0 }
      const minutes = Math.min(minuteOf(timeMs) - minuteOf(tally.since), maxPoints)
      if (minutes > 0) {
        const idle = Array.from({ length: minutes - 1 }, () => 0)
        const older = (await tx.get<readonly number[]>(pointsKey)) ?? []
        tx.put(pointsKey, [...idle, tally.count - tally.countThen, ...older].slice(0, maxPoints))
        tally = { ...tally, since: timeMs, countThen: tally.count }
      }
      tx.put(tallyKey, { ...tally, count: tally.count + 1 })
    }
  })
}

/** The tally, the data points from `start` to `end`, newest first, and their total number. */
export async function readMetrics(
  { session, queue }: BoundQueue,
  state: string,
  start: number,
  end: number,
): Promise<[string[], string[], number]> {
  return transact(session, async (tx) => {
    const tally = await tx.get<Tally>(queue.own('metrics', state))
    const points = (await tx.get<readonly number[]>(queue.own('metrics', `${state}-points`))) ?? []
    const meta = tally === undefined ? [] : [tally.count, tally.since, tally.countThen]
    return [meta.map(String), between(points, start, end).map(String), points.length]
  })
}
