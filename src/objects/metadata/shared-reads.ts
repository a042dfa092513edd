/**
 * Lets the S3 requests of one turn share a metadata transaction, and the reads of their access key and bucket. A
 * transaction's routing and authorization cost more than its reads. It starts after all of them were requested, so each
 * read stays linearizable. Unlike `batchReads`, no read waits for an earlier transaction.
 */
import { type Done, latin1, ok } from '../../platform/base/index.ts'
import type { RangeRequest, RangeResponse } from '../../protocol/etcd/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { SpaceStore } from './store.ts'

/** Bounds a shared response to about 1 MiB of inline objects, and stays below a transaction's 128 operations. */
const MAX_RANGES = 80
/** A shared transaction has the earliest deadline of its reads, which is at most this much before the others. */
const DEADLINE_SLACK_MS = 100

type Batch<Trouble> = {
  readonly untilMs: number
  readonly ranges: RangeRequest[]
  /** Each distinct range's position in `ranges`. */
  readonly positions: Map<string, number>
  readonly readers: { readonly positions: readonly number[]; readonly done: Done<readonly RangeResponse[], Trouble> }[]
}

export function shareReads<Trouble>(
  { endOfTurn }: Pick<World, 'endOfTurn'>,
  read: SpaceStore<Trouble>['read'],
): typeof read {
  let open: Batch<Trouble> | undefined

  const begin = (untilMs: number): Batch<Trouble> => {
    const batch: Batch<Trouble> = { untilMs, ranges: [], positions: new Map(), readers: [] }
    endOfTurn(() => {
      if (open === batch) open = undefined
      read(batch.ranges, untilMs, (responses) => {
        for (const { positions, done } of batch.readers)
          done(responses.ok ? ok(positions.map((at) => responses.value[at] as RangeResponse)) : responses)
      })
    })
    return batch
  }

  return (ranges, untilMs, done) => {
    if (!ranges.every(isPlain)) return read(ranges, untilMs, done)
    const batch = open !== undefined && fits(open, ranges, untilMs) ? open : begin(untilMs)
    open = batch
    batch.readers.push({ positions: ranges.map((range) => positionIn(batch, range)), done })
    return undefined
  }
}

/**
 * Whether a range is a plain read of one key, or of a bucket's two. Others may be large, or fail on their own, as at a
 * compacted revision.
 */
function isPlain({ key, rangeEnd, revision, limit, keysOnly, countOnly, serializable }: RangeRequest): boolean {
  if (revision !== 0 || limit !== 0 || keysOnly || countOnly || serializable) return false
  return rangeEnd.length === 0 || latin1(rangeEnd) === `${latin1(key)}\0\0`
}

const fits = (batch: Batch<never>, ranges: readonly RangeRequest[], untilMs: number): boolean =>
  batch.ranges.length + ranges.length <= MAX_RANGES &&
  untilMs >= batch.untilMs &&
  untilMs <= batch.untilMs + DEADLINE_SLACK_MS

function positionIn({ ranges, positions }: Batch<never>, range: RangeRequest): number {
  const name = `${range.rangeEnd.length} ${latin1(range.key)}`
  const position = positions.get(name) ?? ranges.push(range) - 1
  positions.set(name, position)
  return position
}
