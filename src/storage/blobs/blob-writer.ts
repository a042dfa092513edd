/** Writes a blob chunk by chunk, buffering only a few blocks. */
import type { Done, Failure, Result } from '../../platform/base/index.ts'
import { openChunkFile, type ChunkFile } from './chunk-file.ts'
import { directoryOf, BLOCKS_PER_WRITE, type ChunkContext } from './layout.ts'
import type { BlobEvents, BlobName, BlobWriter } from './types.ts'

/** Backpressure starts when this many writes of `BLOCKS_PER_WRITE` blocks are buffered. */
const MAX_BUFFERED_WRITES = 2

type WriterEvents = BlobEvents & {
  /**
   * The blob write was aborted, leaving `chunks` chunk files to remove. No further I/O follows, so they can then be
   * rewritten.
   */
  readonly onEnd: (chunks: number) => void
  /** Reports each change of `waitingBytes`. */
  readonly onBuffered: (addedBytes: number) => void
}

/**
 * Writes a blob's chunk files, starting at number `first`. Waits for `begin`, which takes the result of creating the
 * placement group's directory. `fail` aborts an unfinished blob.
 */
export function createBlobWriter(
  context: ChunkContext,
  blob: BlobName,
  { onRoom: onDrain, onFailure, onEnd, onBuffered }: WriterEvents,
  first: number = 0,
): BlobWriter & { readonly begin: Done<void>; readonly fail: (why: Failure) => void } {
  const { disk, sizes, semaphore } = context
  const sliceBytes = BLOCKS_PER_WRITE * sizes.blockBytes
  const queue = new ByteQueue(onBuffered)
  let file: ChunkFile | undefined
  let [chunks, writtenBytes] = [first, 0]
  /** Only one disk operation runs at a time. */
  let isBusy = true
  let isFinished = false
  let isFull = false
  let finished: (() => void) | undefined

  const end = (): void => {
    isFinished = true
    queue.clear()
    file?.drop()
    file = undefined
    // Defer the cleanup while a disk operation is in flight: it may still rename a chunk file into place.
    if (!isBusy) onEnd(chunks)
  }
  const fail = (why: Failure): void => {
    if (isFinished) return
    end()
    onFailure(why)
  }
  /**
   * Wraps a disk operation's callback: continues writing, unless the operation failed or the blob was aborted
   * meanwhile.
   */
  const then =
    <T>(proceed: (value: T) => void) =>
    (result: Result<T>): void => {
      isBusy = false
      if (isFinished) return onEnd(chunks)
      if (!result.ok) return fail(result.error)
      proceed(result.value)
      return step()
    }

  const open = (): void =>
    openChunkFile(context, { blob, number: chunks }, (opened) => {
      if (isFinished && opened.ok) opened.value.drop()
      then<ChunkFile>((value) => {
        file = value
        writtenBytes = 0
      })(opened)
    })

  const complete = (isComplete: ChunkFile): void => {
    file = undefined
    chunks++
    isComplete.complete(then(() => {}))
  }

  const syncDirectory = (done: () => void): void =>
    semaphore<void>(
      (release) => disk.syncDirectory(directoryOf(context, blob.group), release),
      then(() => {
        isFinished = true
        done()
      }),
    )

  const step = (): void => {
    if (isBusy || isFinished) return
    if (isFull && queue.sizeBytes < sliceBytes * MAX_BUFFERED_WRITES) {
      isFull = false
      onDrain()
      // The `onDrain` callback may have aborted the blob or written more to it.
      if (isBusy || isFinished) return
    }
    const isLast = finished !== undefined
    const remainingBytes = sizes.chunkBytes - writtenBytes
    if (file !== undefined && (remainingBytes === 0 || (isLast && queue.sizeBytes === 0))) {
      isBusy = true
      return complete(file)
    }
    if (isLast && queue.sizeBytes === 0) {
      isBusy = true
      return syncDirectory(finished as () => void)
    }
    const nextBytes = Math.min(sliceBytes, remainingBytes)
    if (queue.sizeBytes === 0 || (queue.sizeBytes < nextBytes && !isLast)) return undefined
    isBusy = true
    if (file === undefined) return open()
    const pieces = queue.take(nextBytes)
    for (const piece of pieces) writtenBytes += piece.length
    return file.append(
      pieces,
      then(() => {}),
    )
  }

  return {
    begin: then(() => {}),
    fail,
    get waitingBytes() {
      return queue.sizeBytes
    },
    write(bytes) {
      if (isFinished) return true
      queue.push(bytes)
      step()
      // Keep signalling backpressure until `onDrain`: a paused caller may still receive bytes from the network.
      if (queue.sizeBytes >= sliceBytes * MAX_BUFFERED_WRITES) isFull = true
      return !isFull
    },
    finish(done) {
      finished = done
      step()
    },
    drop() {
      if (!isFinished) end()
    },
  }
}

/** A FIFO of bytes that does not copy the arrays it is given. */
class ByteQueue {
  #pieces: Uint8Array[] = []
  readonly #onChange: (addedBytes: number) => void
  sizeBytes = 0

  constructor(onChange: (addedBytes: number) => void) {
    this.#onChange = onChange
  }

  #grow(addedBytes: number): void {
    this.sizeBytes += addedBytes
    this.#onChange(addedBytes)
  }

  push(bytes: Uint8Array): void {
    if (bytes.length === 0) return
    this.#pieces.push(bytes)
    this.#grow(bytes.length)
  }

  /** Removes and returns the first `count` buffered bytes, or all if there are fewer. */
  take(count: number): readonly Uint8Array[] {
    const taken: Uint8Array[] = []
    let left = Math.min(count, this.sizeBytes)
    this.#grow(-left)
    let used = 0
    while (left > 0) {
      const piece = this.#pieces[used] as Uint8Array
      taken.push(piece.subarray(0, left))
      if (piece.length > left) this.#pieces[used] = piece.subarray(left)
      else used++
      left = Math.max(0, left - piece.length)
    }
    this.#pieces.splice(0, used)
    return taken
  }

  clear(): void {
    this.#pieces = []
    this.#grow(-this.sizeBytes)
  }
}
