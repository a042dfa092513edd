/** Uploads what is too large for a record or a manifest, and encodes the key-value pairs of an image. */
import { readU32, writeU32 } from '../../platform/base/index.ts'
import { ARCHIVE_INVENTORY, type ArchivedChunk } from '../../protocol/wire/index.ts'
import type { ServerArchive } from './server-archive.ts'

export const PIECE_BYTES: number = 4 * 1024 * 1024
const PARALLEL_UPLOADS = 3
const CHUNKS_PER_PIECE = 20_000
const PAIR_HEADER_BYTES = 8

/** A sequence of pieces, a few of which are in flight. */
export class PieceUpload {
  sizeBytes: number = 0
  readonly #archive: ServerArchive
  readonly #nextName: () => string
  readonly #names: string[] = []
  readonly #running: Promise<unknown>[] = []

  constructor(archive: ServerArchive, nextName: () => string) {
    this.#archive = archive
    this.#nextName = nextName
  }

  /** The caller may reuse `content` at once. */
  async add(content: Uint8Array): Promise<void> {
    const name = this.#nextName()
    const sent = this.#archive.files.put(this.#archive.pathOf('pieces', name), content)
    // `finish` or a later call throws it.
    sent.catch(() => undefined)
    this.#names.push(name)
    this.sizeBytes += content.length
    if (this.#running.push(sent) >= PARALLEL_UPLOADS) await this.#running.shift()
  }

  async finish(): Promise<readonly string[]> {
    await Promise.all(this.#running)
    return this.#names
  }
}

export async function sendInventory(upload: PieceUpload, chunks: readonly ArchivedChunk[]): Promise<readonly string[]> {
  for (let at = 0; at < chunks.length; at += CHUNKS_PER_PIECE)
    await upload.add(ARCHIVE_INVENTORY.encode(chunks.slice(at, at + CHUNKS_PER_PIECE)))
  return upload.finish()
}

/** A piece of pairs. Each has the lengths of its key and value (u32), and then both. */
export class PairBuffer {
  sizeBytes: number = 0
  #bytes = new Uint8Array(64 * 1024)

  add(key: Uint8Array, value: Uint8Array): void {
    const at = this.sizeBytes
    this.sizeBytes += PAIR_HEADER_BYTES + key.length + value.length
    if (this.sizeBytes > this.#bytes.length) {
      const larger = new Uint8Array(2 * this.sizeBytes)
      larger.set(this.#bytes.subarray(0, at))
      this.#bytes = larger
    }
    writeU32(this.#bytes, at, key.length)
    writeU32(this.#bytes, at + 4, value.length)
    this.#bytes.set(key, at + PAIR_HEADER_BYTES)
    this.#bytes.set(value, at + PAIR_HEADER_BYTES + key.length)
  }

  /** The result is valid until the next `add`. */
  take(): Uint8Array {
    const piece = this.#bytes.subarray(0, this.sizeBytes)
    this.sizeBytes = 0
    return piece
  }
}

/** Calls `take` with views of `piece`. Returns false if that is malformed. */
export function readPairs(piece: Uint8Array, take: (key: Uint8Array, value: Uint8Array) => void): boolean {
  for (let at = 0; at < piece.length;) {
    const keyAt = at + PAIR_HEADER_BYTES
    if (keyAt > piece.length) return false
    const valueAt = keyAt + readU32(piece, at)
    at = valueAt + readU32(piece, at + 4)
    if (at > piece.length || valueAt === keyAt) return false
    take(piece.subarray(keyAt, valueAt), piece.subarray(valueAt, at))
  }
  return true
}
