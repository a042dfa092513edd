/**
 * A job's priority as its rank in the queue index, and the sort key that follows from it.
 *
 * A narrow rank is from 0 (priority 9) to 18 (priority -9), and its sort key is `RANK REVISION SUB`. Larger priorities
 * and pushes to the front came later, and must sort among those keys without changing them. They have a wide rank, and
 * the key `BAND 0 RANK REVISION SUB`: no job has revision 0, so it precedes all jobs of the narrow rank `BAND`.
 */
import {
  concatBytes,
  documentText,
  latin1,
  readU53,
  sliceBytes,
  writeU32,
  writeU53,
} from '../../../platform/base/index.ts'
import { MAX_NARROW_PRIORITY, MAX_PRIORITY, originOf } from '../../../protocol/wire/index.ts'
import { READY_BYTES } from '../key-layout.ts'
import { storedValue } from '../version-encoding.ts'
import { mentions } from './job-record.ts'

export const NO_PRIORITY = 9

/** A revision and a sub revision. */
export const TURN_BYTES = 12
export const ORDER_BYTES: number = 1 + TURN_BYTES
const WIDE_RANK_AT = 9

/** The band after all narrow ranks. */
const LAST_BAND = 19
/** From here on each priority has two ranks, highest first: an even one for the front, and an odd one. */
const FIRST_WIDE = 32

/** Client-generated ids of jobs with a priority: `!0` is the highest, `~9` the lowest. */
const WITH_PRIORITY = /^[!~]\d{17}-[0-9a-f]{16}$/
const MAY_HAVE_RANK = /priority|front|\\/

export function rankInId(id: Uint8Array): number {
  const text = latin1(id)
  if (!WITH_PRIORITY.test(text)) return NO_PRIORITY
  const digit = Number(text[1])
  return text.startsWith('!') ? digit : NO_PRIORITY + digit
}

/** Reads the stored version of `about/ID`, which clients write and which is therefore untrusted. */
export function rankInMetadata(about: Uint8Array | undefined, mayBeWide: boolean): number {
  if (about === undefined || !mentions(about, MAY_HAVE_RANK)) return NO_PRIORITY
  try {
    const fields = JSON.parse(documentText(storedValue(about))) as Partial<Record<'priority' | 'front', unknown>>
    const given = fields.priority
    const most = mayBeWide ? MAX_PRIORITY : MAX_NARROW_PRIORITY
    const priority = typeof given === 'number' && Number.isInteger(given) && Math.abs(given) <= most ? given : 0
    const isFront = mayBeWide && fields.front === true
    if (!isFront && Math.abs(priority) <= MAX_NARROW_PRIORITY) return NO_PRIORITY - priority
    return FIRST_WIDE + 2 * (MAX_PRIORITY - priority) + (isFront ? 0 : 1)
  } catch {
    return NO_PRIORITY
  }
}

export const isWide = (rank: number): boolean => rank >= FIRST_WIDE

export const priorityOf = (rank: number): number =>
  isWide(rank) ? MAX_PRIORITY - Math.floor((rank - FIRST_WIDE) / 2) : NO_PRIORITY - rank

/** The narrow rank before whose jobs a wide rank sorts. For a priority within ±9, that is its own. */
export function bandOf(rank: number): number {
  return Math.max(0, Math.min(NO_PRIORITY - priorityOf(rank), LAST_BAND))
}

/** The sort key of a job that became ready at `turn`. At the front, the latest job comes first. */
export function orderOf(rank: number, turn: Uint8Array): Uint8Array {
  if (!isWide(rank)) return concatBytes([Uint8Array.of(rank), turn])
  const head = new Uint8Array(ORDER_BYTES)
  head[0] = bandOf(rank)
  writeU32(head, WIDE_RANK_AT, rank)
  return concatBytes([head, rank % 2 === 0 ? inverted(turn) : turn])
}

/** An entry of the list of free jobs, at another rank. */
export function withRank(freeKey: Uint8Array, rank: number): Uint8Array {
  const order = sliceBytes(freeKey, READY_BYTES)
  return concatBytes([sliceBytes(freeKey, 0, READY_BYTES), orderOf(rank, turnIn(order)), idAfter(order)])
}

const isWideOrder = (order: Uint8Array): boolean => readU53(order, 1) === 0

/** The id that follows a sort key. */
export const idAfter = (order: Uint8Array): Uint8Array =>
  sliceBytes(order, isWideOrder(order) ? ORDER_BYTES + TURN_BYTES : ORDER_BYTES)

export function turnIn(order: Uint8Array): Uint8Array {
  if (!isWideOrder(order)) return sliceBytes(order, 1, ORDER_BYTES)
  const turn = sliceBytes(order, ORDER_BYTES, ORDER_BYTES + TURN_BYTES)
  const isFront = (order[ORDER_BYTES - 1] as number) % 2 === 0
  return isFront ? inverted(turn) : turn
}

const inverted = (bytes: Uint8Array): Uint8Array => Uint8Array.from(bytes, (byte) => 255 - byte)

/** Ends the index entry of a packed job or segment, in a list that also has jobs with keys. No UTF-8 has this byte. */
export const PACKED_MARK: Uint8Array = Uint8Array.of(0xff)

/** The sort key of a packed job, comparable with those of unclaimed jobs. `revision` created or promoted its segment. */
export function packedOrder(id: Uint8Array, revision: number, sub?: number): Uint8Array {
  const order = new Uint8Array(ORDER_BYTES + id.length)
  const origin = originOf(id)
  order[0] = NO_PRIORITY
  writeU53(order, 1, revision)
  // A restore by value creates many segments at one revision. Their names then give the order.
  writeU32(order, 9, sub ?? (origin.revision === revision ? origin.sub : 0))
  order.set(id, ORDER_BYTES)
  return order
}
