/** Chooses where a part of a wide space is cut, from a sample of its keys, as a pure function. */
import { compareBytes, equalBytes } from '../../../platform/base/index.ts'
import type { SampledKey } from '../../../storage/mvcc/index.ts'
import { folderOf } from '../../../protocol/wire/index.ts'

export type CutChoice =
  /**
   * `size`: both parts get about half. `end`: new keys come at the end, so the new part gets these, and hardly any
   * old ones.
   */
  | { readonly at: Uint8Array; readonly why: 'size' | 'end' }
  /** One folder has nearly everything, so no cut helps. */
  | { readonly at: undefined; readonly why: 'folder-full' }

/** A cut helps if each side has at least this share of the bytes. */
const LEAST = 1 / 10
/** New keys come at the end if half of them are behind this share of the bytes. */
const END = 9 / 10
/** Keys count as new if they are in this share of the bytes that was written last. */
const LATE = 1 / 10
/** Fewer new keys say nothing. */
const FEWEST = 3

export const bytesOf = (keys: readonly SampledKey[]): number => keys.reduce((sum, { bytes }) => sum + bytes, 0)

/**
 * `isGrowing` says that keys were added since the part was last looked at. Otherwise a cut at the end would
 * help nobody.
 */
export function chooseCut(keys: readonly SampledKey[], isGrowing: boolean = true): CutChoice {
  const whole = bytesOf(keys)
  const sorted = [...keys].sort((a, b) => compareBytes(a.key, b.key))
  /** Each folder of the sample, with the share of the bytes before it. */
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

/** After a cut by load each part must get at least this share of the writes. */
const LEAST_WRITES = 1 / 4
/** Fewer writes say nothing. */
const FEWEST_WRITES = 40

/**
 * Returns the folder that halves the writes, or undefined if no cut would share them. `writes` has the keys of some
 * writes, the oldest first. Both the older and the newer ones must be shared, or else the writes only move on through
 * the keys, as with names that are dates.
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
  // The middle may be in a folder with many writes. Then the cut may have to be behind it.
  const next = [...folders].sort(compareBytes).find((folder) => compareBytes(folder, at) > 0)
  return [at, next].find(
    (one) => one !== undefined && isShared(folders.slice(0, half), one) && isShared(folders.slice(half), one),
  )
}

/** Returns the keys that were added last, in their order. */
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
