/**
 * Encodes the CRDT data of available spaces for the log, the engine and peer frames. The formats are frozen; a change
 * needs a new version number.
 *
 * Little-endian. Actor ids are u64. Write numbers and times take 8 bytes and are below 2^53. Byte strings and lists
 * have a u32 length prefix. A record or log entry starts with its version u8: 1, or 2 for a CRDT entry with expiring
 * values. A change that follows its predecessor from the same actor, as most do, has a flag instead of its dot.
 */
import type { Result } from '../../platform/base/index.ts'
import type { CrdtMessage, CrdtEntry, Change, Dot, DottedValue, CounterShare, VersionVector } from './crdt-types.ts'
import type { Reader, Writer } from './reader-writer.ts'
import {
  fault,
  getBytes,
  getCount,
  getFlag,
  getI64,
  getLength,
  getU64,
  getU8,
  putBytes,
  putCount,
  putFlag,
  putI64,
  putU32,
  putU64,
  putU8,
} from './reader-writer.ts'
import { bytes, count, flag, format, list, oneOf, optional, record, type Codec, type Fields } from './codec.ts'

const VERSION = 1
/** The format version of CRDT entries in which each value has an optional expiry. */
const VERSION_WITH_EXPIRY = 2
/**
 * Tags of CRDT operations. `begin` is a counter's first increment, whose dot names its generation. `ending…` has an
 * expiry.
 */
const EFFECT = { put: 1, add: 2, remove: 3, endingPut: 4, endingAdd: 5, begin: 6, endingBegin: 7 } as const
/** The minimum encoded size of a CRDT change. */
const MIN_CHANGE_BYTES = 10

// Hand-written codecs: every CRDT read and write uses them, and table-driven decoding is half as fast.
const dot: Codec<Dot> = {
  put(writer, { run, number }) {
    putU64(writer, run)
    putCount(writer, number)
  },
  get(reader) {
    const read = { run: getU64(reader), number: getCount(reader) }
    if (read.number === 0) fault(reader, 'a write with the number 0')
    return read
  },
  leastBytes: 16,
}
const dots = list(dot)
export const vector: Codec<VersionVector> = {
  put(writer, value) {
    putU32(writer, value.size)
    for (const [run, number] of value) dot.put(writer, { run, number })
  },
  get(reader) {
    const read = dots.get(reader)
    const value = new Map(read.map(({ run, number }) => [run, number]))
    if (value.size < read.length) fault(reader, 'a run that comes twice')
    return value
  },
  leastBytes: dots.leastBytes,
}
const shares = list<CounterShare>({
  put(writer, { run, upTo, sum }) {
    dot.put(writer, { run, number: upTo })
    putI64(writer, sum)
  },
  get(reader) {
    const { run, number } = dot.get(reader)
    return { run, upTo: number, sum: getI64(reader) }
  },
  leastBytes: 24,
})
const dottedValue: Codec<DottedValue> = {
  put(writer, value) {
    dot.put(writer, value.dot)
    putCount(writer, value.timeMs)
    putBytes(writer, value.bytes)
    shares.put(writer, value.shares)
  },
  get: (reader) => ({
    dot: dot.get(reader),
    timeMs: getCount(reader),
    bytes: getBytes(reader),
    shares: shares.get(reader),
  }),
  leastBytes: 32,
}
const end = optional(count)
/** The codec of a CRDT value with an optional expiry time. */
const expiringValue: Codec<DottedValue> = {
  put(writer, value) {
    dottedValue.put(writer, value)
    end.put(writer, value.endsMs)
  },
  get(reader) {
    const value = dottedValue.get(reader)
    const endsMs = end.get(reader)
    return endsMs === undefined ? value : { ...value, endsMs }
  },
  leastBytes: 33,
}
const hasExpiry = ({ endsMs }: DottedValue): boolean => endsMs !== undefined

const changes: Codec<readonly Change[]> = { put: putChanges, get: getChanges, leastBytes: 4 }

type EntriesMessage = Extract<CrdtMessage, { readonly type: 'cells' }>
const entriesFields = (value: Codec<DottedValue>): Fields<Omit<EntriesMessage, 'type'>> => ({
  stream: count,
  sequence: count,
  isLast: flag,
  vector,
  cells: list(record<CrdtEntry>({ key: bytes, held: list(value) })),
})
const MESSAGE = oneOf<CrdtMessage>('message of a copy', {
  ask: [1, { vector }],
  changes: [2, { changes }],
  cells: [3, entriesFields(dottedValue)],
  more: [4, { stream: count, taken: count }],
  what: [5, { number: count }],
  have: [6, { number: count, vector }],
})
const EXPIRING_ENTRIES_TAG = 7
const EXPIRING_MESSAGE = oneOf<EntriesMessage>('message of a copy', {
  cells: [EXPIRING_ENTRIES_TAG, entriesFields(expiringValue)],
})

/** An anti-entropy message. It needs no version byte, because the enclosing peer frame has one. */
export const crdtMessage: Codec<CrdtMessage> = {
  put(writer, message) {
    const isExpiring = message.type === 'cells' && message.cells.some((entryKey) => entryKey.held.some(hasExpiry))
    if (isExpiring) EXPIRING_MESSAGE.put(writer, message)
    else MESSAGE.put(writer, message)
  },
  get: (reader) => (reader.bytes[reader.at] === EXPIRING_ENTRIES_TAG ? EXPIRING_MESSAGE : MESSAGE).get(reader),
  leastBytes: 1,
}

