/** Chooses a shard's split point from a sample of its keys, as a pure function. */
import { compareBytes, equalBytes } from '../../../platform/base/index.ts'
import type { SampledKey } from '../../../storage/mvcc/index.ts'
import { folderOf } from '../../../protocol/wire/index.ts'

export type CutChoice =
  /**
   * `size`: split in half by bytes. `end`: keys are being appended, so the child shard gets the tail and few old keys.
   */
  | { readonly at: Uint8Array; readonly why: 'size' | 'end' }
  /** One partition key holds nearly all the data, so no split helps. */
  | { readonly at: undefined; readonly why: 'folder-full' }

/** A split is useful only if each side gets at least this fraction of the bytes. */
const LEAST = 1 / 10
/** A workload counts as appending if the median new key lies beyond this fraction of the bytes. */
const END = 9 / 10
/** The most recently written fraction of the bytes, in which new keys are looked for. */
const LATE = 1 / 10
/** Minimum sampled new keys needed to detect an appending workload. */
const FEWEST = 3

export const bytesOf = (keys: readonly SampledKey[]): number => keys.reduce((sum, { bytes }) => sum + bytes, 0)

/** `isGrowing`: keys were added since the shard was last checked. Otherwise a split at the end is pointless. */
export function chooseCut(keys: readonly SampledKey[], isGrowing: boolean = true): CutChoice {
  const whole = bytesOf(keys)
  const sorted = [...keys].sort((a, b) => compareBytes(a.key, b.key))
  /** Each sampled partition key, with the fraction of the bytes before it. */
  const folders: { readonly at: Uint8Array; readonly share: number }[] = []
  let before = 0
  for (const { key, bytes } of sorted) {
    const at = folderOf(key)
    const last = folders.at(-1)
    if (last === undefined || !equalBytes(last.at, at)) folders.push({ at, share: before / whole })
    before += bytes
  }
  const added = isGrowing ? newKeys(keys, whole) : []
  const middle = added.length < FEWEST ? undefined : added[Math.floor(added.length / 2)]
  const end = middle && folders.find(({ at }) => equalBytes(at, folderOf(middle)))
  if (end !== undefined && end.share >= END) return { at: end.at, why: 'end' }
  const [best] = folders.sort((a, b) => Math.abs(a.share - 1 / 2) - Math.abs(b.share - 1 / 2))
  const isUseful = best !== undefined && best.share >= LEAST && best.share <= 1 - LEAST
  return isUseful ? { at: best.at, why: 'size' } : { at: undefined, why: 'folder-full' }
}

/** A load-based split must give each shard at least this fraction of the writes. */
const LEAST_WRITES = 1 / 4
/** Minimum sampled writes for a load-based split. */
const FEWEST_WRITES = 40

/**
 * The partition key that halves the write load, or undefined. `writes` are sampled keys, oldest first. The split must
 * divide both the older and the newer half; otherwise the hot spot is just moving, as with date-based keys.
 */
export function chooseLoadCut(writes: readonly Uint8Array[]): Uint8Array | undefined {
  if (writes.length < FEWEST_WRITES) return undefined
  const folders = writes.map(folderOf)
  const at = [...folders].sort(compareBytes)[Math.floor(folders.length / 2)] as Uint8Array
  const half = Math.floor(folders.length / 2)
  const isShared = (part: readonly Uint8Array[], from: Uint8Array): boolean => {
    const share = part.filter((folder) => compareBytes(folder, from) >= 0).length / part.length
    return share >= LEAST_WRITES && share <= 1 - LEAST_WRITES
  }
  // The median may fall in a hot partition key, so also try splitting just after it.
  const next = [...folders].sort(compareBytes).find((folder) => compareBytes(folder, at) > 0)
  return [at, next].find(
    (one) => one !== undefined && isShared(folders.slice(0, half), one) && isShared(folders.slice(half), one),
  )
}

/** The most recently created keys of the sample, in key order. */
function newKeys(keys: readonly SampledKey[], whole: number): readonly Uint8Array[] {
  let left = whole * LATE
  return [...keys]
    .sort((a, b) => b.revision - a.revision)
    .filter(({ bytes }) => {
      const isLate = left > 0
      left -= bytes
      return isLate
    })
    .flatMap(({ key, isNew }) => (isNew ? [key] : []))
    .sort(compareBytes)
}
