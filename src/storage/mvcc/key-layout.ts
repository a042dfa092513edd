/**
 * The engine key layout of a space. A space is one key interval, so a snapshot is one scan. Two Raft groups never share
 * a space number, because both would write the same revisions.
 *
 *   root u8, space u16, kind u8, then by kind
 *     meta:     (nothing)                                       -> compaction progress, see compaction.ts
 *     replica:  the replica's own metadata
 *     revision: main u64, sub u32                               -> flag u8 (1: deletion), user key
 *     version:  escaped key, 0x00 0x01                          -> newest version, see version-encoding.ts
 *               escaped key, 0x00 0x01, ~main u64, ~sub u32     -> superseded version
 *     lease:    id u64                                          -> see leases.ts
 *     attached: lease id u64, user key                          -> (nothing)
 *     leases:   0                                               -> number of leases
 *               1                                               -> revision of an incomplete write, see rollback.ts
 *               2                                               -> number of keys, f64
 *     queue:    the queue's key prefix                          -> see queue-index.ts
 *     ready:    queue number u32, list u8, order, job           -> (nothing)
 *     time:     main u64                                        -> see revision-metadata.ts
 *     user:     main u64                                        -> the same
 *     holder:   lease id u64                                    -> name of the client holding the lease
 *     index:    id u32                                          -> a secondary index, see protocol/wire/stored-index.ts
 *     entry:    index id u32, a legacy entry                    -> see legacy-indexes/legacy-entries.ts
 *               index id u32, 0xff, generation u32, the rest    -> see index-segments/manifests.ts
 *     stamps:   index id u32, page u8                           -> see legacy-indexes/change-stamps.ts
 *     table:    a table's escaped name                          -> see protocol/wire/table-guard.ts
 *
 * The newest version's record key has no revision, so a read or write of one key takes one lookup. Superseded versions
 * follow, newest first, because their revisions are inverted. 0x00 in a user key is escaped as 0x00 0xff; with the
 * terminator 0x00 0x01 this preserves key order. Numbers are big-endian.
 */
import { fromLatin1, readU32, readU53, writeU32, writeU53, type SpaceId } from '../../platform/base/index.ts'

/** Maximum key length after escaping (a zero byte takes two): lmdb's key limit minus the record overhead. */
export const MAX_KEY_BYTES: number = 1900

const ROOT = 0x10
const KIND = {
  meta: 1,
  replica: 2,
  revision: 3,
  version: 4,
  lease: 5,
  attached: 6,
  leases: 7,
  queue: 8,
  ready: 9,
  time: 10,
  user: 11,
  holder: 12,
  index: 13,
  entry: 14,
  stamps: 15,
  table: 16,
} as const
const KIND_NAMES: ReadonlyMap<number | undefined, keyof typeof KIND> = new Map(
  (Object.keys(KIND) as (keyof typeof KIND)[]).map((kind) => [KIND[kind], kind]),
)
const HEAD_BYTES = 4
const TERMINATOR_BYTES = 2
const REVISION_BYTES = 12
const LEASE_BYTES = 8
/** Length of a queue index key's header, before its sort order bytes. */
export const READY_BYTES: number = HEAD_BYTES + 5
const ESCAPE = 0xff
const TERMINATOR = 0x01
/** Replaces the terminator to form a seek position after all versions of a key and before all longer keys. */
const AFTER = 0x02
const TWO_32 = 2 ** 32
const SHORT_KEY = 64

export type Interval = { readonly start: Uint8Array; readonly end: Uint8Array }

/** The interval `[start, end)` of all records of a space. */
export function spaceInterval(space: SpaceId): Interval {
  const next = space + 1
  return {
    start: new Uint8Array([ROOT, space >>> 8, space & 255]),
    end: new Uint8Array([ROOT + (next >>> 16), (next >>> 8) & 255, next & 255]),
  }
}

/** Prefix of the replica's own metadata records. They are inside the space's interval, so snapshots include them. */
export function replicaPrefix(space: SpaceId): Uint8Array {
  return head(space, KIND.replica, HEAD_BYTES)
}

/** The engine key range of all record types from `first` to `last`, inclusive. */
export function kindInterval(space: SpaceId, first: keyof typeof KIND, last: keyof typeof KIND): Interval {
  return { start: head(space, KIND[first], HEAD_BYTES), end: head(space, KIND[last] + 1, HEAD_BYTES) }
}

