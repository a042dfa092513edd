/**
 * Computes, in time slices, a hash of a space's keys at one revision and of all changes since the compacted revision.
 * Replicas with the same compacted revision agree, however many old versions each has removed.
 *
 * For each key, in order, it covers all versions above the compacted revision (newest first, tombstones included) and
 * the newest one at or below it, unless that is a tombstone. Versions are immutable, so each slice resumes where the
 * last stopped. A compaction restarts the hash.
 *
 * The result differs from etcd's, which depends on etcd's file format. Source: etcd 3.4 `mvcc/hash.go`,
 * `mvcc/kvstore.go`.
 */
import { EMPTY, err, invariant, ok, type Failure, type Result, type SpaceId } from '../../platform/base/index.ts'
import type { EngineReader } from '../engine/index.ts'
import { isSuperseded, supersededFrom, supersededKey, versionsAfter, versionsEnd, versionsStart } from './key-layout.ts'
import type { RevisionView } from './range-cursor.ts'
import { revisionCompacted, revisionInFuture } from './revision-errors.ts'
import { isTombstone, stepsOf, storedMain, storedSub } from './version-encoding.ts'

/** The hash fails after compactions have restarted it this many times. */
const MAX_RESTARTS = 3

export type Checksum = (bytes: Uint8Array, seed?: number) => number

/** `own` is Skein's hash, which replicas compare to detect divergence. `etcd` matches etcd's HashKV and is slower. */
export type HashKind = 'own' | 'etcd'

export type KeysHash = {
  readonly hash: number
  /** The revision at which the keys were hashed. */
  readonly revision: number
  readonly compactedRevision: number
}

/** Limits a hash to the keys that a shard keeps after a split: each replica deletes the others at its own pace. */
export type HashScope = {
  /** Revision of the last shard split; it and earlier ones can no longer be hashed. */
  readonly after: number
  /** Exclusive end of the hashed keys; empty means unbounded. */
  readonly end: Uint8Array
}

export interface HashCursor {
  /**
   * Hashes up to `maxRecords` records, at least one, and fewer if they are large. Returns true once the hash is
   * complete.
   */
  step(maxRecords: number): boolean
  /** The finished hash; call only after `step` has returned true. Failures: compacted, future-revision. */
  result(): Result<KeysHash>
}

/**
 * The last key version that was hashed. `newest` is the engine key of that key's newest version; `isDone` means that
 * its older versions are not hashed.
 */
type HashPosition = {
  readonly newest: Uint8Array
  readonly main: number
  readonly sub: number
  readonly isDone: boolean
}

/**
 * Starts hashing the keys at revision `asked`, or at the newest revision if `asked` is 0. A shard split may change
 * `scope` while the hash is being computed.
 */
export function openHash(
  reader: EngineReader,
  space: SpaceId,
  store: RevisionView,
  {
    asked: requestedRevision,
    scope = () => undefined,
  }: { readonly asked: number; readonly scope?: (() => HashScope | undefined) | undefined },
  checksum: Checksum,
): HashCursor {
  let main = requestedRevision > 0 ? requestedRevision : store.revision
  let compacted = store.compactedRevision
  let hash = 0
  let position: HashPosition | undefined
  let isOver = false
  let restarts = 0
  let problem: Failure | undefined = main > store.revision ? revisionInFuture(main, store.revision) : undefined

  const begin = (): void => {
    compacted = store.compactedRevision
    if (requestedRevision === 0) main = store.revision
    if (main < compacted || restarts++ > MAX_RESTARTS) problem = revisionCompacted(main, compacted)
    hash = 0
    position = undefined
  }

  /**
   * The engine key at which hashing resumes. Between time slices the last hashed version may have been superseded,
   * which moves it to another engine key, so the position is computed from its revision.
   */
  const from = (): Uint8Array => {
    if (position === undefined) return versionsStart(space, EMPTY)
    if (position.isDone) return versionsAfter(position.newest)
    return supersededKey(position.newest, position.main, position.sub)
  }

  const isAt = (stored: Uint8Array): boolean =>
    storedMain(stored) === position?.main && storedSub(stored) === position.sub

  const slice = (maxRecords: number): void => {
    const end = scope()?.end ?? EMPTY
    const cursor = reader.scan(from(), end.length === 0 ? versionsEnd(space) : versionsStart(space, end))
    let newest = position?.newest
    let found = cursor.next()
    // Skip the version that the previous time slice hashed last, if it has since been superseded and moved here. It
    // must not be hashed twice.
    if (found && newest !== undefined && isSuperseded(cursor.key, newest) && isAt(cursor.value)) found = cursor.next()
    let looked = 0
    while (found && looked < maxRecords) {
      const { key, value } = cursor
      if (newest === undefined || !isSuperseded(key, newest)) newest = key
      const of = newest
      const at = { main: storedMain(value), sub: storedSub(value) }
      if (at.main > main) {
        // Skip versions newer than the hashed revision. One may belong to an incomplete write and be rolled back, so
        // the next time slice must not resume from it.
        found = key === of ? cursor.seek(supersededFrom(of, main)) : cursor.next()
        if (found && isSuperseded(cursor.key, of)) continue
        position = { newest: of, main: at.main, sub: at.sub, isDone: true }
        looked += stepsOf(value)
        continue
      }
      looked += stepsOf(value)
      // Only the newest version at or below the compacted revision counts. Replicas may have removed the older ones
      // already.
      const isDone = at.main <= compacted
      if (!(isDone && isTombstone(value))) hash = checksum(value, checksum(of, hash))
      position = { newest: of, main: at.main, sub: at.sub, isDone }
      found = isDone ? cursor.seek(versionsAfter(of)) : cursor.next()
    }
    cursor.close()
    isOver = !found
  }

  begin()
  return {
    step(maxRecords) {
      if (problem === undefined && !isOver) {
        if (compacted !== store.compactedRevision) begin()
        // A shard split since the hash began has moved keys that the hash may already cover.
        const { after = -1 } = scope() ?? {}
        if (main <= after) problem ??= revisionCompacted(main, after)
        if (problem === undefined) slice(Math.max(1, maxRecords))
      }
      return problem !== undefined || isOver
    },
    result() {
      invariant(problem !== undefined || isOver, 'hash-finished')
      return problem === undefined ? ok({ hash, revision: main, compactedRevision: compacted }) : err(problem)
    },
  }
}
