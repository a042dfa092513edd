/**
 * Records the time and user of each revision, which the versions themselves do not hold.
 *
 * A time note names the newest revision at a timestamp, so revisions between two notes were written between their
 * times. The first note only marks when timestamps begin. A user note is written whenever the user differs from the
 * previous revision's, but only after the first time note: that entry is logged only once all servers support notes, so
 * replicas cannot diverge.
 *
 * Time note: flag u8 (1: first), Unix milliseconds u64. User note: the name, empty for internal or unauthenticated
 * writes.
 */
import { readU53, spaceId, text, utf8, writeU53, type SpaceId } from '../../platform/base/index.ts'
import type { EngineReader, EngineWriter } from '../engine/index.ts'
import { noteKey, noteMain, recordKindOf } from './key-layout.ts'
import type { Slice } from './time-slice.ts'

export type TimeNote = { readonly revision: number; readonly isFirst: boolean; readonly timeMs: number }

type EngineRecord = { readonly key: Uint8Array; readonly value: Uint8Array }

export interface RevisionMetadata {
  /** The newest timestamped revision, or undefined if there is none yet. */
  readonly newest: number | undefined
  /**
   * A revision's write time, to within about a second. `isKnown` is false if it predates the first
   * timestamp. Undefined if it has not been timestamped yet.
   */
  timeOf(revision: number): { readonly timeMs: number; readonly isKnown: boolean } | undefined
  /** Returns the user who made a revision, or an empty name if none is known. */
  userOf(revision: number): string
  /** The lowest revision that may have been made after this time. */
  firstAfter(timeMs: number): number
  /** Records that `revision` was the newest at `timeMs`. No-op if `timeMs` is 0. */
  noteTime(revision: number, timeMs: number, writer: EngineWriter): void
  /** Records `slice.user` as the author of a new revision. */
  made(revision: number, slice: Pick<Slice, 'writer' | 'user'>): void
  /**
   * Scans up to `maxRecords` timestamp and user records and removes those obsolete at revision `compacted`. Returns
   * true when done.
   */
  forget(compacted: number, maxRecords: number, writer: EngineWriter): boolean
}

const FIRST = 1
export const TIME_NOTE_BYTES = 9
const NOTE_KEY_BYTES = noteKey(spaceId(0), 'time', 0).length
const KINDS = ['time', 'user'] as const