export function metaKey(space: SpaceId): Uint8Array {
  return head(space, KIND.meta, HEAD_BYTES)
}

/** The kind of an engine record, or undefined if its kind byte is unknown. */
export function recordKindOf(record: Uint8Array): keyof typeof KIND | undefined {
  return KIND_NAMES.get(record[HEAD_BYTES - 1])
}

/** Whether an engine key is that of a key's newest version, which has no revision suffix. */
export function isNewestKey(record: Uint8Array): boolean {
  let at = record.indexOf(0, HEAD_BYTES)
  while (at >= 0 && record[at + 1] === ESCAPE) at = record.indexOf(0, at + TERMINATOR_BYTES)
  return at === record.length - TERMINATOR_BYTES
}

/** Extracts the user's key from the engine key of its newest version. */
export function userKeyOf(record: Uint8Array): Uint8Array {
  const escaped = record.subarray(HEAD_BYTES, record.length - TERMINATOR_BYTES)
  if (!escaped.includes(0)) return escaped
  return escaped.filter((_byte, at) => at === 0 || escaped[at - 1] !== 0 || escaped[at] !== ESCAPE)
}

/** The length of a key after escaping, in which each zero byte takes two. */
export function escapedLength(key: Uint8Array): number {
  let length = key.length
  if (length <= SHORT_KEY) {
    // For short keys, counting zero bytes in a plain loop is faster than calling `indexOf`.
    for (let i = 0; i < key.length; i++) if (key[i] === 0) length++
    return length
  }
  for (let at = key.indexOf(0); at >= 0; at = key.indexOf(0, at + 1)) length++
  return length
}

/** Whether the escaped key is within `MAX_KEY_BYTES`. */
export function keyFits(key: Uint8Array): boolean {
  return key.length * 2 <= MAX_KEY_BYTES || escapedLength(key) <= MAX_KEY_BYTES
}

/** The engine key of a user key's newest version. The user key must be within the size limit (`keyFits`). */
export function newestKey(space: SpaceId, key: Uint8Array): Uint8Array {
  const escaped = escapedLength(key)
  const record = head(space, KIND.version, HEAD_BYTES + escaped + TERMINATOR_BYTES)
  record[writeEscaped(record, key, key.length, escaped) + 1] = TERMINATOR
  return record
}

/** The engine key of a superseded version. `newest` is the engine key of the same user key's newest version. */
export function supersededKey(newest: Uint8Array, main: number, sub: number): Uint8Array {
  const record = new Uint8Array(newest.length + REVISION_BYTES)
  record.set(newest)
  writeInverted(record, newest.length, main, sub)
  return record
}

/** Derives the engine key of a user key's newest version from that of a superseded one. */
export function newestOfSuperseded(record: Uint8Array): Uint8Array {
  return record.subarray(0, record.length - REVISION_BYTES)
}

export function supersededMain(record: Uint8Array): number {
  const at = record.length - REVISION_BYTES
  return (~readU32(record, at) >>> 0) * TWO_32 + (~readU32(record, at + 4) >>> 0)
}

export function supersededSub(record: Uint8Array): number {
  return ~readU32(record, record.length - 4) >>> 0
}

/**
 * Seek position of a key's latest superseded version at or below revision `main`. `newest` is the engine key of its
 * newest version.
 */
export function supersededFrom(newest: Uint8Array, main: number): Uint8Array {
  return supersededKey(newest, main, 0xffff_ffff)
}

/** Seek position after all versions of a key. `newest` is the engine key of its newest version. */
export function versionsAfter(newest: Uint8Array): Uint8Array {
  // Copy explicitly: LMDB's keys are Buffers, whose `slice` shares memory, so this would move the caller's cursor.
  const after = new Uint8Array(newest)
  after[after.length - 1] = AFTER
  return after
}

/** Whether the engine key `record`, which sorts after `newest`, is a superseded version of the same user key. */
export function isSuperseded(record: Uint8Array, newest: Uint8Array): boolean {
  if (record.length !== newest.length + REVISION_BYTES) return false
  // Compare from the end: the two engine keys are neighbours, so they most likely differ there.
  for (let i = newest.length - 1; i >= HEAD_BYTES; i--) if (record[i] !== newest[i]) return false
  return true
}

