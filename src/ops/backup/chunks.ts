/**
 * Stores object content (blobs) in a backup, in the servers' chunk format with a checksum per block. Blobs are
 * immutable, so each chunk is uploaded once, unless `skein backup verify` finds it damaged.
 */
import { EMPTY, failure, readU32, SkeinError, concatBytes, writeU32 } from '../../platform/base/index.ts'
import type { ChunkName } from '../../storage/blobs/index.ts'
import { verifyBlocks, BLOCK_CHECKSUM_BYTES, directoryOf, SIZES, addBlockChecksums } from '../../storage/blobs/index.ts'
import type { PackPointer, StoredBlob } from '../../objects/metadata/index.ts'
import { isDamage, type BackupContext } from './context.ts'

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

/** The prefix of the chunks of one placement group. */
export const groupPrefix = (group: number): `chunks/${string}` =>
  `${directoryOf({ directory: CHUNKS }, group)}/` as `chunks/${string}`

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

/** The content of each block of a pack. A damaged one is empty. */
export type PackBlocks = readonly Uint8Array[]

const STORED_BLOCK_BYTES = BLOCK_CHECKSUM_BYTES + SIZES.blockBytes

/** Reads a pack. Each block is verified on its own, so that a damaged one costs only the objects in it. */
export async function getPackBlocks(
  context: BackupContext,
  pack: StoredBlob,
): Promise<{ readonly blocks: PackBlocks; readonly damage: SkeinError; readonly isUnreadable: boolean }> {
  const { name, chunk } = chunksOf(pack)[0] as SavedChunk
  const broken = (reason: string): SkeinError => new SkeinError(failure('backup-damaged', `${name} ${reason}`))
  const stored = await context.target.get(name).catch((error: unknown) => {
    if (isDamage(error)) return error
    throw error
  })
  const bytes = stored instanceof Uint8Array ? stored : EMPTY
  const blocks = Array.from({ length: Math.ceil(pack.sizeBytes / SIZES.blockBytes) }, (_, number) => {
    const block = bytes.subarray(number * STORED_BLOCK_BYTES, (number + 1) * STORED_BLOCK_BYTES)
    const content = verifyBlocks(checksumOptions(context), chunk, number, block)
    return content.ok ? content.value : EMPTY
  })
  const damage = stored instanceof Uint8Array ? broken('is damaged') : (stored ?? broken('is missing'))
  return { blocks, damage, isUnreadable: damage === stored }
}

/** Encodes a pack with zeros and a wrong checksum in place of each damaged block. */
export function encodePackBlocks(context: BackupContext, saved: SavedChunk, blocks: PackBlocks): Uint8Array {
  const content = new Uint8Array(saved.to)
  for (const [number, block] of blocks.entries()) content.set(block, number * SIZES.blockBytes)
  const encoded = encodeChunk(context, saved, [content])
  for (const [number, { length }] of blocks.entries()) {
    const checksumAt = number * STORED_BLOCK_BYTES
    if (length === 0) writeU32(encoded, checksumAt, ~readU32(encoded, checksumAt) >>> 0)
  }
  return encoded
}

/** The numbers of the blocks that hold an object. */
export function blocksOf({ offset, length }: PackPointer): readonly number[] {
  const first = Math.floor(offset / SIZES.blockBytes)
  return Array.from({ length: Math.ceil((offset + length) / SIZES.blockBytes) - first }, (_, at) => first + at)
}

/** Returns an object's content from a pack, or the error if it is damaged. */
export type SavedPack = (pointer: PackPointer) => Uint8Array | SkeinError

export async function getPack(context: BackupContext, pack: StoredBlob): Promise<SavedPack> {
  const { blocks, damage } = await getPackBlocks(context, pack)
  const { blockBytes } = SIZES
  return ({ offset, length }) => {
    const parts: Uint8Array[] = []
    for (let at = offset; at < offset + length;) {
      const within = at % blockBytes
      const part = blocks[Math.floor(at / blockBytes)]?.subarray(within, within + offset + length - at) ?? EMPTY
      if (part.length === 0) return damage
      parts.push(part)
      at += part.length
    }
    return concatBytes(parts)
  }
}
