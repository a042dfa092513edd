/** Chooses a shard's split point from a sample of its keys, as a pure function. */
import { compareBytes, equalBytes } from '../../../platform/base/index.ts'
import type { SampledKey } from '../../../storage/mvcc/index.ts'
import { partitionKeyOf } from '../../../protocol/wire/index.ts'

export type SplitChoice =
  /**
   * `size`: split in half by bytes. `end`: keys are being appended, so the child shard gets the tail and few old keys.
   */
  | { readonly at: Uint8Array; readonly why: 'size' | 'end' }
  /** One partition key holds nearly all the data, so no split helps. */
  | { readonly at: undefined; readonly why: 'folder-full' }

/** A split is useful only if each side gets at least this fraction of the bytes. */
const MIN_SIDE_FRACTION = 1 / 10
/**
 * A workload counts as appending if the median new key lies beyond this fraction of the shard's bytes, in key order.
 */
const TAIL_FRACTION = 9 / 10
/**
 * The most recently written fraction of a shard's bytes, which is searched for new keys to detect an appending
 * workload.
 */
const RECENT_FRACTION = 1 / 10
/** Minimum sampled new keys needed to detect an appending workload. */
const MIN_NEW_KEYS = 3

export const bytesOf = (keys: readonly SampledKey[]): number => keys.reduce((sum, { bytes }) => sum + bytes, 0)

/**
 * Chooses where to split a large shard. Splitting off just the tail is pointless unless keys were added since the last
 * check (`isGrowing`).
 */
export function chooseSplitPoint(keys: readonly SampledKey[], isGrowing: boolean = true): SplitChoice {
  const totalBytes = bytesOf(keys)
  const sorted = [...keys].sort((a, b) => compareBytes(a.key, b.key))
  /** Each sampled partition key, with the fraction of the shard's bytes that sort before it. */
  const partitionKeys: { readonly at: Uint8Array; readonly share: number }[] = []
  let before = 0
  for (const { key, bytes } of sorted) {
    const at = partitionKeyOf(key)
    const last = partitionKeys.at(-1)
    if (last === undefined || !equalBytes(last.at, at)) partitionKeys.push({ at, share: before / totalBytes })
    before += bytes
  }
  const added = isGrowing ? newKeys(keys, totalBytes) : []
  const middle = added.length < MIN_NEW_KEYS ? undefined : added[Math.floor(added.length / 2)]
  const end = middle && partitionKeys.find(({ at }) => equalBytes(at, partitionKeyOf(middle)))
  if (end !== undefined && end.share >= TAIL_FRACTION) return { at: end.at, why: 'end' }
  const [best] = partitionKeys.sort((a, b) => Math.abs(a.share - 1 / 2) - Math.abs(b.share - 1 / 2))
  const isUseful = best !== undefined && best.share >= MIN_SIDE_FRACTION && best.share <= 1 - MIN_SIDE_FRACTION
  return isUseful ? { at: best.at, why: 'size' } : { at: undefined, why: 'folder-full' }
}

/** A load-based split must give each shard at least this fraction of the writes. */
const MIN_WRITE_FRACTION = 1 / 4
/** Minimum sampled keys for a load-based split. */
export const MIN_SAMPLED_KEYS = 40

/**
 * The partition key that halves the write load, or undefined. `writes` are sampled keys, oldest first. The split must
 * divide both the older and the newer half; otherwise the hot spot is just moving, as with date-based keys.
 */
export function chooseLoadSplitPoint(writes: readonly Uint8Array[]): Uint8Array | undefined {
  if (writes.length < MIN_SAMPLED_KEYS) return undefined
  const partitionKeys = writes.map(partitionKeyOf)
  const at = [...partitionKeys].sort(compareBytes)[Math.floor(partitionKeys.length / 2)] as Uint8Array
  const half = Math.floor(partitionKeys.length / 2)
  const dividesLoad = (sample: readonly Uint8Array[], from: Uint8Array): boolean => {
    const share = sample.filter((partitionKey) => compareBytes(partitionKey, from) >= 0).length / sample.length
    return share >= MIN_WRITE_FRACTION && share <= 1 - MIN_WRITE_FRACTION
  }
  // The median may fall in a hot partition key, so also try splitting just after it.
  const next = [...partitionKeys].sort(compareBytes).find((partitionKey) => compareBytes(partitionKey, at) > 0)
  return [at, next].find(
    (candidate) =>
      candidate !== undefined &&
      dividesLoad(partitionKeys.slice(0, half), candidate) &&
      dividesLoad(partitionKeys.slice(half), candidate),
  )
}

/** The most recently created keys of the sample, in key order. */
function newKeys(keys: readonly SampledKey[], totalBytes: number): readonly Uint8Array[] {
  let remainingBytes = totalBytes * RECENT_FRACTION
  return [...keys]
    .sort((a, b) => b.revision - a.revision)
    .filter(({ bytes }) => {
      const isRecent = remainingBytes > 0
      remainingBytes -= bytes
      return isRecent
    })
    .flatMap(({ key, isNew }) => (isNew ? [key] : []))
    .sort(compareBytes)
}
