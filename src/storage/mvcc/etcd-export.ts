/**
 * Exports a space in etcd's storage format: changes in revision order, and leases. The inverse of `etcd-import.ts`.
 * Tombstones gain their key; other versions keep their bytes.
 */
import type { SpaceId } from '../../platform/base/index.ts'
import type { EngineReader } from '../engine/index.ts'
import { KEY_VALUE } from '../../protocol/etcd/index.ts'
import { ETCD_LEASE, encodeRevision, type BackupPair } from '../../protocol/wire/index.ts'
import { leaseIdOf, leaseKey, leasesEnd, revisionKey, revisionMain, revisionSub } from './key-layout.ts'
import { decodeLease } from './leases.ts'
import { unpackingChanges } from './queue/index.ts'
import { encodedKeyValue, isTombstone } from './version-encoding.ts'
import { versionAt } from './versions.ts'

const DELETED = { createRevision: 0, modRevision: 0, version: 0, value: new Uint8Array(0), lease: 0n } as const

/** Yields the store's retained history as etcd records, in revision order. No write may be partly applied. */
export function* exportedChanges(reader: EngineReader, space: SpaceId): Generator<BackupPair> {
  const cursor = reader.scan(revisionKey(space, 0, 0), revisionKey(space, Number.MAX_SAFE_INTEGER, 0))
  try {
    while (cursor.next()) {
      const [main, sub] = [revisionMain(cursor.key), revisionSub(cursor.key)]
      const key = cursor.value.subarray(1)
      const stored = versionAt(reader, space, key, main, sub)
      // Compaction has removed the version but not yet its revision index entry.
      if (stored === undefined) continue
      yield etcdRecord(key, main, sub, stored)
    }
  } finally {
    cursor.close()
  }
}

/** Yields the revision after the store's newest, which unpacks the packed jobs. It is empty if no queue is packed. */
export function* exportedUnpacking(reader: EngineReader, space: SpaceId, revision: number): Generator<BackupPair> {
  const main = revision + 1
  let sub = 0
  for (const { key, put } of unpackingChanges(reader, space, revision)) {
    const kv = put === undefined ? { ...DELETED, key } : { ...put, key, modRevision: main, lease: 0n }
    yield { key: encodeRevision({ main, sub: sub++, isDeletion: put === undefined }), value: KEY_VALUE.encode(kv) }
  }
}

/** Encodes one version of a key as etcd stores it in its `key` bucket. */
export function etcdRecord(key: Uint8Array, main: number, sub: number, stored: Uint8Array): BackupPair {
  const isDeletion = isTombstone(stored)
  const value = isDeletion ? KEY_VALUE.encode({ ...DELETED, key }) : encodedKeyValue(stored)
  return { key: encodeRevision({ main, sub, isDeletion }), value }
}

export function* exportedLeases(reader: EngineReader, space: SpaceId): Generator<BackupPair> {
  const cursor = reader.scan(leaseKey(space, 0n), leasesEnd(space))
  try {
    while (cursor.next()) {
      const id = leaseIdOf(cursor.key)
      const { ttl, remaining } = decodeLease(id, cursor.value)
      // Round up: etcd stores whole seconds, and a lease must not expire early.
      const value = ETCD_LEASE.encode({ id, ttl: Math.ceil(ttl), remaining: Math.ceil(remaining) })
      yield { key: leaseKey(space, id).subarray(-LEASE_BYTES), value }
    }
  } finally {
    cursor.close()
  }
}

const LEASE_BYTES = 8
