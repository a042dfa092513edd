/**
 * Splits the blobs of a backup into batches whose inventory fits into memory. Millions of blobs are sorted by placement
 * group, which has a directory of its own in the target. Fewer are one batch, which needs neither a temporary file nor
 * hundreds of list requests.
 */
import { fromLatin1, latin1 } from '../../platform/base/index.ts'
import { chunksOf, groupPrefix } from './chunks.ts'
import { openMemorySorter, type BackupContext, type Sorter } from './context.ts'
import type { Listing } from './listing.ts'
import { blobsIn, type SavedBlob } from './saved-objects.ts'

const MAX_UNSORTED_BLOBS = 100_000

/** `blobs` may have duplicates. All their chunks lie under `prefix`. */
export type BlobBatch = { readonly prefix: `chunks/${string}`; readonly blobs: readonly SavedBlob[] }

/** Calls `onChunks` with the number of chunks of each blob in the first listing. */
export async function* blobBatches(
  context: BackupContext,
  listings: readonly Listing[],
  onChunks: (count: number) => void,
): AsyncGenerator<BlobBatch> {
  const { openSorter = openMemorySorter, maxUnsortedBlobs = MAX_UNSORTED_BLOBS } = context
  const unsorted: SavedBlob[] = []
  let sorter: Sorter | undefined
  try {
    for (const [index, listing] of listings.entries())
      for await (const blob of blobsIn(context, listing)) {
        if (index === 0) onChunks(chunksOf(blob).length)
        if (unsorted.push(blob) > maxUnsortedBlobs) sorter ??= openSorter()
        if (sorter === undefined) continue
        for (const one of unsorted.splice(0)) sorter.add(Uint8Array.of(one.group), fromLatin1(JSON.stringify(one)))
      }
    if (sorter === undefined) yield { prefix: 'chunks/', blobs: unsorted }
    else yield* byGroup(sorter)
  } finally {
    sorter?.close()
  }
}

function* byGroup(sorter: Sorter): Generator<BlobBatch> {
  let batch: { readonly prefix: BlobBatch['prefix']; readonly blobs: SavedBlob[] } | undefined
  for (const { value } of sorter.sorted()) {
    const blob = JSON.parse(latin1(value)) as SavedBlob
    const prefix = groupPrefix(blob.group)
    if (batch !== undefined && batch.prefix !== prefix) yield batch
    if (batch?.prefix !== prefix) batch = { prefix, blobs: [] }
    batch.blobs.push(blob)
  }
  if (batch !== undefined) yield batch
}
