/**
 * Garbage-collects compacted versions in time slices. Below the compacted revision each key keeps only its newest
 * version, unless that is a tombstone. Changes at the compacted revision itself, tombstones included, stay until the
 * next compaction, for watchers that start there.
 *
 * A pass scans the revision index from where the last pass ended, so its cost depends on what changed, not on the
 * store's size. At a key's first change it removes all of the key's obsolete versions at once: they are adjacent, and
 * one by one the engine would rewrite the same pages. Index entries are removed as the scan reaches them, or with their
 * key if an earlier pass kept them; never ahead of the scan, which would then have to skip them. Source: etcd 3.4
 * `mvcc/kvstore_compaction.go`, `mvcc/key_index.go`.
 */
import { invariant, labChecksEnabled, latin1, type SpaceId } from '../../platform/base/index.ts'
import type { EngineCursor, EngineReader, EngineWriter } from '../engine/index.ts'
import { noteCompaction, type CompactionState } from './compaction.ts'
import {
  newestKey,
  revisionKey,
  revisionMain,
  revisionSub,
  supersededKey,
  supersededMain,
  supersededSub,
  versionsAfter,
} from './key-layout.ts'
import { isTombstone, stepsOf, storedMain, storedSub } from './version-encoding.ts'
import { supersededAt } from './versions.ts'

/**
 * Memory limit for the cache of keys that a garbage collection pass has already cleaned. An evicted key is looked up
 * again.
 */
const MAX_CACHE_BYTES = 4 * 1024 * 1024
const CACHE_ENTRY_BYTES = 200
/** Cost of one key lookup, measured in records read by a sequential scan. */
const LOOKUP_RECORDS = 4

export interface VersionGc {
  /** Scans about `maxRecords` records and removes compacted versions. Stores and returns the new progress. */
  slice(state: CompactionState, maxRecords: number, writer: EngineWriter): CompactionState
}

type Revision = { readonly main: number; readonly sub: number }

/**
 * Garbage collection state of one key. `shown` is the version visible at the compacted revision; removal of older
 * versions resumes at engine key `rest`.
 */
type KeyState = { shown: Revision | undefined; rest: Uint8Array | undefined }

