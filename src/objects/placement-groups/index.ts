/**
 * Blob placement and replication, by placement group. Start with `blobs.ts` (reads and writes) and `reconciler.ts`
 * (reconciles the local disk with the metadata).
 *
 * Guarantees: (1) a blob is acknowledged only once it is durable on two servers, or on one if there is only one; (2) a
 * read fails over to another replica if one is corrupt or lost; (3) a referenced blob is never deleted, and
 * unreferenced ones are garbage-collected; (4) all of this is automatic and resumes after a crash at any point. Never:
 * knows object keys or permissions. Source: Ghemawat et al., "The Google File System" (SOSP 2003), sections 4.3 to 5.2.
 */
export type { BlobStorage } from './blob-storage.ts'
export type { BlobMetrics } from './metrics.ts'
export { createBlobStorage } from './blob-storage.ts'
export { decodePlacementGroup } from './records.ts'
export { BLOBS_NAME, type BlobReplicaSets } from './replica-sets.ts'
export { openScrubFile } from './scrub-progress.ts'
