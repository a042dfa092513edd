/** Reads a blob from its chunk files, verifying each block's checksum before returning any of it. */
import { EMPTY, ok, type Done, type Failure, type Result } from '../../platform/base/index.ts'
import type { DiskFile } from '../../platform/world/index.ts'
import { BLOCK_CHECKSUM_BYTES, verifyBlocks, damaged, pathOf, BLOCKS_PER_READ, type ChunkContext } from './layout.ts'
import type { ChunkName, BlobName, BlobReader } from './types.ts'

/** Error codes that mean the data is lost on that replica. `disk-failed` is an unreadable sector. */
const DATA_LOSS_CODES: ReadonlySet<string> = new Set(['not-found', 'data-corrupt', 'disk-failed'])

/** Whether a read error proves that the replica lacks the blob's data. After other errors it may still have it. */
export const isDataLoss = ({ code }: Failure): boolean => DATA_LOSS_CODES.has(code)

export function readBlob(context: ChunkContext, blob: BlobName, from: number, to: number): BlobReader {
  const { disk, sizes, semaphore } = context
  let at = from
  let open: { readonly name: ChunkName; readonly file: DiskFile } | undefined
  let isClosed = false
  let isBusy = false

  const release = (): void => {
    open?.file.close(() => {})
    open = undefined
  }
  /** Completes a read: closes the chunk file if no longer needed, and calls back unless the reader was closed. */
  const end = (done: Done<Uint8Array>, result: Result<Uint8Array>): void => {
    isBusy = false
    if (isClosed || !result.ok || at === to) release()
    if (!isClosed) done(result)
  }

  const readBlocks = (chunk: NonNullable<typeof open>, done: Done<Uint8Array>, maxBlocks = BLOCKS_PER_READ): void => {
    const { name, file } = chunk
    const within = at - name.number * sizes.chunkBytes
    const first = Math.floor(within / sizes.blockBytes)
    const lengthBytes = Math.min(to - at, sizes.chunkBytes - within)
    const blocks = Math.min(maxBlocks, Math.ceil((within + lengthBytes) / sizes.blockBytes) - first)
    const step = BLOCK_CHECKSUM_BYTES + sizes.blockBytes
    semaphore<Uint8Array>(
      (release) => file.read(first * step, blocks * step, release),
      (read) => {
        const content = read.ok ? verifyBlocks(context, name, first, read.value) : read
        // Fail only at the corrupt block, since another replica may be corrupt in a block before it.
        if (read.ok && !content.ok && blocks > 1) return readBlocks(chunk, done, 1)
        if (!content.ok) return end(done, content)
        const skip = within - first * sizes.blockBytes
        const count = Math.min(lengthBytes, blocks * sizes.blockBytes - skip)
        const bytes = content.value.subarray(skip, skip + count)
        if (bytes.length < count) return end(done, damaged(name, 'the file is truncated'))
        at += count
        return end(done, ok(bytes))
      },
    )
  }

  return {
    next(done) {
      isBusy = true
      // Even at the end of the blob, call back asynchronously.
      if (at >= to)
        return semaphore<Uint8Array>(
          (release) => context.endOfTurn(() => release(ok(EMPTY))),
          (empty) => end(done, empty),
        )
      const name = { blob, number: Math.floor(at / sizes.chunkBytes) }
      if (open?.name.number === name.number) return readBlocks(open, done)
      release()
      return semaphore<DiskFile>(
        (release) => disk.open(pathOf(context, name), { create: false }, release),
        (opened) => {
          if (!opened.ok) return end(done, opened)
          open = { name, file: opened.value }
          return isClosed ? end(done, ok(EMPTY)) : readBlocks(open, done)
        },
      )
    },
    close() {
      isClosed = true
      // If a read is in flight, it closes the chunk file when it completes.
      if (!isBusy) release()
    },
  }
}
