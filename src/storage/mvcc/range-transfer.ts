/**
 * Transfers a key range from a parent shard's store to its child during a split, while the parent keeps accepting
 * writes. The child first gets the newest version of each key, then the newest version or tombstone of each key changed
 * since the first page. Revisions are preserved, and the child ends up compacted at the last one.
 *
 * The parent must not remove old versions meanwhile, or it could drop a tombstone that the child has not received.
 */
import { compareBytes, latin1 } from '../../platform/base/index.ts'
import type { EngineWriter } from '../engine/index.ts'
import type { SplitPair } from '../../protocol/wire/index.ts'
import type { StoreState } from './apply.ts'
import { readCompaction, writeCompaction } from './compaction.ts'
import type { Interval } from './key-layout.ts'
import {
  isNewestKey,
  newestKey,
  revisionKey,
  revisionMain,
  revisionSub,
  revisionValue,
  userKeyOf,
  versionsAfter,
  versionsEnd,
  versionsStart,
} from './key-layout.ts'
import { isTombstone, storedMain, storedSub } from './version-encoding.ts'

/** The key range `[start, end)`. An empty `end` means unbounded. */
export type TransferRange = { readonly start: Uint8Array; readonly end: Uint8Array }
/** The position of a change: main and sub revision. */
export type ChangePosition = { readonly main: number; readonly sub: number }

/** Limits for one step of a range transfer. A step always reads at least one record. */
const MAX_PAIRS = 400
const MAX_BYTES = 256 * 1024
const MAX_RECORDS = 4_000

export interface RangeTransfer {
  /**
   * Reads one page of the range's newest versions. `next` is the key to resume from, or undefined at the end. No write
   * may be in progress.
   */
  page(keys: TransferRange): { readonly pairs: readonly SplitPair[]; readonly next: Uint8Array | undefined }
  /**
   * Reads the newest versions of keys in the range changed at or after `from`. `next` is the first unread change. No
   * write may be in progress.
   */
  changes(
    keys: TransferRange,
    from: ChangePosition,
  ): { readonly pairs: readonly SplitPair[]; readonly next: ChangePosition }
  /**
   * Stores key versions from the parent shard; an older version never replaces a newer one. Call inside `applyBatch`.
   */
  take(pairs: readonly SplitPair[], writer: EngineWriter): void
  /** Starts the child shard's store at `revision`, the parent's last. Everything up to it counts as compacted. */
  open(revision: number, writer: EngineWriter): void
  /**
   * Drops a key range handed to a child shard at `revision`, and compacts the whole store past that revision. The keys
   * are removed in the background, with old versions.
   */
  discard(keys: TransferRange, revision: number, writer: EngineWriter): void
  /** Resumes removing a dropped key range after the store is reopened. */
  resumeDiscard(keys: TransferRange): void
  /** Whether keys that were handed to a child shard and dropped still await removal from disk. */
  hasDiscarded(): boolean
  /**
   * Removes up to `maxRecords` records of key ranges handed to child shards, at this replica's own pace. Returns true
   * when done.
   */
  removeDiscarded(maxRecords: number, writer: EngineWriter): boolean
}

