/** Feeds a queue's existing keys to a part of its index that was turned on later, in bounded steps. */
import { compareBytes, concatBytes, utf8, type SpaceId } from '../../../platform/base/index.ts'
import type { EngineReader } from '../../engine/index.ts'
import { CHANGE_STEPS, type Slice, type Work } from '../time-slice.ts'
import { storedKey } from '../version-encoding.ts'
import { versionInterval, visitLive } from '../versions.ts'
import type { Section } from './indexed-queue.ts'

/** The sections that each backfill covers, in key order. */
export const PACKED_SECTIONS = ['about', 'held', 'segments'] as const
export const FLOW_SECTIONS = ['about', 'claims', 'groups', 'held'] as const
export const ORDER_SECTIONS = ['about', 'done', 'why'] as const

export type Backfill = {
  readonly reader: EngineReader
  readonly space: SpaceId
  readonly revision: number
  /** The most keys of one range in one step. */
  readonly maxKeys: number
  readonly slice: () => Slice
  readonly onKey: (key: Uint8Array, stored: Uint8Array) => void
}

/** Continues a backfill of several sections at `from`. Returns the key to resume from, or undefined at its end. */
export function* backfillSections(
  prefix: Uint8Array,
  sections: readonly Section[],
  from: Uint8Array | undefined,
  backfill: Backfill,
): Work<Uint8Array | undefined> {
  if (from === undefined) return undefined
  for (const section of sections) {
    const [start, end] = [concatBytes([prefix, utf8(`${section}/`)]), concatBytes([prefix, utf8(`${section}0`)])]
    if (compareBytes(from, end) >= 0) continue
    const rest = yield* backfillRange(compareBytes(from, start) > 0 ? from : start, end, backfill)
    if (rest !== undefined) return rest
  }
  return undefined
}

/** Visits up to `maxKeys` keys of a range. Returns the key to resume from, or undefined at its end. */
export function* backfillRange(
  from: Uint8Array,
  to: Uint8Array,
  { reader, space, revision, maxKeys, slice, onKey }: Backfill,
): Work<Uint8Array | undefined> {
  let { start, end } = versionInterval(space, from, to)
  let last: Uint8Array | undefined
  let left = maxKeys
  for (;;) {
    const rest = visitLive({ reader }, { start, end }, revision, slice(), (stored) => {
      const key = storedKey(stored)
      onKey(key, stored)
      slice().left -= CHANGE_STEPS
      last = key
      return --left > 0
    })
    if (rest === undefined || left === 0) break
    start = rest
    yield
  }
  return left === 0 && last !== undefined ? concatBytes([last, new Uint8Array(1)]) : undefined
}
