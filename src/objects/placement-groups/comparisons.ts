/**
 * Compares shards with their records when they are due, several at once: most of them lack nothing, and their records
 * may have a long way. What is missing is made again for a few shards at once, so that files leave the network and the
 * disk to others.
 */
import type { ChunkStore } from '../../storage/blobs/index.ts'
import { createTurnstile } from '../../storage/blobs/index.ts'
import type { ComparisonResult, ComparisonContext } from './comparison.ts'
import { compareShard } from './comparison.ts'
import { FETCHES_AT_ONCE } from './fetching.ts'
import { joinReads } from '../metadata/index.ts'

const AT_ONCE = 32
const DAY_MS = 86_400_000
/** A shard that lacks something is looked at again after this time. */
const AGAIN_MS = 30_000
/** What is lost is asked for again after this time: somebody may have found the old disk. */
const LOST_AGAIN_MS = 600_000

export interface Comparisons {
  /** Compares the shard soon. */
  begin(shard: number): void
  /** Compares the shard after half a minute. */
  beginLater(shard: number): void
  close(): void
}

export type ComparisonsContext = ComparisonContext & {
  readonly chunks: ChunkStore
  /** All shards. They are compared once a day. */
  readonly all: () => readonly number[]
  /** How many blobs of the shard were deleted. One that is fetched at that moment would come back without a record. */
  readonly deletions: (shard: number) => number
  readonly onBegin: (shard: number) => void
  readonly onCompared: (shard: number, compared: ComparisonResult) => void
}

export function createComparisons(given: ComparisonsContext): Comparisons {
  const { world, files, chunks, all, deletions, onBegin, onCompared } = given
  const context = {
    ...given,
    files: { ...files, read: joinReads(world, files.read) },
    inTurn: createTurnstile(FETCHES_AT_ONCE),
  }
  /** Shards that are to be compared, in this order. */
  const due = new Set<number>()
  const comparing = new Set<number>()
  /** How many blobs of a shard were lost when it was compared last. */
  const lost = new Map<number, number>()
  /** When a shard is compared again by itself, by the monotonic clock. */
  const planned = new Map<number, number>()
  let isClosed = false

  const begin = (shard: number): void => {
    due.add(shard)
    world.endOfTurn(next)
  }
  /**
   * Compares the shard again after this time, or earlier if that is planned already. If each comparison that finds
   * something missing planned one more, there would be more and more of them.
   */
  const later = (shard: number, delayMs: number): void => {
    const atMs = world.clock.monotonicMs() + delayMs
    if ((planned.get(shard) ?? Number.POSITIVE_INFINITY) <= atMs) return
    planned.set(shard, atMs)
    world.clock.setTimer(delayMs, () => {
      if (planned.get(shard) !== atMs) return
      planned.delete(shard)
      if (!isClosed) begin(shard)
    })
  }

  const next = (): void => {
    for (const shard of due) {
      if (isClosed || comparing.size === AT_ONCE) return
      if (comparing.has(shard)) continue
      due.delete(shard)
      comparing.add(shard)
      compare(shard)
    }
  }

  const compare = (shard: number): void => {
    const deleted = deletions(shard)
    onBegin(shard)
    compareShard(context, chunks, shard, (result) => {
      comparing.delete(shard)
      if (isClosed) return
      world.endOfTurn(next)
      if (!result.ok) return later(shard, AGAIN_MS)
      const compared = result.value
      const lostBefore = lost.get(shard) ?? 0
      lost.set(shard, compared.lost)
      onCompared(shard, compared)
      if (compared.late > 0) later(shard, AGAIN_MS)
      // Disks sometimes fail for a moment, so a new loss is looked at again soon.
      else if (compared.lost > 0) later(shard, compared.lost > lostBefore ? AGAIN_MS : LOST_AGAIN_MS)
      else if (compared.mended > 0 && deletions(shard) !== deleted) later(shard, AGAIN_MS)
    })
  }

  const daily = (): void =>
    void world.clock.setTimer(DAY_MS, () => {
      for (const shard of all()) begin(shard)
      daily()
    })
  daily()

  return { begin, beginLater: (shard) => later(shard, AGAIN_MS), close: () => void (isClosed = true) }
}
