/** The stored formats of continuous backup, and its one call. `ops/archive/index.ts` explains how they fit together. */
import type { GroupId } from '../../platform/base/index.ts'
import { message, repeatedField, STRING, type MessageCodec } from '../etcd/index.ts'
import { bytes, count, flag, format, group, list, optional, record, text, u32, u64, word } from './codec.ts'
import type { Codec, Format } from './codec.ts'

/** The request is empty. */
export const ARCHIVED_PATH = '/skein.v1.Server/Archived'

/** `others` has the client addresses of the other members, each of which archives its own replicas. */
export const ARCHIVED_RESPONSE: MessageCodec<{ readonly others: readonly string[] }> = message('ArchivedResponse', {
  others: repeatedField(1, STRING),
})

/** The body of a `skip` command: the revision that the space continues from. */
export const SKIP_COMMAND: Format<{ readonly revision: number }> = format('a skip', 1, record({ revision: count }))

/** The last archived entry of a local replica. */
export type ArchivedLog = { readonly group: GroupId; readonly replica: bigint; readonly index: number }

/** A chunk file by its path below `files/`, and the record number in the name under which it is archived. */
export type ArchivedChunk = { readonly path: string; readonly label: number }

/** A restorable moment: the applied indexes of one turn, as the difference from the previous cut. */
export type ArchivedCut = {
  readonly atMs: number
  /** The logs that have grown or are new. */
  readonly logs: readonly ArchivedLog[]
  readonly removedGroups: readonly GroupId[]
  /** Pieces that list all chunks at this cut. A process does not know which changes its predecessor has missed. */
  readonly inventory: readonly string[] | undefined
  readonly addedChunks: readonly ArchivedChunk[]
  readonly removedChunks: readonly string[]
}

/** The archive after a record. Every record has it in full, so that the last one suffices to continue. */
export type ArchiveState = {
  /** The process that writes the archive. */
  readonly owner: string
  /** Whether the owner has stopped, with all its writes archived. */
  readonly isClosed: boolean
  /** Whether the server was its cluster's only member. */
  readonly isAlone: boolean
  /** The time of the last cut. */
  readonly atMs: number
  readonly logs: readonly ArchivedLog[]
  /** The highest revision of any space, in any history of this archive. */
  readonly revision: number
  /** The last record that does not continue the logs before it. A restore needs an image of that record or a later one. */
  readonly lastBreak: number
  /** The last record with holes, or 0. */
  readonly lastHoles: number
  /** What replaying all records so far would cost, in bytes. */
  readonly replayBytes: number
}

/** Moments that cannot be restored: from `fromMs` until before `toMs`. */
export type ArchiveHole = { readonly fromMs: number; readonly toMs: number }

/** A small file of the data directory, such as the identity. */
export type ArchivedFile = { readonly name: string; readonly content: Uint8Array }

export type ArchiveRecord = {
  /**
   * The owner writes `data`, and `leaving` while it yields to a `request`. A `claim` makes its writer the owner. A
   * `filler` occupies a number that a late request may overwrite.
   */
  readonly type: 'data' | 'leaving' | 'request' | 'claim' | 'filler'
  readonly writer: string
  /** The checksum of the previous record. */
  readonly previous: number
  readonly state: ArchiveState
  readonly holes: readonly ArchiveHole[]
  readonly cuts: readonly ArchivedCut[]
  /** All of them, if any has changed. */
  readonly files: readonly ArchivedFile[] | undefined
  /** Pieces with the entries that precede those in `entries`. */
  readonly spilled: readonly string[]
  /** The log entries up to the last cut, as WAL records. */
  readonly entries: Uint8Array
}

/** An image of the engine, at the last cut of the record with its number. */
export type ArchiveManifest = {
  /** The checksum of that record, and its state. */
  readonly record: number
  readonly state: ArchiveState
  readonly files: readonly ArchivedFile[]
  readonly inventory: readonly string[]
  /** Pieces of key-value pairs, and their total size. */
  readonly pieces: readonly string[]
  readonly sizeBytes: number
}

const name = text(1_024)
const LOG: Codec<ArchivedLog> = record({ group, replica: u64, index: count })
const CHUNK: Codec<ArchivedChunk> = record({ path: name, label: count })
const FILE: Codec<ArchivedFile> = record({ name, content: bytes })

const CUT: Codec<ArchivedCut> = record<ArchivedCut>({
  atMs: count,
  logs: list(LOG),
  removedGroups: list(group),
  inventory: optional(list(name)),
  addedChunks: list(CHUNK),
  removedChunks: list(name),
})

const STATE: Codec<ArchiveState> = record({
  owner: name,
  isClosed: flag,
  isAlone: flag,
  atMs: count,
  logs: list(LOG),
  revision: count,
  lastBreak: count,
  lastHoles: count,
  replayBytes: count,
})

export const ARCHIVE_RECORD: Format<ArchiveRecord> = format(
  'a record of an archive',
  1,
  record<ArchiveRecord>({
    type: word('type of record', ['data', 'leaving', 'request', 'claim', 'filler']),
    writer: name,
    previous: u32,
    state: STATE,
    holes: list(record({ fromMs: count, toMs: count })),
    cuts: list(CUT),
    files: optional(list(FILE)),
    spilled: list(name),
    entries: bytes,
  }),
)

export const ARCHIVE_MANIFEST: Format<ArchiveManifest> = format(
  'the manifest of an image',
  1,
  record({ record: u32, state: STATE, files: list(FILE), inventory: list(name), pieces: list(name), sizeBytes: count }),
)

export const ARCHIVE_INVENTORY: Format<readonly ArchivedChunk[]> = format('a list of chunks', 1, list(CHUNK))
