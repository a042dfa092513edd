/**
 * The backup file format: a point-in-time snapshot of one Raft group's state. Numbers are big-endian.
 *
 * ```
 * header   "SKEINBAK", version u32 (1 or 2), cluster u64, member u64, group u32, space u16, index u64, term u64,
 *          revision u64, compacted revision i64 (-1: never), CRC-32 of all this u32; in version 2 the feature
 *          level u32 and its CRC-32 u32
 * blocks   payload length u32 (1 to MAX_BLOCK_BYTES), CRC-32 of the payload u32, payload: pairs in ascending key
 *          order, each key length u16, value length u32, key, value
 * trailer  0 u32, pairs u64, payload bytes u64, zero padding to a multiple of 512, SHA-256 of everything before it
 * ```
 *
 * Corruption is located to its block; truncation and missing blocks are detected too. The size is a multiple of 512
 * plus a SHA-256, because `etcdctl snapshot save` rejects any other file. A backup that needs feature level 0 is
 * written as version 1, which releases without feature levels can restore.
 */
import type { Failure, Result } from '../../platform/base/index.ts'
import {
  compareBytes,
  concatBytes,
  EMPTY,
  equalBytes,
  err,
  failure,
  MAX_SUPPORTED_LEVEL,
  unsupportedLevel,
  ok,
  utf8,
  writeU32,
} from '../../platform/base/index.ts'
import { isBolt } from './bolt-layout.ts'
import { beginSha256, type HashFunctions } from './sha256.ts'

export type BackupHeader = {
  readonly clusterId: bigint
  readonly memberId: bigint
  readonly group: number
  readonly space: number
  /** The Raft log index of the snapshot, and the term of that entry. */
  readonly index: number
  readonly term: number
  readonly revision: number
  readonly compactedRevision: number
  /** The lowest feature level (platform/base/feature-levels.ts) that can restore everything in the backup. */
  readonly level: number
}

/** gRPC metadata key that selects Skein's or etcd's snapshot format. Clients of the first releases omit it. */
export const FORMAT_METADATA = 'skein-backup'
export type BackupFormat = 'skein' | 'etcd'

export type BackupPair = { readonly key: Uint8Array; readonly value: Uint8Array }

export type BackupTrailer = { readonly pairs: number; readonly sizeBytes: number; readonly sha256: Uint8Array }

const MAGIC = utf8('SKEINBAK')
const VERSION = 1
const VERSION_WITH_LEVEL = 2
const HEADER_BYTES = 70
const LEVEL_BYTES = 8
const BLOCK_HEAD_BYTES = 8
const PAIR_HEAD_BYTES = 6
const TRAILER_HEAD_BYTES = 20
const DIGEST_BYTES = 32
const PAGE_BYTES = 512
/** Maximum size of a block in a backup file. It leaves room for the largest record: a 1.5 MiB value and its key. */
const MAX_BLOCK_BYTES = 16 * 1024 * 1024

const ETCD_SNAPSHOT_FAILURE: Failure = {
  ...failure('backup-damaged', 'this is a snapshot or a database of etcd, and no backup of Skein'),
  hint: 'The command takes it: skein restore FILE --up-data DIR',
}

export interface BackupEncoder {
  header(header: BackupHeader): Uint8Array
  /** Encodes a block of at least one key-value pair. All keys must be greater than those of earlier blocks. */
  block(pairs: readonly BackupPair[]): Uint8Array
  end(): Uint8Array
}

