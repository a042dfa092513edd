/**
 * Exports a space in etcd's snapshot format, for `etcdctl snapshot status` and `restore`: keys with history, leases,
 * users and roles. Members are omitted, since etcd creates new ones on restore.
 *
 * The engine snapshot is read twice, because the file starts with its page count.
 */
import type { MemberId, Result, SpaceId } from '../../../platform/base/index.ts'
import { EMPTY, err, ok, utf8, writeU53 } from '../../../platform/base/index.ts'
import type { EngineReader } from '../../../storage/engine/index.ts'
import { exportedChanges, exportedLeases, exportedUnpacking, revisionsOf } from '../../../storage/mvcc/index.ts'
import type { BackupPair, EtcdBucket } from '../../../protocol/wire/index.ts'
import {
  AUTH_RECORD,
  USER_RECORD,
  ETCD_USER,
  encodeRevision,
  ETCD_BUCKETS,
  writeBolt,
} from '../../../protocol/wire/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { recordEnd, recordKey, type RecordKind } from '../metadata-records.ts'
import type { WholeState } from '../types.ts'
import type { Backup } from './backup.ts'

/**
 * Opens a space's export in etcd's snapshot format. Fails with `too-many-requests` if too many engine snapshots are
 * open.
 */
export function openEtcdSnapshot(world: World, whole: WholeState, space: SpaceId, self: MemberId): Result<Backup> {
  const opened = whole.openSnapshot()
  if (!opened.ok) return err(opened.error)
  const snapshot = opened.value
  const { reader } = snapshot
  const { revision } = whole.store
  const pairs: Readonly<Record<EtcdBucket, () => Iterable<BackupPair>>> = {
    alarm: () => [],
    auth: () => authOf(reader, space),
    authRoles: () => recordsByName(reader, space, 'authRole', (record) => record),
    authUsers: () => recordsByName(reader, space, 'authUser', userOf),
    cluster: () => [],
    *key() {
      yield* exportedChanges(reader, space)
      yield* exportedUnpacking(reader, space, revision)
    },
    lease: () => exportedLeases(reader, space),
    members: () => [],
    members_removed: () => [],
    meta: () => metaOf(reader, space, self),
  }
  const chunks = writeBolt(
    world,
    ETCD_BUCKETS.map((name) => ({ name, pairs: pairs[name] })),
  )
  let next = chunks.next()
  return ok({
    next() {
      if (next.done === true) return undefined
      const bytes = next.value
      next = chunks.next()
      return { bytes, isLast: next.done === true }
    },
    close() {
      chunks.return()
      snapshot.close()
    },
  })
}

/**
 * The bucket `meta`, in key order. Its Raft state is that of a new single-member cluster: etcd's restore starts a new
 * log, but requires `consistent_index`, and etcd 3.6 tells the storage version from `confState` and `term`.
 */
function metaOf(reader: EngineReader, space: SpaceId, self: MemberId): readonly BackupPair[] {
  return [
    { key: utf8('confState'), value: utf8(`{"voters":[${self}],"auto_leave":false}`) },
    { key: utf8('consistent_index'), value: encodeNumber(1) },
    ...compactionOf(reader, space),
    { key: utf8('term'), value: encodeNumber(1) },
  ]
}

function compactionOf(reader: EngineReader, space: SpaceId): readonly BackupPair[] {
  const { compactedRevision: main } = revisionsOf(reader, space)
  if (main < 0) return []
  // Mark the compaction as finished even if old versions remain; etcd removes them in its next one. If etcd 3.4 or
  // older had to finish it and no newer change were left, it would start at a lower revision.
  const compacted = encodeRevision({ main, sub: 0, isDeletion: false })
  return [
    { key: utf8('finishedCompactRev'), value: compacted },
    { key: utf8('scheduledCompactRev'), value: compacted },
  ]
}

function authOf(reader: EngineReader, space: SpaceId): readonly BackupPair[] {
  const record = reader.get(recordKey(space, 'auth', EMPTY))
  const auth = record === undefined ? undefined : AUTH_RECORD.decode(record)
  if (auth?.ok !== true) return []
  return [
    { key: utf8('authEnabled'), value: Uint8Array.of(auth.value.isEnabled ? 1 : 0) },
    { key: utf8('authRevision'), value: encodeNumber(auth.value.revision) },
  ]
}

function userOf(record: Uint8Array): Uint8Array {
  const user = USER_RECORD.decode(record)
  if (!user.ok) return EMPTY
  const { name, passwordHash: password, roles } = user.value
  return ETCD_USER.encode({ name, password, roles, ...(password === '' && { options: { noPassword: true } }) })
}

/** Reads all user or all role records, keyed by name. */
function recordsByName(
  reader: EngineReader,
  space: SpaceId,
  kind: RecordKind,
  valueOf: (record: Uint8Array) => Uint8Array,
): readonly BackupPair[] {
  const start = recordKey(space, kind, EMPTY)
  const cursor = reader.scan(start, recordEnd(space, kind))
  const pairs: BackupPair[] = []
  while (cursor.next()) pairs.push({ key: cursor.key.slice(start.length), value: valueOf(cursor.value.slice()) })
  cursor.close()
  return pairs
}

function encodeNumber(value: number): Uint8Array {
  const bytes = new Uint8Array(8)
  writeU53(bytes, 0, value)
  return bytes
}