export function openRevisionMetadata(reader: EngineReader, space: SpaceId): RevisionMetadata {
  const end = Number.MAX_SAFE_INTEGER

  /** The first timestamp record at or after a revision. */
  const timeFrom = (revision: number): TimeNote | undefined => {
    const cursor = reader.scan(noteKey(space, 'time', revision), noteKey(space, 'time', end))
    const found = cursor.next() ? decodeTime(noteMain(cursor.key), cursor.value) : undefined
    cursor.close()
    return found
  }

  /** The last timestamp or user record at or before a revision. */
  const lastUpTo = (kind: 'time' | 'user', revision: number): readonly [number, Uint8Array] | undefined => {
    const cursor = reader.scan(noteKey(space, kind, 0), noteKey(space, kind, revision + 1), { reverse: true })
    const found = cursor.next() ? ([noteMain(cursor.key), cursor.value] as const) : undefined
    cursor.close()
    return found
  }

  const userOf = (revision: number): string => text(lastUpTo('user', revision)?.[1] ?? new Uint8Array(0))

  const last = lastUpTo('time', end - 1)
  let newest = last === undefined ? undefined : decodeTime(...last)
  let lastUser = userOf(end - 1)
  /** Scan start for timestamp and for user records, to skip removed ones that the engine still holds briefly. */
  const from = { time: 0, user: 0 }

  return {
    get newest() {
      return newest?.revision
    },
    timeOf(revision) {
      const note = timeFrom(revision)
      return note && { timeMs: note.timeMs, isKnown: !note.isFirst }
    },
    userOf,
    firstAfter(timeMs) {
      if (newest === undefined) return 0
      if (newest.timeMs <= timeMs) return newest.revision + 1
      // Binary search: revisions below `low` were written by `timeMs`; the one at `high` has a later timestamp.
      let low = 0
      let high = newest.revision
      while (low < high) {
        const middle = Math.floor((low + high) / 2)
        const note = timeFrom(middle) ?? newest
        if (note.timeMs <= timeMs) low = note.revision + 1
        else high = middle
      }
      return low
    },
    noteTime(revision, timeMs, writer) {
      if (timeMs === 0 || revision === newest?.revision) return
      // Keep timestamps monotonic, even after restoring a backup from servers whose clocks ran ahead.
      const note = { revision, isFirst: newest === undefined, timeMs: Math.max(timeMs, newest?.timeMs ?? 0) }
      newest = note
      writer.put(noteKey(space, 'time', revision), encodeTime(note))
    },
    made(revision, { writer, user = '' }) {
      if (user === lastUser || newest === undefined) return
      lastUser = user
      writer.put(noteKey(space, 'user', revision), utf8(user))
    },
    forget(compacted, maxRecords, writer) {
      let left = maxRecords
      for (const kind of KINDS) {
        const cursor = reader.scan(noteKey(space, kind, from[kind]), noteKey(space, kind, compacted + 1), {
          keysOnly: true,
        })
        const found: Uint8Array[] = []
        let isMore = cursor.next()
        // Read at least two timestamp or user records even without budget: the last is kept, so fewer would make no
        // progress.
        for (; isMore && (left > 0 || found.length < 2); left--, isMore = cursor.next()) found.push(cursor.key)
        cursor.close()
        // Keep the last record found: it gives the compacted revision's time or user, or the next time slice
        // re-examines it.
        const newest = found.pop()
        for (const key of found) writer.discard(key)
        if (newest !== undefined) from[kind] = noteMain(newest)
        if (isMore) return false
      }
      return true
    },
  }
}

/**
 * When a revision was written, to about a second, as all replicas know it: they forget compacted times at different
 * moments. One that has no timestamp yet is from the last second, and gets `nowMs`, unless that is 0.
 */
export function writtenMs(
  notes: RevisionMetadata,
  { compactedRevision }: { readonly compactedRevision: number },
  revision: number,
  nowMs: number,
): number | undefined {
  if (revision <= Math.max(0, compactedRevision)) return undefined
  const note = notes.timeOf(revision)
  if (note === undefined) return notes.newest === undefined || nowMs === 0 ? undefined : nowMs
  return note.isKnown ? note.timeMs : undefined
}

/** For a revision that is compacted or older than the first timestamp, the time at which the history begins. */
export function beforeHistoryMs(
  notes: RevisionMetadata,
  { compactedRevision }: { readonly compactedRevision: number },
  revision: number,
): number | undefined {
  return notes.timeOf(Math.max(revision, compactedRevision))?.timeMs
}

/** Decodes an engine record, if it is a time note. */
export function timeNoteIn({ key, value }: EngineRecord): TimeNote | undefined {
  const isNote = recordKindOf(key) === 'time' && key.length === NOTE_KEY_BYTES && value.length === TIME_NOTE_BYTES
  return isNote ? decodeTime(noteMain(key), value) : undefined
}

export function timeNoteRecord(space: SpaceId, note: TimeNote): EngineRecord {
  return { key: noteKey(space, 'time', note.revision), value: encodeTime(note) }
}

function encodeTime({ isFirst, timeMs }: TimeNote): Uint8Array {
  const record = new Uint8Array(TIME_NOTE_BYTES)
  record[0] = isFirst ? FIRST : 0
  writeU53(record, 1, timeMs)
  return record
}

function decodeTime(revision: number, record: Uint8Array): TimeNote {
  return { revision, isFirst: record[0] === FIRST, timeMs: readU53(record, 1) }
}
