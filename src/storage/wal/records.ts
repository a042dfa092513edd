/**
 * Encodes the records of a WAL batch: type u8, group u32, body length u32, and a body by type:
 *   base        index f64, term f64, config: the group's log starts here, empty
 *   compacted   as base: entries up to here are removed
 *   hardState   term f64, vote u64 (0: none), commit f64, optional leader lease u32 (older versions ignore it)
 *   entries     first index f64, count u32, then each: term f64, type u8, length u32, data. Replaces the suffix
 *   moved       as entries: relocated from an old segment by the cleaner
 *   state       hardState without lease, last index f64, last term f64, base: a group's state at segment start
 *   removed     empty: the group is removed
 */
import type { GroupId, LogIndex, MemberId, Term } from '../../platform/base/index.ts'
import { groupId, logIndex, memberId, term } from '../../platform/base/index.ts'
import type { LogBase, LogEntry, LogHardState } from './types.ts'

const TYPE = { base: 1, compacted: 2, hardState: 3, entries: 4, moved: 5, state: 6, removed: 7 } as const
const RECORD_HEADER_BYTES = 9
const ENTRY_HEADER_BYTES = 13
const HARD_STATE_BYTES = 24
const LEASE_BYTES = 4
const BASE_BYTES = 16

export type LogRecord =
  | { readonly type: 'base'; readonly group: GroupId; readonly base: LogBase }
  | { readonly type: 'compacted'; readonly group: GroupId; readonly base: LogBase }
  | { readonly type: 'hardState'; readonly group: GroupId; readonly hardState: LogHardState }
  | { readonly type: 'entries'; readonly group: GroupId; readonly entries: readonly LogEntry[] }
  | { readonly type: 'moved'; readonly group: GroupId; readonly entries: readonly LogEntry[] }
  | {
      readonly type: 'state'
      readonly group: GroupId
      readonly base: LogBase
      readonly hardState: LogHardState
      readonly lastIndex: LogIndex
      readonly lastTerm: Term
    }
  | { readonly type: 'removed'; readonly group: GroupId }

function bodyBytes(record: LogRecord): number {
  switch (record.type) {
    case 'base':
    case 'compacted':
      return BASE_BYTES + record.base.config.length
    case 'hardState':
      return HARD_STATE_BYTES + (record.hardState.promiseMs === undefined ? 0 : LEASE_BYTES)
    case 'entries':
    case 'moved': {
      let sum = 12
      for (const entry of record.entries) sum += ENTRY_HEADER_BYTES + entry.data.length
      return sum
    }
    case 'state':
      return HARD_STATE_BYTES + 16 + BASE_BYTES + record.base.config.length
    case 'removed':
      return 0
    default:
      return record satisfies never
  }
}

/** Encoded size of a WAL record, header included. */
export function recordBytes(record: LogRecord): number {
  return RECORD_HEADER_BYTES + bodyBytes(record)
}

/** Encodes a WAL record at offset `start` and returns its end offset. */
export function writeRecord(bytes: Uint8Array, view: DataView, start: number, record: LogRecord): number {
  view.setUint8(start, TYPE[record.type])
  view.setUint32(start + 1, record.group, true)
  const at = start + RECORD_HEADER_BYTES
  const end = writeBody(bytes, view, at, record)
  view.setUint32(start + 5, end - at, true)
  return end
}

function writeBody(bytes: Uint8Array, view: DataView, start: number, record: LogRecord): number {
  switch (record.type) {
    case 'base':
    case 'compacted':
      return writeBase(bytes, view, start, record.base)
    case 'hardState': {
      const { promiseMs } = record.hardState
      const at = writeHardState(view, start, record.hardState)
      if (promiseMs === undefined) return at
      view.setUint32(at, promiseMs, true)
      return at + LEASE_BYTES
    }
    case 'entries':
    case 'moved': {
      view.setFloat64(start, (record.entries[0] as LogEntry).index, true)
      view.setUint32(start + 8, record.entries.length, true)
      let at = start + 12
      for (const { term, type, data } of record.entries) {
        view.setFloat64(at, term, true)
        view.setUint8(at + 8, type === 'config' ? 1 : 0)
        view.setUint32(at + 9, data.length, true)
        bytes.set(data, at + ENTRY_HEADER_BYTES)
        at += ENTRY_HEADER_BYTES + data.length
      }
      return at
    }
    case 'state': {
      const at = writeHardState(view, start, record.hardState)
      view.setFloat64(at, record.lastIndex, true)
      view.setFloat64(at + 8, record.lastTerm, true)
      return writeBase(bytes, view, at + 16, record.base)
    }
    case 'removed':
      return start
    default:
      return record satisfies never
  }
}

function writeBase(bytes: Uint8Array, view: DataView, at: number, base: LogBase): number {
  view.setFloat64(at, base.index, true)
  view.setFloat64(at + 8, base.term, true)
  bytes.set(base.config, at + BASE_BYTES)
  return at + BASE_BYTES + base.config.length
}

function writeHardState(view: DataView, at: number, { term, vote, commit }: LogHardState): number {
  view.setFloat64(at, term, true)
  view.setBigUint64(at + 8, vote ?? 0n, true)
  view.setFloat64(at + 16, commit, true)
  return at + HARD_STATE_BYTES
}

