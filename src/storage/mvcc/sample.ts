/**
 * Estimates the size and key distribution of a range from a few hundred sampled records, ignoring old versions.
 *
 * Keys cannot be sampled by rank, so it draws a random revision and takes the next one that exists, weighting it by the
 * inverse of its probability. Sampling is without replacement, so hot keys do not mask the others and a small store is
 * counted exactly. Recent revisions are oversampled, because hot keys cluster there, after the gaps left by compaction.
 */
import { compareBytes, concatBytes } from '../../platform/base/index.ts'
import type { EngineReader } from '../engine/index.ts'
import type { StoreState } from './apply.ts'
import type { TransferRange } from './range-transfer.ts'
import { newestKey, revisionKey, revisionMain, revisionSub } from './key-layout.ts'
import { isTombstone, storedKeyValue, storedMain, storedSub } from './version-encoding.ts'

export type SampledKey = {
  readonly key: Uint8Array
  /** Estimated bytes of the key range that this sampled key stands for. */
  readonly bytes: number
  /** The key's mod revision. */
  readonly revision: number
  /** Whether the key has been written only once (version 1). */
  readonly isNew: boolean
}

const MAX_DRAWS = 300
/** Sampling favours recent writes: a revision this far behind the newest is sampled half as often. */
const HALF_AGE = 10_000
/** Read budget for one sample, so that large values do not stall the server. */
const MAX_BYTES = 8 * 1024 * 1024

type Source = Pick<StoreState, 'reader' | 'space' | 'revision'> & Partial<Pick<StoreState, 'indexes'>>
/** An inclusive range of revisions not yet sampled. */
type UnsampledRange = { readonly from: number; readonly to: number }
type Drawn = { readonly found: SampledKey | undefined; readonly factor: number }

/** Samples keys of a range, each weighted by the bytes it stands for. `fraction` returns random numbers in [0, 1). */
export function sampleKeys(source: Source, keys: TransferRange, fraction: () => number): readonly SampledKey[] {
  const drawn: Drawn[] = []
  let unknown: readonly UnsampledRange[] = [{ from: 0, to: source.revision }]
  let readBytes = 0
  const chanceOf = ({ from, to }: UnsampledRange): number =>
    Math.log1p((to - from + 1) / (source.revision - to + HALF_AGE))
  while (unknown.length > 0 && drawn.length < MAX_DRAWS && readBytes < MAX_BYTES) {
    const whole = unknown.reduce((sum, range) => sum + chanceOf(range), 0)
    const { gap, at } = draw(unknown, chanceOf, fraction() * whole)
    // Inverse of `chanceOf`: the first `steps` revisions of the unsampled range have cumulative weight `at`.
    const steps = Math.floor((source.revision + 1 + HALF_AGE - gap.from) * -Math.expm1(-at))
    const { before, main } = revisionsAround(source, gap, Math.min(gap.to, gap.from + steps))
    const rest = [
      { from: gap.from, to: before },
      { from: (main ?? gap.to) + 1, to: gap.to },
    ]
    unknown = [...unknown.filter((range) => range !== gap), ...rest.filter(({ from, to }) => from <= to)]
    const found = main === undefined ? undefined : keyOfRevision(source, keys, main, fraction)
    readBytes += found?.readBytes ?? 0
    const factor = whole / chanceOf({ from: before + 1, to: main ?? gap.to })
    drawn.push({ found, factor })
  }
  return weighed(drawn, unknown.length === 0)
}

/**
 * Samples up to `count` writes after revision `after` and returns one key of each, oldest first. Skips compacted ones.
 */
export function sampleWrites(
  { reader, space, revision }: Source,
  after: number,
  count: number,
  fraction: () => number,
): readonly Uint8Array[] {
  const drawn = Array.from({ length: count }, () => after + 1 + Math.floor(fraction() * (revision - after)))
  return Array.from(new Set(drawn))
    .sort((a, b) => a - b)
    .flatMap((main) => reader.get(revisionKey(space, main, 0))?.slice(1) ?? [])
}

