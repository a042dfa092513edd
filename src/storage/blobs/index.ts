/**
 * Blob storage on one server's disk.
 * Start with `types.ts`, then `layout.ts` for the on-disk format.
 *
 * Guarantees: (1) a blob is durable once `finish` calls back; (2) a read returns the bytes that were written, or fails;
 * (3) a blob of any length takes about a megabyte of memory; (4) blob I/O always leaves a file system thread for
 * the WAL.
 * Never: knows which blobs must exist, or which servers hold their other replicas.
 * Source: Ghemawat et al., "The Google File System" (SOSP 2003), sections 2.5 and 5.2.
 */
export { isDataLoss } from './blob-reader.ts'
export { copyBlob } from './copy-blob.ts'
export {
  BLOCK_CHECKSUM_BYTES,
  verifyBlocks,
  directoryOf,
  PLACEMENT_GROUPS,
  SIZES,
  addBlockChecksums,
} from './layout.ts'
export { createChunkStore } from './store.ts'
export type { Semaphore } from './semaphore.ts'
export { createSemaphore } from './semaphore.ts'
export type {
  ChunkName,
  ChunkStore,
  BlobEvents,
  BlobWrite,
  BlobName,
  BlobReader,
  Blobs,
  BlobUpload,
  BlobWriter,
  WrittenBlob,
} from './types.ts'