const CHANGES = format('changes of an available space', VERSION, changes)
const ENTRY = format('a cell', VERSION, list(dottedValue))
const EXPIRING_ENTRY = format('a cell', VERSION_WITH_EXPIRY, list(expiringValue))
const VECTOR = format('a version vector', VERSION, vector)
const EXCHANGED = format('an anti-entropy message', VERSION, crdtMessage)

/** Encodes the CRDT changes of one log entry. */
export const encodeChanges = (changes: readonly Change[]): Uint8Array => CHANGES.encode(changes)
export const decodeChanges = (encoded: Uint8Array): Result<readonly Change[]> => CHANGES.decode(encoded)
/** Encodes the values of one CRDT entry, which are sorted by dot. */
export const encodeDottedValues = (values: readonly DottedValue[]): Uint8Array =>
  (values.some(hasExpiry) ? EXPIRING_ENTRY : ENTRY).encode(values)
export const decodeDottedValues = (encoded: Uint8Array): Result<readonly DottedValue[]> =>
  (encoded[0] === VERSION_WITH_EXPIRY ? EXPIRING_ENTRY : ENTRY).decode(encoded)
export const encodeVector = (value: VersionVector): Uint8Array => VECTOR.encode(value)
export const decodeVector = (encoded: Uint8Array): Result<VersionVector> => VECTOR.decode(encoded)
/** Encodes an anti-entropy message for another site. */
export const encodeCrdtMessage = (message: CrdtMessage): Uint8Array => EXCHANGED.encode(message)
export const decodeCrdtMessage = (encoded: Uint8Array): Result<CrdtMessage> => EXCHANGED.decode(encoded)

function putChanges(writer: Writer, changes: readonly Change[]): void {
  let before: Dot | undefined
  putU32(writer, changes.length)
  for (const change of changes) {
    putChange(writer, change, before)
    before = change.dot
  }
}

function getChanges(reader: Reader): readonly Change[] {
  const length = getLength(reader, MIN_CHANGE_BYTES)
  const changes: Change[] = []
  for (let i = 0; i < length && reader.fault === undefined; i++) changes.push(getChange(reader, changes.at(-1)?.dot))
  return changes
}

const isSame = (a: Dot, b: Dot): boolean => a.number === b.number && a.run === b.run

function putChange(
  writer: Writer,
  { dot: own, cell: entryKey, replaces, effect }: Change,
  before: Dot | undefined,
): void {
  const isNext = before !== undefined && isSame(own, { run: before.run, number: before.number + 1 })
  putFlag(writer, isNext)
  if (!isNext) dot.put(writer, own)
  putBytes(writer, entryKey)
  dots.put(writer, replaces)
  const isBegin = effect.type === 'add' && isSame(effect.life, own)
  const type = isBegin ? 'begin' : effect.type
  const endsMs = effect.type === 'remove' ? undefined : effect.endsMs
  putU8(writer, endsMs === undefined || type === 'remove' ? EFFECT[type] : EFFECT[EXPIRING_EFFECT[type]])
  if (endsMs !== undefined) putCount(writer, endsMs)
  switch (effect.type) {
    case 'put':
      putCount(writer, effect.timeMs)
      return putBytes(writer, effect.bytes)
    case 'add':
      if (!isBegin) dot.put(writer, effect.life)
      return putI64(writer, effect.amount)
    case 'remove':
      return
    default:
      return effect satisfies never
  }
}

const EXPIRING_EFFECT = { put: 'endingPut', add: 'endingAdd', begin: 'endingBegin' } as const

function getChange(reader: Reader, before: Dot | undefined): Change {
  const isNext = getFlag(reader)
  const own = isNext ? next(reader, before) : dot.get(reader)
  return { dot: own, cell: getBytes(reader), replaces: dots.get(reader), effect: getEffect(reader, own) }
}

function next(reader: Reader, before: Dot | undefined): Dot {
  if (before !== undefined && before.number < Number.MAX_SAFE_INTEGER)
    return { run: before.run, number: before.number + 1 }
  fault(reader, 'a change that follows none')
  return { run: 0n, number: 1 }
}

function getEffect(reader: Reader, own: Dot): Change['effect'] {
  const tag = getU8(reader)
  const isExpiring = tag === EFFECT.endingPut || tag === EFFECT.endingAdd || tag === EFFECT.endingBegin
  const ends = isExpiring ? { endsMs: getCount(reader) } : undefined
  switch (tag) {
    case EFFECT.put:
    case EFFECT.endingPut:
      return { type: 'put', timeMs: getCount(reader), bytes: getBytes(reader), ...ends }
    case EFFECT.add:
    case EFFECT.endingAdd:
      return { type: 'add', life: dot.get(reader), amount: getI64(reader), ...ends }
    case EFFECT.begin:
    case EFFECT.endingBegin:
      return { type: 'add', life: own, amount: getI64(reader), ...ends }
    default:
      if (tag !== EFFECT.remove) fault(reader, 'unknown effect of a change')
      return { type: 'remove' }
  }
}