/** Seek position of the first version of any key at or after `key`, which may exceed the key size limit. */
export function versionsStart(space: SpaceId, key: Uint8Array): Uint8Array {
  if (keyFits(key)) return newestKey(space, key)
  // Truncate an overlong key to the longest that fits. No stored key sorts between the two.
  let length = key.length
  let escaped = escapedLength(key)
  while (escaped > MAX_KEY_BYTES) escaped -= key[--length] === 0 ? 2 : 1
  const record = head(space, KIND.version, HEAD_BYTES + escaped + TERMINATOR_BYTES)
  record[writeEscaped(record, key, length, escaped) + 1] = AFTER
  return record
}

/** The engine key range that holds all versions of the user keys at or after `key`. */
export function versionsFrom(space: SpaceId, key: Uint8Array): Interval {
  return { start: versionsStart(space, key), end: versionsEnd(space) }
}

/** Exclusive end of the space's version records. */
export function versionsEnd(space: SpaceId): Uint8Array {
  return head(space, KIND.version + 1, HEAD_BYTES)
}

export function revisionKey(space: SpaceId, main: number, sub: number): Uint8Array {
  const record = head(space, KIND.revision, HEAD_BYTES + REVISION_BYTES)
  writeU53(record, HEAD_BYTES, main)
  writeU32(record, HEAD_BYTES + 8, sub)
  return record
}

/** Reads the main revision from a record key of the revision index. */
export function revisionMain(record: Uint8Array): number {
  return readU53(record, HEAD_BYTES)
}

/** Reads the sub revision from a record key of the revision index. */
export function revisionSub(record: Uint8Array): number {
  return readU32(record, HEAD_BYTES + 8)
}

/** The value of a record in the revision index: a flag for deletions, then the user's key. */
export function revisionValue(key: Uint8Array, deletion: boolean): Uint8Array {
  const value = new Uint8Array(key.length + 1)
  value[0] = deletion ? 1 : 0
  value.set(key, 1)
  return value
}

/** The record key of a lease. Ids are signed 64-bit numbers but are sorted here as unsigned ones. */
export function leaseKey(space: SpaceId, id: bigint): Uint8Array {
  const record = head(space, KIND.lease, HEAD_BYTES + LEASE_BYTES)
  writeLease(record, id)
  return record
}

/** Record key of the name of the client that holds a lease. */
export function holderKey(space: SpaceId, id: bigint): Uint8Array {
  const record = head(space, KIND.holder, HEAD_BYTES + LEASE_BYTES)
  writeLease(record, id)
  return record
}

/** Exclusive end of the space's lease records. */
export function leasesEnd(space: SpaceId): Uint8Array {
  return head(space, KIND.lease + 1, HEAD_BYTES)
}

export function leaseIdOf(record: Uint8Array): bigint {
  const view = new DataView(record.buffer, record.byteOffset, record.byteLength)
  return view.getBigInt64(HEAD_BYTES)
}

/**
 * Engine key that attaches `key` to a lease. If `key` is undefined, the exclusive end of that lease's attached keys.
 */
export function attachedKey(space: SpaceId, id: bigint, key: Uint8Array | undefined): Uint8Array {
  if (key === undefined) {
    // The highest lease id has no successor, so the range of its attached keys ends where the next record type begins.
    const next = BigInt.asUintN(64, id) + 1n
    if (next === 1n << 64n) return head(space, KIND.attached + 1, HEAD_BYTES)
    return attachedKey(space, next, new Uint8Array(0))
  }
  const record = head(space, KIND.attached, HEAD_BYTES + LEASE_BYTES + key.length)
  writeLease(record, id)
  record.set(key, HEAD_BYTES + LEASE_BYTES)
  return record
}

/** Extracts the user's key from the engine key that attaches it to a lease. The result shares memory with `record`. */
export function attachedUserKey(record: Uint8Array): Uint8Array {
  return record.subarray(HEAD_BYTES + LEASE_BYTES)
}

export function leaseCountKey(space: SpaceId): Uint8Array {
  return head(space, KIND.leases, HEAD_BYTES + 1)
}

export function unfinishedKey(space: SpaceId): Uint8Array {
  const record = head(space, KIND.leases, HEAD_BYTES + 1)
  record[HEAD_BYTES] = 1
  return record
}

