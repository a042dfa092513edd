/**
 * Notes when each revision was made, and by which user, because the changes themselves do not say so.
 *
 * A note of the time says which revision was the newest at that moment, so revisions between two notes were made
 * between their times. The first note only says from when on times are known. A user is noted whenever it differs from
 * the user of the previous revision. That begins with the first note of the time: its entry enters a log only when all
 * servers know these notes, and before that the replicas would differ.
 *
 * A note of the time has a flag (u8, 1: the first one) and milliseconds since 1970 (u64). A note of a user has the
 * name. It is empty for changes that servers make by themselves, and if nobody had to log in.
 */
import type { SpaceId } from '../base/index.ts'
import { readU53, text, utf8, writeU53 } from '../base/index.ts'
import type { EngineReader, EngineWriter } from '../engine/index.ts'
import { noteKey, noteMain } from './keys.ts'
import type { Slice } from './slice.ts'

type TimeNote = { readonly revision: number; readonly isFirst: boolean; readonly timeMs: number }

export interface RevisionNotes {
  /** The newest revision that a note of the time names, or undefined if there is no such note yet. */
  readonly newest: number | undefined
  /**
   * The time by which a revision had been made, at most about a second after it was. `isKnown` is false if it was made
   * before times were noted. Undefined if no note has followed it yet.
   */
  timeOf(revision: number): { readonly timeMs: number; readonly isKnown: boolean } | undefined
  /** Returns the user who made a revision, or an empty name if none is known. */
  userOf(revision: number): string
  /** The lowest revision that may have been made after this time. */
  firstAfter(timeMs: number): number
  /** Notes that the newest revision was this one at this time. It does nothing if the time is 0. */
  noteTime(revision: number, timeMs: number, writer: EngineWriter): void
  /** Notes the user of a new revision, for whom the slice is done. */
  made(revision: number, slice: Pick<Slice, 'writer' | 'user'>): void
  /**
   * Reads up to `maxRecords` notes and removes those that only revisions below `compacted` need. Returns true once none
   * is left.
   */
  forget(compacted: number, maxRecords: number, writer: EngineWriter): boolean
}

const FIRST = 1
export const TIME_NOTE_BYTES = 9
const KINDS = ['time', 'user'] as const

export function openRevisionNotes(reader: EngineReader, space: SpaceId): RevisionNotes {
  const end = Number.MAX_SAFE_INTEGER

  /** The first note at or after a revision. */
  const timeFrom = (revision: number): TimeNote | undefined => {
    const cursor = reader.scan(noteKey(space, 'time', revision), noteKey(space, 'time', end))
    const found = cursor.next() ? decodeTime(noteMain(cursor.key), cursor.value) : undefined
    cursor.close()
    return found
  }

  /** The last note of this kind at or before a revision. */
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
  /**
   * From these revisions on, notes of each kind may be left. Removed ones can be read for a moment longer, so a search
   * that began at 0 would pass all of them.
   */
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
      // All revisions below `low` were made by then, and the one at `high` is in a later note.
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
      // Times never fall, even if a backup was made by servers whose clocks were ahead of the present ones.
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
        // At least two are read even if the slice is used up, because the last one stays.
        for (; isMore && (left > 0 || found.length < 2); left--, isMore = cursor.next()) found.push(cursor.key)
        cursor.close()
        // The last note still describes the compacted revision, or is examined again by the next slice.
        const kept = found.pop()
        for (const key of found) writer.discard(key)
        if (kept !== undefined) from[kind] = noteMain(kept)
        if (isMore) return false
      }
      return true
    },
  }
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
