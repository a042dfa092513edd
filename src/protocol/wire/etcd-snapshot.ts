/**
 * The contents of etcd's bbolt buckets (bolt-layout.ts). Numbers are big-endian.
 *
 * | bucket | key | value |
 * | --- | --- | --- |
 * | `key` | revision u64, `_`, sub-revision u64, `t` for a tombstone | KeyValue |
 * | `lease` | id u64 | a lease |
 * | `auth`, `authUsers`, `authRoles` | names | whether auth is enabled, and its revision; users; roles |
 * | `meta` | names | the applied log index, and the compacted revision |
 * | `alarm`, `cluster`, `members`, `members_removed` | | state of the cluster that wrote the file |
 *
 * Source: etcd 3.4 `mvcc/revision.go`, `lease/leasepb`, `auth/store.go`; etcd 3.6 `server/storage/schema`.
 */
import { EMPTY, readU53, writeU53 } from '../../platform/base/index.ts'
import type { MessageCodec } from '../etcd/index.ts'
import {
  bigInt64Field,
  boolField,
  message,
  messageField,
  repeatedField,
  STRING,
  stringField,
  uint64Field,
} from '../etcd/index.ts'

/** The names of etcd's bbolt buckets, sorted as in the file. */
export const ETCD_BUCKETS = [
  'alarm',
  'auth',
  'authRoles',
  'authUsers',
  'cluster',
  'key',
  'lease',
  'members',
  'members_removed',
  'meta',
] as const
export type EtcdBucket = (typeof ETCD_BUCKETS)[number]

export type EtcdRevision = { readonly main: number; readonly sub: number; readonly isDeletion: boolean }

const REVISION_BYTES = 17
const UNDERSCORE = 0x5f
const DELETION = 0x74

/** Parses a key of etcd's `key` bucket. Undefined if it is not a revision, or the revision exceeds 2^53. */
export function decodeRevision(key: Uint8Array): EtcdRevision | undefined {
  const isDeletion = key.length === REVISION_BYTES + 1 && key[REVISION_BYTES] === DELETION
  if ((key.length !== REVISION_BYTES && !isDeletion) || key[8] !== UNDERSCORE) return undefined
  const main = readU53(key, 0)
  const sub = readU53(key, 9)
  return Number.isSafeInteger(main) && sub < 2 ** 32 ? { main, sub, isDeletion } : undefined
}

export function encodeRevision({ main, sub, isDeletion }: EtcdRevision): Uint8Array {
  const key = new Uint8Array(REVISION_BYTES + (isDeletion ? 1 : 0))
  writeU53(key, 0, main)
  key[8] = UNDERSCORE
  writeU53(key, 9, sub)
  if (isDeletion) key[REVISION_BYTES] = DELETION
  return key
}

/** A lease as etcd stores it. `remaining` is the checkpointed TTL; 0 means that a new leader restarts the full TTL. */
export type EtcdLease = { readonly id: bigint; readonly ttl: number; readonly remaining: number }
export const ETCD_LEASE: MessageCodec<EtcdLease> = message('Lease', {
  id: bigInt64Field(1),
  ttl: uint64Field(2),
  remaining: uint64Field(3),
})

type UserOptions = { readonly noPassword: boolean }
const USER_OPTIONS: MessageCodec<UserOptions> = message('UserAddOptions', {
  noPassword: boolField(1),
})
/** A user as etcd stores it. `password` is a bcrypt hash. */
export type EtcdUser = {
  readonly name: string
  readonly password: string
  readonly roles: readonly string[]
  readonly options?: UserOptions
}
export const ETCD_USER: MessageCodec<EtcdUser> = message('User', {
  name: stringField(1),
  password: stringField(2),
  roles: repeatedField(3, STRING),
  options: messageField(4, USER_OPTIONS),
})

/** Reads an 8-byte number from etcd's `meta` or `auth` bucket. Undefined if missing or out of range. */
export function etcdNumber(bytes: Uint8Array = EMPTY): number | undefined {
  const value = bytes.length < 8 ? Number.NaN : readU53(bytes, 0)
  return Number.isSafeInteger(value) ? value : undefined
}
