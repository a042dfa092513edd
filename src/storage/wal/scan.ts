/**
 * Reads one segment batch by batch, with a limited amount of it in memory. After the last valid batch, it searches the
 * rest of the file for batch headers, because these say how far the log was synced. Damage below that position is not a
 * torn tail.
 */
import type { Result } from '../../platform/base/index.ts'
import { SECTOR_BYTES, type DiskFile, type World } from '../../platform/world/index.ts'
import type { BatchHeader, SegmentHeader } from './format.ts'
import { BATCH_HEADER_BYTES, batchBytes, decodeBatchHeader, decodeSegmentHeader } from './format.ts'

const WINDOW_BYTES = 1024 * 1024

export type ScanEnd = {
  readonly offset: number
  readonly fileBytes: number
  /** The highest batch number that any header after the valid batches records as synced, or -1. */
  readonly witnessed: number
  /** Batch number in the header that follows the last valid batch, if that header is intact. */
  readonly numberThere: number | undefined
  /** Whether only zeros follow the segment's last valid batch. */
  readonly isClean: boolean
}

export type ScanHandlers = {
  /** Called with the segment's header, or undefined if it is not valid. Returns whether to read the batches. */
  header(header: SegmentHeader | undefined): boolean
  /** Called with each valid batch. Returns whether to continue. */
  batch(header: BatchHeader, payload: Uint8Array, offset: number): boolean
  /** Called at the end of the valid batches: the next one is damaged, missing, or has another number than expected. */
  end(end: ScanEnd): void
  failed(result: Result<never>): void
}

/**
 * Reads the segment at `path`. `expected` returns the number that the next batch must have, or undefined if any will
 * do. After a handler has returned false, no other is called.
 */
export function scanSegment(
  world: World,
  path: string,
  number: number,
  expected: () => number | undefined,
  handlers: ScanHandlers,
): void {
  world.disk.open(path, { create: false }, (opened) => {
    if (!opened.ok) return handlers.failed(opened)
    const file = opened.value
    file.size((sized) => {
      if (!sized.ok) return close(file, () => handlers.failed(sized))
      new Scan(world, file, sized.value, { number, expected, handlers }).start()
    })
  })
}

function close(file: DiskFile, then: () => void): void {
  file.close(() => then())
}

class Scan {
  private readonly world: World
  private readonly file: DiskFile
  private readonly fileBytes: number
  private readonly number: number
  private readonly expected: () => number | undefined
  private readonly handlers: ScanHandlers
  private salt: Uint8Array | undefined
  private window: Uint8Array = new Uint8Array(0)
  private windowAt = 0
  private offset = SECTOR_BYTES

  constructor(
    world: World,
    file: DiskFile,
    fileBytes: number,
    { number, expected, handlers }: { number: number; expected: () => number | undefined; handlers: ScanHandlers },
  ) {
    this.world = world
    this.file = file
    this.fileBytes = fileBytes
    this.number = number
    this.expected = expected
    this.handlers = handlers
  }

  start(): void {
    this.load(0, SECTOR_BYTES, () => {
      const header = decodeSegmentHeader(this.window, this.number, this.world.checksum)
      this.salt = header?.salt
      if (!this.handlers.header(header)) return close(this.file, () => {})
      if (header === undefined) this.witness(0)
      else this.walk()
    })
  }

  /** Fills the read buffer with the segment file from offset `from` on: at least `length` bytes, or up to EOF. */
  private load(from: number, length: number, then: () => void): void {
    const has = from >= this.windowAt && from + length <= this.windowAt + this.window.length
    if (has) return then()
    this.file.read(from, Math.max(length, WINDOW_BYTES), (read) => {
      if (!read.ok) return close(this.file, () => this.handlers.failed(read))
      this.window = read.value
      this.windowAt = from
      then()
    })
  }

  /**
   * Returns the batch at the scan offset if it is valid, the bytes that must be buffered to decide that, or undefined
   * if it is invalid.
   */
  private look(): { header: BatchHeader; payload: Uint8Array } | { needs: number } | undefined {
    const { offset } = this
    if (offset + BATCH_HEADER_BYTES > this.fileBytes) return undefined
    if (offset + BATCH_HEADER_BYTES > this.windowAt + this.window.length) return { needs: BATCH_HEADER_BYTES }
    const header = decodeBatchHeader(this.window, offset - this.windowAt, this.salt, this.world.checksum)
    if (header === undefined) return undefined
    const expected = this.expected()
    if (expected !== undefined && header.number !== expected) return undefined
    const start = offset + BATCH_HEADER_BYTES
    if (start + header.payloadBytes > this.fileBytes) return undefined
    if (start + header.payloadBytes > this.windowAt + this.window.length)
      return { needs: BATCH_HEADER_BYTES + header.payloadBytes }
    const payload = this.window.subarray(start - this.windowAt, start - this.windowAt + header.payloadBytes)
    return this.world.checksum(payload) === header.payloadCrc ? { header, payload } : undefined
  }

  /** Passes each valid batch in the read buffer to the handler, refilling the buffer as needed. */
  private walk(): void {
    for (;;) {
      const found = this.look()
      if (found === undefined) return this.witness(this.offset)
      if ('needs' in found) return this.load(this.offset, found.needs, () => this.walk())
      if (!this.handlers.batch(found.header, found.payload, this.offset)) return close(this.file, () => {})
      this.offset += batchBytes(found.payload.length)
    }
  }

  private witness(from: number, at = from, witnessed = -1, numberThere?: number, isClean = true): void {
    if (at >= this.fileBytes) {
      const { fileBytes } = this
      return close(this.file, () => this.handlers.end({ offset: from, fileBytes, witnessed, numberThere, isClean }))
    }
    this.file.read(at, WINDOW_BYTES, (read) => {
      if (!read.ok) return close(this.file, () => this.handlers.failed(read))
      const bytes = read.value
      let highest = witnessed
      let there = numberThere
      for (let sector = 0; sector < bytes.length; sector += SECTOR_BYTES) {
        const header = decodeBatchHeader(bytes, sector, this.salt, this.world.checksum)
        if (header === undefined) continue
        highest = Math.max(highest, header.synced)
        if (at + sector === from) there = header.number
      }
      const clean = isClean && isZero(bytes)
      this.witness(from, at + WINDOW_BYTES, highest, there, clean)
    })
  }
}

function isZero(bytes: Uint8Array): boolean {
  for (const byte of bytes) if (byte !== 0) return false
  return true
}
