/**
 * A replica's metadata records, stored in the space's key interval so that snapshots include them: deduplication
 * windows (`dedup-window.ts`), client sessions (`sessions.ts`), term and configuration at the applied index, cluster
 * time (`cluster-time.ts`), uptime, members, users and roles, shard bounds, splits and locks, etcd mirroring progress and, in the home
 * group, the catalogue.
 */
import type { Result, SpaceId, Term } from '../../platform/base/index.ts'
import {
  compareBytes,
  concatBytes,
  EMPTY,
  invariant,
  readU53,
  spaceId,
  term as makeTerm,
  writeU32,
  writeU53,
} from '../../platform/base/index.ts'
import type { EngineReader, EngineWriter } from '../../storage/engine/index.ts'
import { replicaPrefix } from '../../storage/mvcc/index.ts'
import { decodeConfig, encodeConfig, type Config } from '../../raft/index.ts'

const KIND = {
  position: 0,
  window: 1,
  session: 2,
  sessionByUse: 3,
  sessionCount: 4,
  sessionForgotten: 5,
  sessionBody: 6,
  time: 8,
  uptime: 9,
  timer: 10,
  alarm: 16,
  compactionReason: 17,
  member: 32,
  memberRemoved: 33,
  voters: 34,
  follow: 40,
  restore: 41,
  space: 48,
  lastSpace: 49,
  drained: 50,
  spaceRoot: 51,
  spaceRight: 52,
  userNumber: 53,
  lastUser: 54,
  spaceReserved: 55,
  mark: 56,
  identity: 57,
  tombstone: 58,
  scaling: 60,
  auth: 64,
  authUser: 65,
  authRole: 66,
  bounds: 80,
  cuts: 81,
  lock: 82,
  /** Record type that appears only in backups: the permissions that users of `default` have on the space. */
  sharedUsers: 94,
  /** Record type that appears only in backups: the space's settings from the catalogue. */
  settings: 95,
  /** Record type that appears only in backups, for compatibility between versions: see snapshots/backup-compat.ts. */
  later: 96,
} as const

export type RecordKind = keyof typeof KIND

/** Returns the engine key of a metadata record. With an empty `rest` it is the first key of that record type. */
export function recordKey(space: SpaceId, kind: RecordKind, suffix: Uint8Array): Uint8Array {
  const key = startOf(space, kind, suffix.length)
  key.set(suffix, key.length - suffix.length)
  return key
}

/** Engine key of a metadata record that is identified by a number. */
export function numberKey(space: SpaceId, kind: RecordKind, number: number): Uint8Array {
  const key = startOf(space, kind, 8)
  writeU53(key, key.length - 8, number)
  return key
}

function startOf(space: SpaceId, kind: RecordKind, suffixBytes: number): Uint8Array {
  const prefix = replicaPrefix(space)
  const key = new Uint8Array(prefix.length + 1 + suffixBytes)
  key.set(prefix)
  key[prefix.length] = KIND[kind]
  return key
}

/** Exclusive end of the key range of one type of metadata record. */
export function recordEnd(space: SpaceId, kind: RecordKind): Uint8Array {
  return concatBytes([replicaPrefix(space), new Uint8Array([KIND[kind] + 1])])
}

const ANY_SPACE = replicaPrefix(spaceId(0))
const KINDS: ReadonlyMap<number | undefined, RecordKind> = new Map(
  Object.entries(KIND).map(([kind, number]) => [number, kind as RecordKind]),
)

/** Returns a metadata record's type from its engine key, or undefined for any other key. */
export function kindOfRecord(key: Uint8Array): RecordKind | undefined {
  const kindOffset = ANY_SPACE.length
  return key[kindOffset - 1] === ANY_SPACE[kindOffset - 1] ? KINDS.get(key[kindOffset]) : undefined
}

/** The part of a metadata record's key after its type byte. */
export const recordKeySuffix = (key: Uint8Array): Uint8Array => key.subarray(ANY_SPACE.length + 1)

/** Whether the record holds users, roles, or the user numbers that access keys refer to. */
export function isAuthRecord(space: SpaceId, key: Uint8Array): boolean {
  const isIn = (first: RecordKind, last: RecordKind): boolean =>
    compareBytes(key, recordKey(space, first, EMPTY)) >= 0 && compareBytes(key, recordEnd(space, last)) < 0
  return isIn('userNumber', 'lastUser') || isIn('auth', 'authRole')
}

export function u64(value: bigint): Uint8Array {
  const bytes = new Uint8Array(8)
  writeU32(bytes, 0, Number(value >> 32n))
  writeU32(bytes, 4, Number(value & 0xffff_ffffn))
  return bytes
}

export function readU64(bytes: Uint8Array, offset: number): bigint {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength).getBigUint64(offset)
}

/** The Raft term and membership configuration at the last applied entry. */
export type Position = {
  readonly term: Term
  readonly config: Config
  /**
   * True if a snapshot was installed and nothing applied since, so the Raft log may not have been reset to the snapshot
   * yet.
   */
  readonly restored: boolean
}

const NOTHING = new Uint8Array(0)

export function writePosition(writer: EngineWriter, space: SpaceId, position: Position): void {
  writer.put(positionKey(space), encodePosition(position))
}

export function positionKey(space: SpaceId): Uint8Array {
  return recordKey(space, 'position', NOTHING)
}

/** Encodes the applied term and Raft configuration: `restored` (u8), term (u64), configuration. */
export function encodePosition(position: Position): Uint8Array {
  const flag = new Uint8Array([position.restored ? 1 : 0])
  return concatBytes([flag, u64(BigInt(position.term)), encodeConfig(position.config)])
}

export function decodePosition(bytes: Uint8Array): Position {
  invariant(bytes.length > 9, 'position-record', `record of ${bytes.length} bytes`)
  const config = decodeConfig(bytes.subarray(9))
  invariant(config.ok, 'position-record', () => (config.ok ? '' : config.error.message))
  return { restored: bytes[0] === 1, term: makeTerm(Number(readU64(bytes, 1))), config: config.value }
}

/** Decodes the Raft configuration in a position record, possibly written by another Skein version. */
export const configInPosition = (bytes: Uint8Array): Result<Config> => decodeConfig(bytes.subarray(9))

/** The feature level in a stored Raft configuration, possibly written by another Skein version; 0 if unreadable. */
export function levelInPosition(bytes: Uint8Array): number {
  const config = configInPosition(bytes)
  return config.ok ? (config.value.level ?? 0) : 0
}

/** The highest applied cluster time, or 0 if there is none. */
export function readTime(reader: EngineReader, space: SpaceId): number {
  const bytes = reader.get(recordKey(space, 'time', NOTHING))
  return bytes === undefined ? 0 : readU53(bytes, 0)
}

export function writeTime(writer: EngineWriter, space: SpaceId, timeMs: number): void {
  const record = new Uint8Array(8)
  writeU53(record, 0, timeMs)
  writer.put(recordKey(space, 'time', NOTHING), record)
}

export function readPosition(reader: EngineReader, space: SpaceId): Position | undefined {
  const bytes = reader.get(positionKey(space))
  return bytes === undefined ? undefined : decodePosition(bytes)
}