/**
 * Weighted choice: finds the unsampled revision range at `position` in the cumulative weights, and the offset within
 * it.
 */
function draw(
  unknown: readonly UnsampledRange[],
  chanceOf: (gap: UnsampledRange) => number,
  position: number,
): { readonly gap: UnsampledRange; readonly at: number } {
  let at = position
  for (const gap of unknown) {
    const chance = chanceOf(gap)
    if (at < chance) return { gap, at }
    at -= chance
  }
  // Floating-point rounding can overshoot the total weight; fall back to the last revision range.
  return { gap: unknown.at(-1) as UnsampledRange, at: 0 }
}

/**
 * Weights the sampled keys. Each draw estimates the total size: the bytes found before, plus the new record divided by
 * its probability. The mean of these estimates is apportioned among the keys.
 */
function weighed(drawn: readonly Drawn[], isAll: boolean): readonly SampledKey[] {
  return drawn.flatMap(({ found, factor }, at) => {
    if (found === undefined) return []
    const share = isAll ? 1 : (drawn.length - 1 - at + factor) / drawn.length
    return [{ ...found, bytes: found.bytes * share }]
  })
}

/**
 * Within an unsampled range, finds the first stored revision at or after `at` and the last one before it (`from - 1` if
 * none).
 */
function revisionsAround(
  { reader, space }: Source,
  { from, to }: UnsampledRange,
  at: number,
): { readonly before: number; readonly main: number | undefined } {
  const next = firstIn(reader, revisionKey(space, at, 0), revisionKey(space, to + 1, 0), false)
  const last = firstIn(reader, revisionKey(space, from, 0), revisionKey(space, at, 0), true)
  return {
    before: last === undefined ? from - 1 : revisionMain(last),
    main: next === undefined ? undefined : revisionMain(next),
  }
}

function firstIn(reader: EngineReader, start: Uint8Array, end: Uint8Array, reverse: boolean): Uint8Array | undefined {
  // Only one key is needed, so avoid `keysOnly`, with which the engine prefetches 256.
  const cursor = reader.scan(start, end, { reverse })
  const key = cursor.next() ? cursor.key.slice() : undefined
  cursor.close()
  return key
}

/** Samples one key that the revision changed, scaling its size by the revision's number of changes. */
function keyOfRevision(
  { reader, space, indexes }: Source,
  keys: TransferRange,
  main: number,
  fraction: () => number,
): (SampledKey & { readonly readBytes: number }) | undefined {
  const last = firstIn(reader, revisionKey(space, main, 0), revisionKey(space, main + 1, 0), true)
  const count = last === undefined ? 1 : revisionSub(last) + 1
  const sub = Math.floor(fraction() * count)
  const change = revisionKey(space, main, sub)
  const changed = reader.get(change)
  const key = changed?.slice(1)
  if (changed === undefined || key === undefined || !isWithin(keys, key)) return undefined
  const newest = newestKey(space, key)
  // Check the version's revision header first, to avoid reading a large value if the sampled revision is superseded.
  const heads = reader.scan(newest, concatBytes([newest, new Uint8Array(1)]), { headsOnly: true })
  const isOld = !heads.next() || storedMain(heads.value) !== main
  heads.close()
  const stored = isOld ? undefined : reader.get(newest)
  const isNewest = stored !== undefined && storedMain(stored) === main && storedSub(stored) === sub
  if (!isNewest || isTombstone(stored)) return undefined
  const { version, value } = storedKeyValue(stored)
  // Without its index entries, a shard would fill up before it seems large enough to split.
  const entryBytes = indexes?.costOfEntries(key, value).sizeBytes ?? 0
  const bytes = newest.length + stored.length + change.length + changed.length + entryBytes
  return { key, revision: main, isNew: version === 1, bytes: count * bytes, readBytes: stored.length }
}

function isWithin({ start, end }: TransferRange, key: Uint8Array): boolean {
  return compareBytes(key, start) >= 0 && (end.length === 0 || compareBytes(key, end) < 0)
}
