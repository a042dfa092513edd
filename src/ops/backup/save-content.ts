/** Uploads the chunks of object content that a backup target does not have yet. */
import { EMPTY, concatBytes, failure, SkeinError } from '../../platform/base/index.ts'
import { isDataLoss, SIZES } from '../../storage/blobs/index.ts'
import type { StoredBlob } from '../../objects/metadata/index.ts'
import { blobBatches } from './blob-batches.ts'
import { chunksOf, encodeChunk, encodePackBlocks, getPackBlocks, transferWeight, type SavedChunk } from './chunks.ts'
import { forEach, type BackupContext } from './context.ts'
import { takeInventory, type Inventory } from './inventory.ts'
import type { Listing } from './listing.ts'
import type { Pin } from './pin.ts'
import type { SavedBlob } from './saved-objects.ts'

/** In small chunks. */
const MAX_CONCURRENT_CHUNKS = 16

type UploadTotals = { chunks: number; sentChunks: number; sentBytes: number; lostChunks: number }
type Upload = {
  readonly context: BackupContext
  readonly pin: Pin
  readonly inventory: Inventory
  readonly sent: UploadTotals
}
type MissingChunk = { readonly blob: SavedBlob; readonly chunk: SavedChunk }

export async function saveContent(
  context: BackupContext,
  pin: Pin,
  listings: readonly Listing[],
  sent: UploadTotals,
): Promise<void> {
  for await (const { prefix, blobs } of blobBatches(context, listings, (count) => void (sent.chunks += count))) {
    const inventory = await takeInventory(context, prefix)
    const save = async (one: MissingChunk): Promise<void> => saveChunk({ context, pin, inventory, sent }, one)
    await forEach(missingFrom(inventory, blobs), MAX_CONCURRENT_CHUNKS, save, ({ chunk }) =>
      transferWeight(chunk.sizeBytes),
    )
  }
}

function* missingFrom(inventory: Inventory, blobs: readonly SavedBlob[]): Generator<MissingChunk> {
  const queued = new Set<string>()
  for (const blob of blobs)
    for (const chunk of chunksOf(blob)) {
      if (inventory.has(chunk.name, chunk.sizeBytes) || queued.has(chunk.name)) continue
      queued.add(chunk.name)
      yield { blob, chunk }
    }
}

async function saveChunk(upload: Upload, { blob, chunk }: MissingChunk): Promise<void> {
  const { context, pin, inventory, sent } = upload
  await pin.check()
  const content = await readRange(pin, blob, chunk)
  if (content === undefined) {
    const isWhole = blob.isPack && (await salvagePack(upload, { blob, chunk }))
    // If the pin has expired, the blob may have been garbage-collected rather than lost.
    await pin.confirm()
    if (!isWhole) sent.lostChunks++
    return
  }
  await inventory.put(chunk.name, encodeChunk(context, chunk, content))
  sent.sentChunks++
  sent.sentBytes += chunk.sizeBytes
}

/**
 * Saves the blocks of a damaged pack that the cluster or the target still has, because each holds whole objects.
 * Resolves with whether they have all of them together.
 */
async function salvagePack({ context, pin, inventory, sent }: Upload, { blob, chunk }: MissingChunk): Promise<boolean> {
  const { blocks: saved, isUnreadable } = await getPackBlocks(context, blob)
  const blocks: Uint8Array[] = []
  let gainedBytes = 0
  for (const [number, block] of saved.entries()) {
    const from = number * SIZES.blockBytes
    const to = Math.min(blob.sizeBytes, from + SIZES.blockBytes)
    const isSaved = block.length === to - from
    const content = isSaved ? block : concatBytes((await readRange(pin, blob, { from, to })) ?? [EMPTY])
    if (!isSaved) gainedBytes += content.length
    blocks.push(content)
  }
  const isWhole = blocks.every(({ length }) => length > 0)
  // A file that cannot be read now may have the only copy of a block.
  if (!isWhole && (gainedBytes === 0 || isUnreadable)) return false
  await pin.check()
  const encoded = encodePackBlocks(context, chunk, blocks)
  await (isWhole ? inventory.put(chunk.name, encoded) : inventory.putDamaged(chunk.name, encoded))
  sent.sentChunks++
  sent.sentBytes += chunk.sizeBytes
  return isWhole
}

/** Reads object content from the cluster. Undefined if no server has all of it, so that the backup can continue. */
async function readRange(
  pin: Pin,
  { group, id }: StoredBlob,
  { from, to }: Pick<SavedChunk, 'from' | 'to'>,
): Promise<Uint8Array[] | undefined> {
  const content: Uint8Array[] = []
  try {
    for (let offset = from; offset < to;) {
      const bytes = await pin.calls.readBlob({ group, id, from: offset, to })
      if (bytes.length === 0) throw new SkeinError(failure('data-corrupt', `the blob ${id} is truncated`))
      content.push(bytes)
      offset += bytes.length
    }
    return content
  } catch (error) {
    if (error instanceof SkeinError && isDataLoss(error)) return undefined
    throw error
  }
}