export function keyCountKey(space: SpaceId): Uint8Array {
  const record = head(space, KIND.leases, HEAD_BYTES + 1)
  record[HEAD_BYTES] = 2
  return record
}

export function keyCountRecord(space: SpaceId, keys: number): { key: Uint8Array; value: Uint8Array } {
  const view = new DataView(new ArrayBuffer(8))
  view.setFloat64(0, keys)
  return { key: keyCountKey(space), value: new Uint8Array(view.buffer) }
}

/** Record key of an indexed queue, by the queue's key prefix. */
export function queueKey(space: SpaceId, prefix: Uint8Array): Uint8Array {
  const record = head(space, KIND.queue, HEAD_BYTES + prefix.length)
  record.set(prefix, HEAD_BYTES)
  return record
}

/** Reads the queue's key prefix from its record key. */
export function queuePrefix(record: Uint8Array): Uint8Array {
  return record.subarray(HEAD_BYTES)
}

/** Exclusive end of the space's queue records. */
export function queuesEnd(space: SpaceId): Uint8Array {
  return head(space, KIND.queue + 1, HEAD_BYTES)
}

/** Allocates a queue index key, leaving `restBytes` after the header for the caller to fill. */
export function readyKey(space: SpaceId, queue: number, list: number, restBytes: number): Uint8Array {
  const record = head(space, KIND.ready, READY_BYTES + restBytes)
  writeU32(record, HEAD_BYTES, queue)
  record[READY_BYTES - 1] = list
  return record
}

/** Record key of a secondary index, or the start of those of its entries or change stamps. */
export function indexKey(space: SpaceId, kind: 'index' | 'entry' | 'stamps', id: number): Uint8Array {
  const record = head(space, KIND[kind], HEAD_BYTES + 4)
  writeU32(record, HEAD_BYTES, id)
  return record
}

/** The start of the engine keys of an index's segments. They follow all its legacy entries. */
export function segmentsKey(space: SpaceId, id: number, generation: number): Uint8Array {
  const record = head(space, KIND.entry, HEAD_BYTES + 9)
  writeU32(record, HEAD_BYTES, id)
  record[HEAD_BYTES + 4] = 0xff
  writeU32(record, HEAD_BYTES + 5, generation)
  return record
}

/** Record key of a table's guard. `table` is in Latin-1. */
export function tableGuardKey(space: SpaceId, table: string): Uint8Array {
  const record = head(space, KIND.table, HEAD_BYTES + table.length)
  record.set(fromLatin1(table), HEAD_BYTES)
  return record
}

/** Record key of a revision's timestamp or user. */
export function noteKey(space: SpaceId, kind: 'time' | 'user', main: number): Uint8Array {
  const record = head(space, KIND[kind], HEAD_BYTES + 8)
  writeU53(record, HEAD_BYTES, main)
  return record
}

/** Extracts the revision from the engine key of a revision's timestamp or user record. */
export function noteMain(record: Uint8Array): number {
  return readU53(record, HEAD_BYTES)
}

function writeLease(record: Uint8Array, id: bigint): void {
  const bits = BigInt.asUintN(64, id)
  writeU32(record, HEAD_BYTES, Number(bits >> 32n))
  writeU32(record, HEAD_BYTES + 4, Number(bits & 0xffff_ffffn))
}

function head(space: SpaceId, kind: number, size: number): Uint8Array {
  const record = new Uint8Array(size)
  record[0] = ROOT
  record[1] = space >>> 8
  record[2] = space & 255
  record[3] = kind
  return record
}

/** Writes the key's first `length` bytes, which take `escaped` bytes once escaped. Returns the end offset. */
function writeEscaped(record: Uint8Array, key: Uint8Array, length: number, escaped: number): number {
  if (escaped === length) {
    record.set(length === key.length ? key : key.subarray(0, length), HEAD_BYTES)
    return HEAD_BYTES + length
  }
  let at = HEAD_BYTES
  for (let i = 0; i < length; i++) {
    const byte = key[i] as number
    record[at++] = byte
    if (byte === 0) record[at++] = ESCAPE
  }
  return at
}

function writeInverted(record: Uint8Array, at: number, main: number, sub: number): void {
  writeU32(record, at, ~Math.floor(main / TWO_32))
  writeU32(record, at + 4, ~(main >>> 0))
  writeU32(record, at + 8, ~sub)
}
