/**
 * Looks at the end of etcd's log, to find out whether the database beside it has everything. etcd writes its database
 * every 100 ms, so one that was killed may have acknowledged changes that are only in the log.
 *
 * The log is a row of files. Each has frames: length i64 little-endian, whose highest byte says how many
 * bytes fill the frame up, and a record in protobuf. Source: etcd 3.4 `wal/decoder.go`,
 * `wal/walpb/record.proto`, `etcdserverpb/raft_internal.proto`.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Result } from '../../platform/base/index.ts'
import type { MessageCodec } from '../../protocol/etcd/index.ts'
import {
  bytesField,
  decodeLeaseGrantRequest,
  decodeLeaseRevokeRequest,
  message,
  uint64Field,
} from '../../protocol/etcd/index.ts'

const RECORD_TYPE = { entry: 2, snapshot: 5 } as const
const SUFFIX = '.wal'

type WalRecord = { readonly type: number; readonly data?: Uint8Array }
const RECORD: MessageCodec<WalRecord> = message<WalRecord>('Record', () => ({ type: 0 }), {
  type: uint64Field(1),
  data: bytesField(3),
})
type Entry = { readonly type: number; readonly index: number; readonly data?: Uint8Array }
const ENTRY: MessageCodec<Entry> = message<Entry>('Entry', () => ({ type: 0, index: 0 }), {
  type: uint64Field(1),
  index: uint64Field(3),
  data: bytesField(4),
})
const SNAPSHOT: MessageCodec<{ readonly index: number }> = message<{ readonly index: number }>(
  'Snapshot',
  () => ({ index: 0 }),
  { index: uint64Field(1) },
)
/** The requests that change what a snapshot has. Each is undefined if the entry is another one. */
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
const CHANGE: MessageCodec<Change> = message<Change>(
  'InternalRaftRequest',
  () => ({}),
  Object.fromEntries(Object.entries(CHANGES).map(([name, number]) => [name, bytesField(number)])) as Parameters<
    typeof message<Change>
  >[2],
)

/** What an entry does to the data of a snapshot: it writes, or a lease is there or gone afterwards. */
type Effect = 'write' | { readonly lease: bigint; readonly isThere: boolean } | undefined

/**
 * Returns the first entry behind `applied` that changes something which the database lacks, or undefined if there is
 * none. etcd 3.4 does not count entries that change only leases, so the database is asked for these.
 */
export function firstMissing(
  directory: string,
  applied: number,
  hasLease: (id: bigint) => boolean,
): number | undefined {
  const later: Effect[] = []
  for (const name of filesFrom(directory, applied + 1)) {
    for (const { type, data } of recordsIn(readFileSync(join(directory, name)))) {
      if (data === undefined) continue
      if (type === RECORD_TYPE.snapshot) {
        const index = valueOf(SNAPSHOT.decode(data))?.index ?? 0
        if (index > applied) return index
      }
      const entry = type === RECORD_TYPE.entry ? valueOf(ENTRY.decode(data)) : undefined
      if (entry === undefined || entry.index <= applied) continue
      // A new leader may have replaced the end of the log, and then the same index comes again.
      later.length = Math.min(later.length, entry.index - applied - 1)
      later.push(entry.type === 0 && entry.data !== undefined ? effectOf(entry.data) : undefined)
    }
  }
  const leases = new Map<bigint, { readonly index: number; readonly isThere: boolean }>()
  for (const [at, effect] of later.entries()) {
    const index = applied + 1 + at
    if (effect === 'write') return index
    if (effect !== undefined) leases.set(effect.lease, { index, isThere: effect.isThere })
  }
  for (const [id, { index, isThere }] of leases) if (hasLease(id) !== isThere) return index
  return undefined
}

function effectOf(data: Uint8Array): Effect {
  const change = valueOf(CHANGE.decode(data))
  // Members tell their names in entries of an older form, which change no keys.
  if (change === undefined) return undefined
  const { leaseGrant, leaseRevoke, ...others } = change
  if (Object.values(others).some((one) => one !== undefined)) return 'write'
  const granted = leaseGrant && valueOf(decodeLeaseGrantRequest(leaseGrant))
  if (granted !== undefined) return { lease: granted.id, isThere: true }
  const revoked = leaseRevoke && valueOf(decodeLeaseRevokeRequest(leaseRevoke))
  return revoked && { lease: revoked.id, isThere: false }
}

/** The files that may have this index or later ones. A name has the number of the file and its first index. */
function filesFrom(directory: string, index: number): readonly string[] {
  const names = readdirSync(directory)
    .filter((name) => name.endsWith(SUFFIX))
    .sort()
  const firstOf = (name: string): number => Number.parseInt(name.slice(17, 33), 16)
  const first = names.findLastIndex((name) => firstOf(name) <= index)
  return names.slice(Math.max(0, first))
}

function* recordsIn(bytes: Buffer): Generator<WalRecord> {
  for (let at = 0; at + 8 <= bytes.length;) {
    const length = bytes.readUIntLE(at, 6)
    const filledUp = bytes[at + 7] as number
    const end = at + 8 + length
    if (length === 0 || end > bytes.length) return
    const record = valueOf(RECORD.decode(bytes.subarray(at + 8, end)))
    if (record === undefined) return
    yield record
    at = end + (filledUp >= 0x80 ? filledUp & 7 : 0)
  }
}

function valueOf<T>(decoded: Result<T>): T | undefined {
  return decoded.ok ? decoded.value : undefined
}