export function createBackupEncoder(sums: HashFunctions): BackupEncoder {
  const { checksum } = sums
  const digest = beginSha256(sums)
  let pairCount = 0
  let sizeBytes = 0
  let offset = 0
  const digested = (bytes: Uint8Array): Uint8Array => {
    digest.update(bytes)
    offset += bytes.length
    return bytes
  }
  return {
    header(header) {
      const { level } = header
      const bytes = new Uint8Array(HEADER_BYTES + (level > 0 ? LEVEL_BYTES : 0))
      const view = viewOf(bytes)
      bytes.set(MAGIC)
      view.setUint32(8, level > 0 ? VERSION_WITH_LEVEL : VERSION)
      view.setBigUint64(12, header.clusterId)
      view.setBigUint64(20, header.memberId)
      view.setUint32(28, header.group)
      view.setUint16(32, header.space)
      view.setBigUint64(34, BigInt(header.index))
      view.setBigUint64(42, BigInt(header.term))
      view.setBigUint64(50, BigInt(header.revision))
      view.setBigInt64(58, BigInt(header.compactedRevision))
      view.setUint32(66, checksum(bytes.subarray(0, 66)))
      if (level > 0) {
        view.setUint32(70, level)
        view.setUint32(74, checksum(bytes.subarray(70, 74)))
      }
      return digested(bytes)
    },
    block(pairs) {
      let payloadBytes = 0
      for (const { key, value } of pairs) payloadBytes += PAIR_HEAD_BYTES + key.length + value.length
      const bytes = new Uint8Array(BLOCK_HEAD_BYTES + payloadBytes)
      let at = BLOCK_HEAD_BYTES
      for (const { key, value } of pairs) {
        bytes[at] = key.length >>> 8
        bytes[at + 1] = key.length
        writeU32(bytes, at + 2, value.length)
        bytes.set(key, at + PAIR_HEAD_BYTES)
        bytes.set(value, at + PAIR_HEAD_BYTES + key.length)
        at += PAIR_HEAD_BYTES + key.length + value.length
      }
      writeU32(bytes, 0, payloadBytes)
      writeU32(bytes, 4, checksum(bytes.subarray(BLOCK_HEAD_BYTES)))
      pairCount += pairs.length
      sizeBytes += payloadBytes
      return digested(bytes)
    },
    end() {
      const headBytes = trailerHeadBytes(offset)
      const bytes = new Uint8Array(headBytes + DIGEST_BYTES)
      viewOf(bytes).setBigUint64(4, BigInt(pairCount))
      viewOf(bytes).setBigUint64(12, BigInt(sizeBytes))
      digest.update(bytes.subarray(0, headBytes))
      bytes.set(digest.digest(), headBytes)
      return bytes
    },
  }
}

export type BackupHandlers = {
  readonly onHeader?: (header: BackupHeader) => void
  /** Receives the backup's key-value pairs in key order, as views of the decoder's input. */
  readonly onPairs?: (pairs: readonly BackupPair[]) => void
}

export interface BackupDecoder {
  /** Feeds the next chunk of the backup file, split at any byte. Fails with backup-damaged or data-newer. */
  push(bytes: Uint8Array): Failure | undefined
  /** Call after the last chunk. Fails like `push`, and with backup-damaged if the file is truncated. */
  finish(): Result<BackupTrailer>
}

