/**
 * Computes, in time slices, the hash that `etcdctl endpoint hashkv` prints for the same data, so that a migration
 * between etcd and Skein can be verified.
 *
 * It covers changes in revision order, in etcd's storage format. At or below the compacted revision, only versions that
 * are live at the requested revision count. If no key is live there, etcd counts all versions that survived compaction.
 * Source: etcd 3.5 `server/storage/mvcc/hash.go`.
 */
import { crc32c, err, invariant, ok, utf8, type Failure, type SpaceId } from '../../platform/base/index.ts'
import type { EngineReader } from '../engine/index.ts'
import { etcdRecord } from './etcd-export.ts'
import type { HashCursor } from './hash.ts'
import { revisionKey, revisionMain, revisionSub } from './key-layout.ts'
import type { RevisionView } from './range-cursor.ts'
import { revisionCompacted, revisionInFuture } from './revision-errors.ts'
import { isTombstone, stepsOf, storedMain, storedSub } from './version-encoding.ts'
import { liveVersion, versionAt } from './versions.ts'

/** The HashKV computation fails after compactions have restarted it this many times. */
const MAX_RESTARTS = 3
/** etcd seeds the hash with its bbolt bucket name. */
const START = crc32c(utf8('key'))

const isAt = (stored: Uint8Array | undefined, main: number, sub: number): stored is Uint8Array =>
  stored !== undefined && storedMain(stored) === main && storedSub(stored) === sub

/** Starts computing etcd's HashKV at revision `asked`, or at the store's newest revision if `asked` is 0. */
export function openEtcdHash(
  reader: EngineReader,
  space: SpaceId,
  store: RevisionView,
  requestedRevision: number,
): HashCursor {
  let main = requestedRevision > 0 ? requestedRevision : store.revision
  let compacted = store.compactedRevision
  /**
   * Two running hashes: `present` over the versions live at the hashed revision, `left` over those live at the
   * compacted one.
   */
  let present = START
  let left = START
  let hasKeys = false
  let next: { readonly main: number; readonly sub: number } | undefined = { main: 0, sub: 0 }
  let restarts = 0
  let problem: Failure | undefined = main > store.revision ? revisionInFuture(main, store.revision) : undefined

  const begin = (): void => {
    compacted = store.compactedRevision
    if (requestedRevision === 0) main = store.revision
    if (main < compacted || restarts++ > MAX_RESTARTS) problem = revisionCompacted(main, compacted)
    ;[present, left, hasKeys, next] = [START, START, false, { main: 0, sub: 0 }]
  }

  const count = (key: Uint8Array, at: number, sub: number): number => {
    const isOld = at <= compacted
    const newest = isOld || !hasKeys ? liveVersion(reader, space, key, main) : undefined
    hasKeys ||= newest !== undefined
    const isNewest = isAt(newest, at, sub)
    // Once a live key is found, the fallback hash for an empty keyspace is not needed, so other compacted versions can
    // be skipped.
    if (isOld && !isNewest && hasKeys) return 1
    const stored = isNewest ? newest : versionAt(reader, space, key, at, sub)
    // Skip compacted versions and tombstones: each server removes them at its own pace.
    if (stored === undefined || (isOld && isTombstone(stored))) return 1
    const record = etcdRecord(key, at, sub, stored)
    const added = (seed: number): number => crc32c(record.value, crc32c(record.key, seed))
    if (!isOld || isNewest) present = added(present)
    if (!hasKeys && (!isOld || isAt(liveVersion(reader, space, key, compacted), at, sub))) left = added(left)
    return stepsOf(stored)
  }

  begin()
  return {
    step(maxRecords) {
      if (problem === undefined && next !== undefined && compacted !== store.compactedRevision) begin()
      if (problem !== undefined || next === undefined) return true
      const cursor = reader.scan(revisionKey(space, next.main, next.sub), revisionKey(space, main + 1, 0))
      let isMore = cursor.next()
      for (let looked = 0; isMore && looked < maxRecords;) {
        looked += count(cursor.value.subarray(1), revisionMain(cursor.key), revisionSub(cursor.key))
        isMore = cursor.next()
      }
      next = isMore ? { main: revisionMain(cursor.key), sub: revisionSub(cursor.key) } : undefined
      cursor.close()
      return next === undefined
    },
    result() {
      invariant(problem !== undefined || next === undefined, 'hash-finished')
      if (problem !== undefined) return err(problem)
      return ok({ hash: hasKeys ? present : left, revision: main, compactedRevision: compacted })
    },
  }
}
