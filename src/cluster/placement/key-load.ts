/** Finds where in a shard its load lies, from sampled keys of reads and writes. */
import { compareBytes, EMPTY, equalBytes } from '../../platform/base/index.ts'
import { chooseLoadSplitPoint, MIN_SAMPLED_KEYS } from '../../replication/replica/index.ts'
import type { KeyLoad, ShardBounds } from '../../protocol/wire/index.ts'
import { covers, MAX_SPLIT_KEY_BYTES, partitionKeyOf } from '../../protocol/wire/index.ts'

/** From this share on, one partition key is named as the reason why no split helps. */
const DOMINANT_SHARE = 1 / 2
/** Reads or writes with less of the load are ignored, so that a lack of their samples delays nothing. */
const MINOR_SHARE = 1 / 10

export type KeySamples = {
  /** Both oldest first. They may include keys that a split has since moved away. */
  readonly reads: readonly Uint8Array[]
  readonly writes: readonly Uint8Array[]
  /** The reads' fraction of the load. */
  readonly readShare: number
  readonly bounds: ShardBounds
}

/** Undefined if there are too few samples to tell. */
export function keyLoadOf(samples: KeySamples): KeyLoad | undefined {
  const keys = interleave(samples)
  if (keys.length < MIN_SAMPLED_KEYS) return undefined
  const splitKey = chooseLoadSplitPoint(keys)
  if (splitKey !== undefined && splitKey.length <= MAX_SPLIT_KEY_BYTES) return { type: 'divisible', key: splitKey }
  // A key with more than half of the samples is their median.
  const median = keys.toSorted(compareBytes)[Math.floor(keys.length / 2)] ?? EMPTY
  const share = keys.filter((key) => equalBytes(key, median)).length / keys.length
  if (share < DOMINANT_SHARE) return { type: 'moving' }
  return { type: 'partition-key', key: median.subarray(0, MAX_SPLIT_KEY_BYTES), share }
}

/** Interleaves the partition keys of both samples in proportion to their load, oldest first. */
function interleave({ reads, writes, readShare, bounds }: KeySamples): readonly Uint8Array[] {
  const kinds = [
    { sampled: reads, share: readShare },
    { sampled: writes, share: 1 - readShare },
  ]
    .filter(({ share }) => share >= MINOR_SHARE)
    .map(({ sampled, share }) => ({ keys: sampled.filter((key) => covers(bounds, key, EMPTY)), share }))
    // Failed transactions, for example, are load without keys.
    .filter(({ keys, share }) => keys.length > 0 || share > DOMINANT_SHARE)
  const total = Math.min(...kinds.map(({ keys, share }) => keys.length / share))
  return kinds
    .flatMap(({ keys, share }) => {
      const count = Math.min(keys.length, Math.round(total * share))
      return Array.from({ length: count }, (_, i) => ({
        age: i / count,
        key: keys[Math.floor((i * keys.length) / count)] ?? EMPTY,
      }))
    })
    .sort((a, b) => a.age - b.age)
    .map(({ key }) => partitionKeyOf(key))
}
