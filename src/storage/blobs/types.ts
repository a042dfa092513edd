/**
 * The blob storage interfaces. A blob is the data of one upload request. It is streamed, never held in memory whole.
 */
import type { Done, Failure, MemberId } from '../../platform/base/index.ts'

/**
 * Identifies a blob within one of the `PLACEMENT_GROUPS`. The blobs of a placement group are replicated to the same
 * servers.
 */
export type BlobName = {
  /** The placement group, from 0 to `PLACEMENT_GROUPS` - 1. */
  readonly group: number
  /** 32 random hex digits, unique among all blobs. */
  readonly id: string
}

export type BlobEvents = {
  /** Backpressure has ended: `write` accepts data again. */
  readonly onRoom: () => void
  /** The blob could not be stored. Its data is removed, and no further callback follows. */
  readonly onFailure: (why: Failure) => void
}

export type BlobWrite = BlobEvents & {
  /** The blob's size, if it replaces larger ones. It may then use a part of the disk's reserve. */
  readonly rewriteBytes?: number | undefined
}

export interface BlobWriter {
  /** Bytes of the blob that were accepted but are not yet written to disk. */
  readonly waitingBytes: number
  /**
   * Appends `bytes` to the blob; they must not be modified afterwards. Returns false for backpressure: wait for
   * `onRoom`.
   */
  write(bytes: Uint8Array): boolean
  /** Completes the blob. Calls `done` once it is durable, or else `onFailure`. */
  finish(done: () => void): void
  /** Aborts writing the blob and removes its data. A no-op after completion or failure. */
  drop(): void
}

export interface BlobReader {
  /** Reads the blob's next checksum-verified bytes; empty means EOF. One call at a time, and none after a failure. */
  next(done: Done<Uint8Array>): void
  /** Closes the blob reader. A pending `next` never calls back. */
  close(): void
}

/** Identifies one chunk file of a blob. */
export type ChunkName = { readonly blob: BlobName; readonly number: number }

/**
 * A blob stored on the servers in `copies`. It counts as sufficiently replicated while its placement group is still at
 * revision `groupRevision`.
 */
export type WrittenBlob = BlobName & {
  readonly sizeBytes: number
  readonly groupRevision: number
  readonly copies: readonly MemberId[]
}

/** A blob being uploaded to its replicas. */
export type BlobUpload = Omit<BlobWriter, 'finish'> & {
  /** Completes the upload. Calls `done` once the blob is sufficiently replicated, or else `onFailure`. */
  readonly finish: (done: (blob: WrittenBlob) => void) => void
}

/** Cluster-wide blob storage, which hides the servers that hold the replicas. */
export interface Blobs {
  /**
   * Starts an upload. A finished blob must be committed by a transaction (`commitBlobOps`) or abandoned with `abandon`.
   */
  begin(write: BlobWrite): BlobUpload
  /**
   * Call after the transaction to commit the blob failed, possibly because its placement group changed. Yields the same
   * blob if it is still sufficiently replicated, or else a new copy. Yields undefined, and abandons the blob, if the
   * group is unchanged or no copy can be made.
   */
  ensureReplicated(blob: WrittenBlob, done: (blob: WrittenBlob | undefined) => void): void
  /** Abandons an uploaded blob. A no-op if a transaction has committed it. */
  abandon(blob: BlobName): void
  /** Reads the byte range `[from, to)` of a blob, from any server that has it. A serializable read needs no quorum. */
  read(blob: BlobName, from: number, to: number, options?: { readonly serializable: boolean }): BlobReader
}

/** The blobs on one server's disk. */
export interface ChunkStore {
  begin(blob: BlobName, write: BlobWrite): BlobWriter
  /** Reads the byte range `[from, to)` of a blob from the local disk. */
  read(blob: BlobName, from: number, to: number): BlobReader
  /**
   * A blob's state without disk I/O: `here` if completed since startup, `coming` if being written, otherwise undefined.
   */
  stateOf(blob: BlobName): 'here' | 'coming' | undefined
  /** Rewrites one missing or corrupt chunk from that chunk's bytes. Fails while the blob is being written. */
  restore(chunk: ChunkName, events: BlobEvents): BlobWriter
  /** Removes a blob's first `chunks` chunk files. Missing files are not an error. */
  remove(blob: BlobName, chunks: number, done: Done<void>): void
  /** Whether the disk has free space for more chunks. */
  hasRoom(): boolean
  /** Lists the complete chunks of a placement group, and removes temporary files left by a crash. */
  list(group: number, done: Done<readonly ChunkName[]>): void
  /** Whether a chunk's file has the size for this much content. It reads none of it. */
  hasSize(chunk: ChunkName, contentBytes: number, done: Done<boolean>): void
  /** Makes the chunks that `list` has returned durable. Their writer may not have reached its directory fsync. */
  sync(group: number, done: Done<void>): void
  /** Maximum size of a blob's chunk. */
  readonly chunkBytes: number
}
