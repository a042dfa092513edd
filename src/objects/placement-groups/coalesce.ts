/** Coalesces a byte stream into fixed-size buffers. */
import { EMPTY } from '../../platform/base/index.ts'

export interface Coalescer {
  /** Bytes held back because they do not fill a buffer yet. */
  readonly waitingBytes: number
  push(bytes: Uint8Array): void
  /** Emits the last, partly filled buffer. */
  end(): void
  clear(): void
}

export function createCoalescer(sizeBytes: number, take: (piece: Uint8Array) => void): Coalescer {
  let piece = EMPTY
  let filledBytes = 0
  const clear = (): void => {
    piece = EMPTY
    filledBytes = 0
  }
  const end = (): void => {
    const filled = piece.subarray(0, filledBytes)
    clear()
    if (filled.length > 0) take(filled)
  }
  return {
    get waitingBytes() {
      return filledBytes
    },
    push(bytes) {
      for (let at = 0; at < bytes.length;) {
        if (filledBytes === 0) piece = new Uint8Array(sizeBytes)
        const some = bytes.subarray(at, at + sizeBytes - filledBytes)
        piece.set(some, filledBytes)
        filledBytes += some.length
        at += some.length
        if (filledBytes === sizeBytes) end()
      }
    },
    end,
    clear,
  }
}
