/**
 * Scans the tail of etcd's WAL for changes that its bbolt database lacks. etcd commits the database every 100 ms, so
 * after a kill, acknowledged writes may be only in the WAL.
 *
 * A frame is a little-endian i64 length, whose top byte encodes the padding, and a protobuf record. Source: etcd 3.4
 * `wal/decoder.go`, `wal/walpb/record.proto`, `etcdserverpb/raft_internal.proto`.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Result } from '../../../platform/base/index.ts'
import type { MessageCodec } from '../../../protocol/etcd/index.ts'
import {
  bytesField,
  LEASE_GRANT_REQUEST,
  LEASE_REVOKE_REQUEST,
  message,
  optional,
  uint64Field,
} from '../../../protocol/etcd/index.ts'

const RECORD_TYPE = { entry: 2, snapshot: 5 } as const
const SUFFIX = '.wal'

type WalRecord = { readonly type: number; readonly data?: Uint8Array }
const RECORD: MessageCodec<WalRecord> = message('Record', {
  type: uint64Field(1),
  data: optional(bytesField(3)),
})
type Entry = { readonly type: number; readonly index: number; readonly data?: Uint8Array }
const ENTRY: MessageCodec<Entry> = message('Entry', {
  type: uint64Field(1),
  index: uint64Field(3),
  data: optional(bytesField(4)),
})
const SNAPSHOT: MessageCodec<{ readonly index: number }> = message('Snapshot', { index: uint64Field(1) })
/** The state-changing fields of etcd's `InternalRaftRequest`. At most one is set. */
type Change = Partial<Readonly<Record<keyof typeof CHANGES, Uint8Array>>>
const CHANGES = {
  put: 4,
  deleteRange: 5,
  txn: 6,
  leaseGrant: 8,
  leaseRevoke: 9,
  authEnable: 1000,
  authDisable: 1011,
  userAdd: 1100,
  userDelete: 1101,
  userChangePassword: 1103,
  userGrantRole: 1104,
  userRevokeRole: 1105,
  roleAdd: 1200,
  roleDelete: 1201,
  roleGrantPermission: 1203,
  roleRevokePermission: 1204,
} as const
const CHANGE: MessageCodec<Change> = message(
  'InternalRaftRequest',
  Object.fromEntries(
    Object.entries(CHANGES).map(([name, number]) => [name, optional(bytesField(number))]),
  ) as Parameters<typeof message<Change>>[1],
)

/** The effect of an entry in etcd's WAL on its database: a write, a lease grant or revocation, or none. */
type Effect = 'write' | { readonly lease: bigint; readonly isGranted: boolean } | undefined

/**
 * Returns the Raft index of the first change in etcd's WAL after `applied` that its database lacks. etcd 3.4 does not
 * advance its consistent index for lease-only entries, so those are checked with `hasLease`.
 */
export function firstMissing(
  directory: string,
  applied: number,
  hasLease: (id: bigint) => boolean,
): number | undefined {
  const later: Effect[] = []
  for (const name of segmentsFrom(directory, applied + 1)) {
    for (const { type, data } of recordsIn(readFileSync(join(directory, name)))) {
      if (data === undefined) continue
      if (type === RECORD_TYPE.snapshot) {
        const index = valueOf(SNAPSHOT.decode(data))?.index ?? 0
        if (index > applied) return index
      }
      const entry = type === RECORD_TYPE.entry ? valueOf(ENTRY.decode(data)) : undefined
      if (entry === undefined || entry.index <= applied) continue
      // A repeated index means that a new leader overwrote the log's tail.
      later.length = Math.min(later.length, entry.index - applied - 1)
      later.push(entry.type === 0 && entry.data !== undefined ? effectOf(entry.data) : undefined)
    }
  }
  const leases = new Map<bigint, { readonly index: number; readonly isGranted: boolean }>()
  for (const [position, effect] of later.entries()) {
    const index = applied + 1 + position
    if (effect === 'write') return index
    if (effect !== undefined) leases.set(effect.lease, { index, isGranted: effect.isGranted })
  }
  for (const [id, { index, isGranted }] of leases) if (hasLease(id) !== isGranted) return index
  return undefined
}

function effectOf(data: Uint8Array): Effect {
  const change = valueOf(CHANGE.decode(data))
  // An entry that is not a v3 request changes no keys: etcd's members publish their names as v2 requests.
  if (change === undefined) return undefined
  const { leaseGrant, leaseRevoke, ...others } = change
  if (Object.values(others).some((field) => field !== undefined)) return 'write'
  const granted = leaseGrant && valueOf(LEASE_GRANT_REQUEST.decode(leaseGrant))
  if (granted !== undefined) return { lease: granted.id, isGranted: true }
  const revoked = leaseRevoke && valueOf(LEASE_REVOKE_REQUEST.decode(leaseRevoke))
  return revoked && { lease: revoked.id, isGranted: false }
}

/** The WAL segments that may hold `index` or later entries. Their names are `SEQUENCE-FIRSTINDEX.wal`. */
function segmentsFrom(directory: string, index: number): readonly string[] {
  const names = readdirSync(directory)
    .filter((name) => name.endsWith(SUFFIX))
    .sort()
  const firstOf = (name: string): number => Number.parseInt(name.slice(17, 33), 16)
  const first = names.findLastIndex((name) => firstOf(name) <= index)
  return names.slice(Math.max(0, first))
}

function* recordsIn(bytes: Buffer): Generator<WalRecord> {
  for (let offset = 0; offset + 8 <= bytes.length;) {
    const length = bytes.readUIntLE(offset, 6)
    const padding = bytes[offset + 7] as number
    const end = offset + 8 + length
    if (length === 0 || end > bytes.length) return
    const record = valueOf(RECORD.decode(bytes.subarray(offset + 8, end)))
    if (record === undefined) return
    yield record
    offset = end + (padding >= 0x80 ? padding & 7 : 0)
  }
}

function valueOf<T>(decoded: Result<T>): T | undefined {
  return decoded.ok ? decoded.value : undefined
}
