/**
 * Stores object content (blobs) in a backup, in the servers' chunk format with a checksum per block. Blobs are
 * immutable, so each chunk is uploaded once, unless `skein backup verify` finds it damaged.
 */
import { failure, SkeinError, concatBytes } from '../../platform/base/index.ts'
import type { ChunkName } from '../../storage/blobs/index.ts'
import { verifyBlocks, BLOCK_CHECKSUM_BYTES, directoryOf, SIZES, addBlockChecksums } from '../../storage/blobs/index.ts'
import type { StoredBlob } from '../../objects/metadata/index.ts'
import type { BackupContext } from './context.ts'

const CHUNKS = 'chunks'
export type SavedChunk = {
  readonly name: string
  readonly chunk: ChunkName
  /** The chunk's byte range within its blob. */
  readonly from: number
  readonly to: number
  /** The stored size, including checksums. */
  readonly sizeBytes: number
}

const SMALL_BYTES = 262_144
const LARGE_WEIGHT = 4

/** Small transfers wait for round trips and share commits, so more run at once than large ones, which hold memory. */
export const transferWeight = (sizeBytes: number): number => (sizeBytes <= SMALL_BYTES ? 1 : LARGE_WEIGHT)

export function chunksOf(blob: StoredBlob): readonly SavedChunk[] {
  const chunks: SavedChunk[] = []
  for (let number = 0; number * SIZES.chunkBytes < blob.sizeBytes; number++) {
    const from = number * SIZES.chunkBytes
    const to = Math.min(blob.sizeBytes, from + SIZES.chunkBytes)
    const checks = Math.ceil((to - from) / SIZES.blockBytes) * BLOCK_CHECKSUM_BYTES
    const name = `${directoryOf({ directory: CHUNKS }, blob.group)}/${blob.id}-${number}`
    chunks.push({ name, chunk: { blob, number }, from, to, sizeBytes: to - from + checks })
  }
  return chunks
}

const checksumOptions = ({
  world: { checksum },
}: Pick<BackupContext, 'world'>): Parameters<typeof verifyBlocks>[0] => ({
  checksum,
  sizes: SIZES,
})

export const encodeChunk = (
  context: BackupContext,
  { chunk }: SavedChunk,
  content: readonly Uint8Array[],
): Uint8Array => concatBytes(addBlockChecksums(checksumOptions(context), chunk, 0, content))

/** Rejects with `backup-damaged` if the chunk is missing, has the wrong size or fails its checksum. */
export async function getChunk(context: BackupContext, { name, chunk, sizeBytes }: SavedChunk): Promise<Uint8Array> {
  const bytes = await context.target.get(name)
  const broken = (reason: string): SkeinError => new SkeinError(failure('backup-damaged', `${name} ${reason}`))
  if (bytes === undefined) throw broken('is missing')
  if (bytes.length !== sizeBytes) throw broken(`has ${bytes.length} of ${sizeBytes} bytes`)
  const content = verifyBlocks(checksumOptions(context), chunk, 0, bytes.slice())
  if (!content.ok) throw broken('is damaged')
  return content.value
}