export function createBackupDecoder(sums: HashFunctions, handlers: BackupHandlers): BackupDecoder {
  const { checksum } = sums
  const digest = beginSha256(sums)
  /** Buffered input that is not parsed yet. */
  let rest: Uint8Array = EMPTY
  /** The offset in the backup file of the first unparsed byte. */
  let offset = 0
  let section: 'header' | 'blocks' | 'over' = 'header'
  let pairCount = 0
  let sizeBytes = 0
  let lastKey: Uint8Array = EMPTY
  let ended: BackupTrailer | undefined
  let problem: Failure | undefined

  const damaged = (why: string): false => {
    problem = failure('backup-damaged', `the backup is damaged at byte ${offset}: ${why}`, { offset })
    return false
  }
  const consume = (length: number): true => {
    digest.update(rest.subarray(0, length))
    rest = rest.subarray(length)
    offset += length
    return true
  }

  const header = (): boolean => {
    const known = Math.min(rest.length, MAGIC.length)
    if (!equalBytes(rest.subarray(0, known), MAGIC.subarray(0, known))) {
      if (!isBolt(rest)) return damaged('it does not begin as a backup of Skein')
      problem = ETCD_SNAPSHOT_FAILURE
      return false
    }
    if (rest.length < HEADER_BYTES) return false
    const view = viewOf(rest)
    const version = view.getUint32(8)
    if (view.getUint32(66) !== checksum(rest.subarray(0, 66))) return damaged("its header's checksum is wrong")
    if (version > VERSION_WITH_LEVEL) {
      problem = failure(
        'data-newer',
        `the backup has format ${version}; this version knows up to ${VERSION_WITH_LEVEL}`,
      )
      return false
    }
    const headerBytes = HEADER_BYTES + (version === VERSION_WITH_LEVEL ? LEVEL_BYTES : 0)
    if (rest.length < headerBytes) return false
    const hasLevel = headerBytes > HEADER_BYTES
    if (hasLevel && view.getUint32(74) !== checksum(rest.subarray(70, 74)))
      return damaged("the checksum of its cluster's level is wrong")
    const level = hasLevel ? view.getUint32(70) : 0
    if (level > MAX_SUPPORTED_LEVEL) {
      problem = unsupportedLevel(level, 'the backup cannot be restored by this version')
      return false
    }
    const found: BackupHeader = {
      clusterId: view.getBigUint64(12),
      memberId: view.getBigUint64(20),
      group: view.getUint32(28),
      space: view.getUint16(32),
      index: Number(view.getBigUint64(34)),
      term: Number(view.getBigUint64(42)),
      revision: Number(view.getBigUint64(50)),
      compactedRevision: Number(view.getBigInt64(58)),
      level,
    }
    if (![found.index, found.term, found.revision, found.compactedRevision].every(Number.isSafeInteger))
      return damaged('a number in its header is out of range')
    section = 'blocks'
    handlers.onHeader?.(found)
    return consume(headerBytes)
  }

  const block = (): boolean => {
    if (rest.length < BLOCK_HEAD_BYTES) return false
    const length = viewOf(rest).getUint32(0)
    if (length === 0) return end()
    if (length > MAX_BLOCK_BYTES) return damaged(`a block claims ${length} bytes, the limit is ${MAX_BLOCK_BYTES}`)
    if (rest.length < BLOCK_HEAD_BYTES + length) return false
    const payload = rest.subarray(BLOCK_HEAD_BYTES, BLOCK_HEAD_BYTES + length)
    if (viewOf(rest).getUint32(4) !== checksum(payload)) return damaged("a block's checksum is wrong")
    const pairs = pairsOf(payload)
    if (pairs === undefined) return damaged('a block does not consist of key-value pairs')
    for (const { key } of pairs) {
      if (compareBytes(key, lastKey) <= 0) return damaged('its keys are not in order')
      lastKey = key
    }
    pairCount += pairs.length
    sizeBytes += length
    handlers.onPairs?.(pairs)
    return consume(BLOCK_HEAD_BYTES + length)
  }

  const end = (): boolean => {
    const headBytes = trailerHeadBytes(offset)
    if (rest.length < headBytes + DIGEST_BYTES) return false
    const view = viewOf(rest)
    if (view.getBigUint64(4) !== BigInt(pairCount) || view.getBigUint64(12) !== BigInt(sizeBytes))
      return damaged(`its trailer counts ${view.getBigUint64(4)} records, but it has ${pairCount}`)
    digest.update(rest.subarray(0, headBytes))
    const sum = digest.digest()
    if (!equalBytes(rest.subarray(headBytes, headBytes + DIGEST_BYTES), sum)) return damaged('its SHA-256 is wrong')
    rest = rest.subarray(headBytes + DIGEST_BYTES)
    offset += headBytes + DIGEST_BYTES
    section = 'over'
    ended = { pairs: pairCount, sizeBytes: offset, sha256: sum }
    return rest.length === 0 || damaged('data follows its trailer')
  }

  const step = (): boolean => {
    switch (section) {
      case 'header':
        return header()
      case 'blocks':
        return block()
      case 'over':
        return rest.length > 0 && damaged('data follows its trailer')
      default:
        return section satisfies never
    }
  }

  return {
    push(bytes) {
      if (problem !== undefined) return problem
      rest = rest.length === 0 ? bytes : concatBytes([rest, bytes])
      // Parsing stops when the next section of the backup is incomplete or corrupt.
      while (rest.length > 0 && step());
      return problem
    },
    finish() {
      if (problem !== undefined) return err(problem)
      if (ended !== undefined) return ok(ended)
      offset += rest.length
      damaged('it is truncated here')
      return err(problem as unknown as Failure)
    },
  }
}

/** The length of the backup's trailer without its SHA-256. */
function trailerHeadBytes(offset: number): number {
  return TRAILER_HEAD_BYTES + ((PAGE_BYTES - ((offset + TRAILER_HEAD_BYTES) % PAGE_BYTES)) % PAGE_BYTES)
}

function pairsOf(payload: Uint8Array): BackupPair[] | undefined {
  const view = viewOf(payload)
  const pairs: BackupPair[] = []
  for (let at = 0; at < payload.length;) {
    if (at + PAIR_HEAD_BYTES > payload.length) return undefined
    const keyFrom = at + PAIR_HEAD_BYTES
    const valueFrom = keyFrom + view.getUint16(at)
    const end = valueFrom + view.getUint32(at + 2)
    if (end > payload.length || valueFrom === keyFrom) return undefined
    pairs.push({ key: payload.subarray(keyFrom, valueFrom), value: payload.subarray(valueFrom, end) })
    at = end
  }
  return pairs
}

function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}

/** The level in the header of a backup that has users, which 0.1.0 cannot restore. */
export const USERS_LEVEL = 3
