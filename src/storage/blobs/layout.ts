/**
 * On-disk layout of blobs. A blob is split into chunk files of up to 8 MiB, and a chunk into 64 KiB blocks. Each block
 * is preceded by a CRC-32 seeded with the blob id and the chunk and block numbers, which also detects misplaced blocks.
 *
 *     DIRECTORY/3f/ID-0       first chunk of a blob in placement group 63
 *     DIRECTORY/3f/ID-0.new   a chunk being written, or left by a crash
 */
import { err, failure, readU32, utf8, writeU32, type Result } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { Semaphore } from './semaphore.ts'
import type { ChunkName } from './types.ts'

export const PLACEMENT_GROUPS = 256

export type Sizes = { readonly chunkBytes: number; readonly blockBytes: number }
export const SIZES: Sizes = { chunkBytes: 8_388_608, blockBytes: 65_536 }

/** Size of the checksum before each block. */
export const BLOCK_CHECKSUM_BYTES = 4
/** Checksummed blocks per disk write, and per disk read. */
export const BLOCKS_PER_WRITE = 4
export const BLOCKS_PER_READ = 16
/** Suffix of incomplete chunk files. */
export const TEMP_SUFFIX = '.new'

export type ChunkContext = Pick<World, 'disk' | 'checksum' | 'endOfTurn'> & {
  readonly sizes: Sizes
  readonly directory: string
  readonly semaphore: Semaphore
  /** Whether the disk has free space for another chunk. */
  readonly hasRoom: () => boolean
}

export function directoryOf({ directory }: Pick<ChunkContext, 'directory'>, group: number): string {
  return `${directory}/${group.toString(16).padStart(2, '0')}`
}

export function pathOf(context: Pick<ChunkContext, 'directory'>, { blob, number }: ChunkName): string {
  return `${directoryOf(context, blob.group)}/${blob.id}-${number}`
}

/** Parses a chunk's file name. Returns undefined for other files. */
export function chunkOf(group: number, file: string): ChunkName | undefined {
  const [, id, number] = /^([0-9a-f]{32})-(\d{1,9})$/.exec(file) ?? []
  return id === undefined ? undefined : { blob: { group, id }, number: Number(number) }
}

type ChecksumContext = Pick<ChunkContext, 'checksum' | 'sizes'>

/** A block's CRC seed, derived from its blob id and position, so that a misplaced block fails its checksum. */
function seedOf({ checksum }: ChecksumContext, { blob, number }: ChunkName, block: number): number {
  return checksum(utf8(`${blob.id}-${number}-${block}`))
}

/** Prefixes each block of `pieces` with its checksum. `block` is the number of the first. */
export function addBlockChecksums(
  context: ChecksumContext,
  name: ChunkName,
  block: number,
  pieces: readonly Uint8Array[],
): Uint8Array[] {
  const { checksum, sizes } = context
  const blobs: Uint8Array[] = []
  let [next, left, sum] = [block, 0, 0]
  let check = new Uint8Array(BLOCK_CHECKSUM_BYTES)
  for (const piece of pieces) {
    for (let at = 0; at < piece.length;) {
      if (left === 0) {
        check = new Uint8Array(BLOCK_CHECKSUM_BYTES)
        blobs.push(check)
        sum = seedOf(context, name, next++)
        left = sizes.blockBytes
      }
      const some = piece.subarray(at, at + left)
      sum = checksum(some, sum)
      writeU32(check, 0, sum)
      blobs.push(some)
      at += some.length
      left -= some.length
    }
  }
  return blobs
}

/** Verifies and strips the block checksums. Works in place, because allocating costs more than moving the blocks. */
export function verifyBlocks(
  context: ChecksumContext,
  name: ChunkName,
  block: number,
  bytes: Uint8Array,
): Result<Uint8Array> {
  let end = BLOCK_CHECKSUM_BYTES
  const step = BLOCK_CHECKSUM_BYTES + context.sizes.blockBytes
  for (let at = 0; at < bytes.length; at += step) {
    const content = bytes.subarray(at + BLOCK_CHECKSUM_BYTES, at + step)
    const number = block + at / step
    if (content.length === 0 || readU32(bytes, at) !== context.checksum(content, seedOf(context, name, number)))
      return damaged(name, `block ${number} fails its checksum`)
    if (at > 0) bytes.set(content, end)
    end += content.length
  }
  return { ok: true, value: bytes.subarray(BLOCK_CHECKSUM_BYTES, end) }
}

export function damaged({ blob, number }: ChunkName, why: string): Result<never> {
  return err(failure('data-corrupt', `chunk ${number} of the blob ${blob.id} is damaged: ${why}`, { id: blob.id }))
}