export function createVersionGc(reader: EngineReader, space: SpaceId): VersionGc {
  /**
   * Cache of the keys seen while collecting versions up to revision `passTarget`. Later writes do not invalidate it.
   */
  const keyStates = new Map<string, KeyState>()
  let keyStateBytes = 0
  let passTarget: number | undefined
  /** Number of records that garbage collection may still read in this time slice. */
  let left = 0
  /** The cursor over the revision index and the change that it is at. The cursor stays open between slices. */
  let walk: EngineCursor | undefined
  let at: Revision = { main: 0, sub: 0 }

  const forget = (): void => {
    keyStates.clear()
    keyStateBytes = 0
  }

  const remember = (name: string, of: KeyState): void => {
    if (keyStateBytes > MAX_CACHE_BYTES) forget()
    keyStates.set(name, of)
    keyStateBytes += name.length + CACHE_ENTRY_BYTES
  }

  const lookUp = (record: Uint8Array, target: number): KeyState => {
    left -= LOOKUP_RECORDS
    const newest = reader.get(record)
    if (newest !== undefined) left -= stepsOf(newest)
    const stored = newest !== undefined && storedMain(newest) <= target ? newest : supersededAt(reader, record, target)
    if (stored === undefined) return { shown: undefined, rest: undefined }
    const shown = { main: storedMain(stored), sub: storedSub(stored) }
    return { shown, rest: supersededKey(record, shown.main, shown.sub) }
  }

  /** Removes one key's compacted versions, starting at `from`. Returns the record to resume at, or undefined. */
  const removeObsolete = (
    record: Uint8Array,
    from: Uint8Array,
    shown: Revision,
    target: number,
    writer: EngineWriter,
  ): Uint8Array | undefined => {
    // Collect the obsolete records and delete them after the cursor closes, because every write forces a cursor to seek
    // again.
    const hidden: Uint8Array[] = []
    const passed: Uint8Array[] = []
    const cursor = reader.scan(from, versionsAfter(record), { keysOnly: true })
    let isMore = cursor.next()
    // Read at least one record even if the time slice is used up, or garbage collection might never finish.
    for (let looked = 0; isMore && (looked === 0 || left > 0); looked++, left--, isMore = cursor.next()) {
      const of = cursor.key
      const main = supersededMain(of)
      const sub = supersededSub(of)
      if (main === target || (main === shown.main && sub === shown.sub)) continue
      if (labChecksEnabled()) invariant(main <= shown.main, 'collects-only-superseded', `${main}, ${shown.main}`)
      hidden.push(of)
      if (main < at.main || (main === at.main && sub < at.sub)) passed.push(revisionKey(space, main, sub))
    }
    const rest = isMore ? cursor.key : undefined
    cursor.close()
    for (const of of hidden) writer.discard(of)
    for (const of of passed) writer.discard(of)
    return rest
  }

  /** Removes the version visible at the compacted revision if it is a tombstone: no older versions remain to mask. */
  const removeTombstone = (record: Uint8Array, { main, sub }: Revision, writer: EngineWriter): boolean => {
    const newest = reader.get(record)
    const isNewest = newest !== undefined && storedMain(newest) === main && storedSub(newest) === sub
    const of = isNewest ? record : supersededKey(record, main, sub)
    const stored = isNewest ? newest : reader.get(of)
    if (stored === undefined || !isTombstone(stored)) return false
    writer.discard(of)
    return true
  }

  /** Removes all compacted versions of a key. `changed` is the value of its entry in the revision index. */
  const clear = (changed: Uint8Array, target: number, writer: EngineWriter): KeyState => {
    const name = latin1(changed, changed.length, 1)
    const before = keyStates.get(name)
    if (before !== undefined && before.rest === undefined) return before
    const record = newestKey(space, changed.subarray(1))
    const of = before ?? lookUp(record, target)
    if (before === undefined) remember(name, of)
    if (of.shown === undefined || of.rest === undefined) return of
    of.rest = removeObsolete(record, of.rest, of.shown, target, writer)
    if (of.rest === undefined && of.shown.main !== target && removeTombstone(record, of.shown, writer))
      of.shown = undefined
    return of
  }

  /**
   * Moves the revision index cursor to the first change at or after `from`. Returns false if there is none up to
   * revision `target`.
   */
  const seekTo = (from: Revision, target: number): boolean => {
    // The cursor is usually still positioned from the previous time slice.
    if (walk !== undefined && isSame(at, from)) return true
    walk?.close()
    walk = reader.scan(revisionKey(space, from.main, from.sub), revisionKey(space, target + 1, 0))
    return step(walk)
  }

  const step = (cursor: EngineCursor): boolean => {
    if (cursor.next()) {
      at = { main: revisionMain(cursor.key), sub: revisionSub(cursor.key) }
      return true
    }
    cursor.close()
    walk = undefined
    return false
  }

  return {
    slice(state, maxRecords, writer) {
      if (state.finished >= state.compacted) return state
      const underWay = state.target > state.finished
      const target = underWay ? state.target : state.compacted
      if (labChecksEnabled()) invariant(target <= state.compacted, 'collects-only-compacted', `revision ${target}`)
      if (target !== passTarget) {
        forget()
        walk?.close()
        walk = undefined
      }
      passTarget = target
      left = maxRecords
      // Collect obsolete revision index entries and delete them after the scan, because every write forces a cursor to
      // seek again.
      const hidden: Uint8Array[] = []
      let isMore = seekTo(underWay ? state : { main: Math.max(0, state.finished), sub: 0 }, target)
      while (isMore && left > 0) {
        left--
        const { key: record, value } = walk as EngineCursor
        const { shown, rest } = clear(value, target, writer)
        if (rest !== undefined) break
        if (at.main !== target && !(shown !== undefined && isSame(at, shown))) hidden.push(record)
        isMore = step(walk as EngineCursor)
      }
      for (const record of hidden) writer.discard(record)
      const after = isMore
        ? { ...state, target, main: at.main, sub: at.sub }
        : { ...state, finished: target, target, main: 0, sub: 0 }
      noteCompaction(writer, space, after)
      return after
    },
  }
}

function isSame(a: Revision, b: Revision): boolean {
  return a.main === b.main && a.sub === b.sub
}
