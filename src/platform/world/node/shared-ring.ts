/** A byte stream from one thread to another: a lock-free ring buffer in shared memory, with one writer and one reader. */
import { Buffer } from 'node:buffer'
import { uninitializedBytes } from '../../base/index.ts'

/**
 * A power of two, so that positions may wrap around as 32-bit integers. With less room, a large value takes several
 * round trips between the threads, and is slower than over TCP.
 */
export const RING_BYTES: number = 1024 * 1024
/** The bytes written and read so far, and whether the writer waits for room. */
const [WRITTEN, READ, WANTS_ROOM] = [0, 1, 2] as const
const CELLS = 3
/** Below this, the native call costs more than it saves. */
const MIN_MEMCPY_BYTES = 1_024

/** V8 copies unaligned shared memory one byte at a time, which is ten times slower than the `memcpy` in `Buffer.fill`. */
function memcpy(target: Uint8Array, at: number, source: Uint8Array): void {
  Buffer.from(target.buffer, target.byteOffset + at, source.length).fill(source)
}

export const createRingMemory = (): SharedArrayBuffer =>
  new SharedArrayBuffer(RING_BYTES + CELLS * Int32Array.BYTES_PER_ELEMENT)

export class SharedRing {
  readonly #bytes: Uint8Array
  readonly #cells: Int32Array

  constructor(memory: SharedArrayBuffer) {
    this.#bytes = new Uint8Array(memory, 0, RING_BYTES)
    this.#cells = new Int32Array(memory, RING_BYTES, CELLS)
  }

  get sizeBytes(): number {
    return (Atomics.load(this.#cells, WRITTEN) - Atomics.load(this.#cells, READ)) | 0
  }

  /** Writes some of `bytes`, and returns how many. After 0, `takeWantsRoom` is true once a read has made room. */
  write(bytes: Uint8Array): number {
    // Set the flag before looking again, or a read in between would go unnoticed.
    if (this.sizeBytes === RING_BYTES) Atomics.store(this.#cells, WANTS_ROOM, 1)
    const at = Atomics.load(this.#cells, WRITTEN) & (RING_BYTES - 1)
    const count = Math.min(bytes.length, RING_BYTES - this.sizeBytes, RING_BYTES - at)
    const fitting = count === bytes.length ? bytes : bytes.subarray(0, count)
    if (count < MIN_MEMCPY_BYTES) this.#bytes.set(fitting, at)
    else memcpy(this.#bytes, at, fitting)
    Atomics.add(this.#cells, WRITTEN, count)
    return count
  }

  /** Returns a copy of up to `most` bytes. */
  read(most: number): Uint8Array {
    const at = Atomics.load(this.#cells, READ) & (RING_BYTES - 1)
    const count = Math.min(most, this.sizeBytes, RING_BYTES - at)
    const isSmall = count < MIN_MEMCPY_BYTES
    const bytes = isSmall ? this.#bytes.slice(at, at + count) : uninitializedBytes(count)
    if (!isSmall) memcpy(bytes, 0, this.#bytes.subarray(at, at + count))
    Atomics.add(this.#cells, READ, count)
    return bytes
  }

  /** For the reader, after a read: whether it must wake the writer. */
  takeWantsRoom(): boolean {
    return Atomics.exchange(this.#cells, WANTS_ROOM, 0) === 1
  }
}