export function createRangeTransfer(state: StoreState): RangeTransfer {
  const { reader, space, options } = state
  const maxPairs = options.maxPairsPerTransfer ?? MAX_PAIRS
  const intervalOf = ({ start, end }: TransferRange): Interval => ({
    start: versionsStart(space, start),
    end: end.length === 0 ? versionsEnd(space) : versionsStart(space, end),
  })
  let discarded: readonly Interval[] = []

  return {
    page(keys) {
      const { start, end } = intervalOf(keys)
      const pairs: SplitPair[] = []
      let sizeBytes = 0
      const cursor = reader.scan(start, end)
      let isMore = cursor.next()
      for (let records = 0; isMore && records < MAX_RECORDS; records++) {
        const { key: record, value: stored } = cursor
        if (pairs.length >= maxPairs || (pairs.length > 0 && sizeBytes + stored.length > MAX_BYTES)) break
        // Skip tombstones: one written since the first page arrives via `changes`, and an older one hides nothing in
        // the child shard.
        if (!isTombstone(stored)) {
          pairs.push({ key: userKeyOf(record), stored })
          sizeBytes += stored.length
        }
        isMore = cursor.seek(versionsAfter(record))
      }
      const next = isMore ? userKeyOf(cursor.key) : undefined
      cursor.close()
      return { pairs, next }
    },
    changes({ start, end }, from) {
      const found = new Map<string, SplitPair>()
      let next = from
      let sizeBytes = 0
      const cursor = reader.scan(revisionKey(space, from.main, from.sub), revisionKey(space, state.revision + 1, 0))
      let isMore = cursor.next()
      for (let records = 0; isMore && records < MAX_RECORDS; records++) {
        next = { main: revisionMain(cursor.key), sub: revisionSub(cursor.key) }
        const key = cursor.value.subarray(1)
        const isHere = compareBytes(key, start) >= 0 && (end.length === 0 || compareBytes(key, end) < 0)
        const name = isHere ? latin1(key) : ''
        const stored = isHere && !found.has(name) ? reader.get(newestKey(space, key)) : undefined
        if (stored !== undefined) {
          if (found.size >= maxPairs || (found.size > 0 && sizeBytes + stored.length > MAX_BYTES)) break
          found.set(name, { key, stored })
          sizeBytes += stored.length
        }
        isMore = cursor.next()
        if (isMore) next = { main: revisionMain(cursor.key), sub: revisionSub(cursor.key) }
      }
      cursor.close()
      return { pairs: Array.from(found.values()), next: isMore ? next : { main: state.revision + 1, sub: 0 } }
    },
    take(pairs, writer) {
      for (const pair of pairs) ingestPair(state, pair, writer)
    },
    open(parentRevision, writer) {
      // A restore may have made this shard skip revisions that it had issued in a lost tail.
      const revision = Math.max(parentRevision, state.compactedRevision)
      // Transferred tombstones are not tracked, so the removal of old versions must scan all keys.
      const compaction = { compacted: revision, finished: -1, target: revision, main: 0, sub: 0 }
      writeCompaction(writer, space, compaction)
      Object.assign(state, { compaction, compactedRevision: revision, revision })
    },
    discard(keys, revision, writer) {
      discarded = [...discarded, intervalOf(keys)]
      // Compact at an extra, empty revision, so that even a watch on the last changes gets `compacted`.
      const after = revision + 1
      if (after > state.compactedRevision) compactPast(state, after, writer)
    },
    resumeDiscard: (keys) => void (discarded = [...discarded, intervalOf(keys)]),
    hasDiscarded: () => discarded.length > 0,
    removeDiscarded(maxRecords, writer) {
      const [first, ...others] = discarded
      if (first === undefined) return true
      const gone: Uint8Array[] = []
      // Deleted records stay visible until the deletion reaches the disk, so the scan resumes where it stopped rather
      // than restarting.
      const cursor = reader.scan(first.start, first.end, { headsOnly: true })
      let isMore = cursor.next()
      for (let records = 0; isMore && records < Math.max(1, maxRecords); records++) {
        const { key: record, value: stored } = cursor
        gone.push(record, revisionKey(space, storedMain(stored), storedSub(stored)))
        if (isNewestKey(record) && !isTombstone(stored) && state.keyCount !== undefined) state.keyCount--
        isMore = cursor.next()
      }
      discarded = isMore ? [{ start: cursor.key, end: first.end }, ...others] : others
      cursor.close()
      for (const record of gone) writer.discard(record)
      return discarded.length === 0
    },
  }
}

/** Compacts at a revision that the store may not have reached. It then continues from there. */
export function compactPast(state: StoreState, revision: number, writer: EngineWriter): void {
  const { reader, space } = state
  state.revision = Math.max(state.revision, revision)
  state.compaction = { ...state.compaction, compacted: revision }
  state.compactedRevision = revision
  writeCompaction(writer, space, { ...readCompaction(reader, space), compacted: revision })
}

function ingestPair(state: StoreState, { key, stored }: SplitPair, writer: EngineWriter): void {
  const { reader, space } = state
  const record = newestKey(space, key)
  const before = reader.get(record)
  const [main, sub] = [storedMain(stored), storedSub(stored)]
  if (before !== undefined) {
    const [oldMain, oldSub] = [storedMain(before), storedSub(before)]
    if (oldMain > main || (oldMain === main && oldSub >= sub)) return
    writer.remove(revisionKey(space, oldMain, oldSub))
    // Delete before the put, so that LMDB releases the pages of a large value that a small one replaces.
    writer.remove(record)
  }
  writer.put(record, stored)
  state.deadIntervals.reset(main)
  writer.put(revisionKey(space, main, sub), revisionValue(key, isTombstone(stored)))
  const isKey = (stored: Uint8Array | undefined): number => (stored === undefined || isTombstone(stored) ? 0 : 1)
  if (state.keyCount !== undefined) state.keyCount += isKey(stored) - isKey(before)
  state.revision = Math.max(state.revision, main)
}