export type GroupEntries = { readonly group: GroupId; readonly entries: readonly LogEntry[] }

/** Encodes runs of consecutive entries as records, for an archive. No run may be empty. */
export function encodeEntries(runs: readonly GroupEntries[]): Uint8Array {
  const records = runs.map((run): LogRecord => ({ type: 'entries', ...run }))
  const bytes = new Uint8Array(records.reduce((sum, record) => sum + recordBytes(record), 0))
  const view = new DataView(bytes.buffer)
  let at = 0
  for (const record of records) at = writeRecord(bytes, view, at, record)
  return bytes
}

/** Undefined if the bytes are anything but the result of `encodeEntries`. */
export function decodeEntries(bytes: Uint8Array): readonly GroupEntries[] | undefined {
  const records = decodeRecords(bytes)
  return records?.every((record) => record.type === 'entries') === true ? records : undefined
}

/** A malformed record. Thrown and caught only in this file. */
class MalformedRecord extends Error {}

/**
 * Decodes the records of a checksum-verified payload, optionally for one group. Returns undefined if malformed. Entry
 * data is a view of `payload`; configurations are copied.
 */
export function decodeRecords(payload: Uint8Array, only?: GroupId): LogRecord[] | undefined {
  const view = new DataView(payload.buffer, payload.byteOffset, payload.byteLength)
  const records: LogRecord[] = []
  let at = 0
  try {
    while (at < payload.length) {
      const type = view.getUint8(at)
      const group = groupId(view.getUint32(at + 1, true))
      const start = at + RECORD_HEADER_BYTES
      const end = start + view.getUint32(at + 5, true)
      if (end > payload.length) return undefined
      if (only === undefined || only === group) records.push(readBody(payload, view, { type, group, start, end }))
      at = end
    }
  } catch (error) {
    if (error instanceof RangeError || error instanceof MalformedRecord) return undefined
    throw error
  }
  return records
}

function readBody(
  bytes: Uint8Array,
  view: DataView,
  { type, group, start, end }: { type: number; group: GroupId; start: number; end: number },
): LogRecord {
  switch (type) {
    case TYPE.base:
      return { type: 'base', group, base: readBase(bytes, view, start, end) }
    case TYPE.compacted:
      return { type: 'compacted', group, base: readBase(bytes, view, start, end) }
    case TYPE.hardState:
      return { type: 'hardState', group, hardState: readHardState(view, start, end) }
    case TYPE.entries:
      return { type: 'entries', group, entries: readEntries(bytes, view, start, end) }
    case TYPE.moved:
      return { type: 'moved', group, entries: readEntries(bytes, view, start, end) }
    case TYPE.state: {
      const at = start + HARD_STATE_BYTES
      return {
        type: 'state',
        group,
        hardState: readHardState(view, start, at),
        lastIndex: logIndex(count(view, at)),
        lastTerm: term(count(view, at + 8)),
        base: readBase(bytes, view, at + 16, end),
      }
    }
    case TYPE.removed:
      return { type: 'removed', group }
    default:
      throw new MalformedRecord()
  }
}

function count(view: DataView, at: number): number {
  const value = view.getFloat64(at, true)
  if (!Number.isSafeInteger(value) || value < 0) throw new MalformedRecord()
  return value
}

function readBase(bytes: Uint8Array, view: DataView, at: number, end: number): LogBase {
  if (at + BASE_BYTES > end) throw new MalformedRecord()
  return {
    index: logIndex(count(view, at)),
    term: term(count(view, at + 8)),
    config: bytes.slice(at + BASE_BYTES, end),
  }
}

function readHardState(view: DataView, at: number, end: number): LogHardState {
  if (at + HARD_STATE_BYTES > end) throw new MalformedRecord()
  const vote = view.getBigUint64(at + 8, true)
  const voted: MemberId | undefined = vote === 0n ? undefined : memberId(vote)
  const state = { term: term(count(view, at)), vote: voted, commit: logIndex(count(view, at + 16)) }
  const promiseAt = at + HARD_STATE_BYTES
  return promiseAt + LEASE_BYTES > end ? state : { ...state, promiseMs: view.getUint32(promiseAt, true) }
}

function readEntries(bytes: Uint8Array, view: DataView, start: number, end: number): LogEntry[] {
  const first = count(view, start)
  const total = view.getUint32(start + 8, true)
  const entries: LogEntry[] = []
  let at = start + 12
  for (let i = 0; i < total; i++) {
    const dataEnd = at + ENTRY_HEADER_BYTES + view.getUint32(at + 9, true)
    if (dataEnd > end || !Number.isSafeInteger(first + i)) throw new MalformedRecord()
    entries.push({
      index: logIndex(first + i),
      term: term(count(view, at)),
      type: view.getUint8(at + 8) === 1 ? 'config' : 'normal',
      data: bytes.subarray(at + ENTRY_HEADER_BYTES, dataEnd),
    })
    at = dataEnd
  }
  if (entries.length === 0 || at !== end) throw new MalformedRecord()
  return entries
}
