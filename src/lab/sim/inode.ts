/**
 * The content of one simulated file: what reads return, and what a crash may bring back. At a crash, each sector that
 * was written since the last datasync keeps any one of its versions since then, and the file any one of its sizes. So
 * writes can be torn, lost and reordered.
 */
import { equalBytes } from '../../platform/base/index.ts'
import { SECTOR_BYTES } from '../../platform/world/index.ts'

/** The random source that decides a file's crash outcome or corruption. */
export interface CrashDraw {
  /** Returns a whole number in [0, below). */
  next(below: number): number
}

/**
 * How many unsynced file sizes are remembered as possible sizes after a crash. The first and the latest are always
 * kept.
 */
const MAX_SIZES = 16

/**
 * The undo record of a write to bytes `from` to `to` of a sector. `bytes` is undefined for zeros, so appends copy
 * nothing.
 */
type Replaced = { readonly from: number; readonly to: number; readonly bytes: Uint8Array | undefined }

export class SimInode {
  /** The file's sectors, by index. A missing sector is all zeros, as is everything beyond the file's size. */
  readonly #sectors: (Uint8Array | undefined)[] = []
  #size = 0
  /** Undo records of unsynced writes, by sector. A sector without any is durable. */
  readonly #versions = new Map<number, Replaced[]>()
  /** The file's size before each resize since the last fsync. The first one is durable. */
  #sizes: number[] = []
  /**
   * Sectors marked clean by a failed fsync. They stay readable, but are not persisted unless rewritten (Rebello et al.,
   * ATC 2020).
   */
  readonly #dropped = new Set<number>()
  /** True if a failed fsync dropped a change of the file's size, which later fsyncs then do not persist. */
  #isSizeDropped = false
  /**
   * The sectors of the file's last durable write. Their corruption is undetectable, because no later write refers to
   * them.
   */
  #latest: readonly number[] = []
  /** The sectors that faults corrupted, by index: what the process had written, and what the fault left. */
  readonly #damaged = new Map<number, { readonly written: Uint8Array; readonly left: Uint8Array }>()
  #isWhole: boolean

  /** `isWhole` is true for a file that is written once and is always read as a whole. */
  constructor(isWhole = false) {
    this.#isWhole = isWhole
  }

  /** Marks a file as complete when it is renamed into place, which makes any corruption of it detectable. */
  complete(): void {
    this.#isWhole = true
    this.#latest = []
  }

  /** Returns a fully synced copy of the file's current contents. */
  copy(): SimInode {
    const copy = new SimInode(this.#isWhole)
    copy.write(0, [this.read(0, this.#size)])
    copy.truncate(this.#size)
    copy.sync()
    return copy
  }

  get size(): number {
    return this.#size
  }

  read(offset: number, length: number): Uint8Array {
    const end = Math.min(offset + length, this.#size)
    const content = new Uint8Array(Math.max(0, end - offset))
    for (let at = offset; at < end;) {
      const within = at % SECTOR_BYTES
      const count = Math.min(SECTOR_BYTES - within, end - at)
      const sector = this.#sectors[(at - within) / SECTOR_BYTES]
      if (sector !== undefined) content.set(sector.subarray(within, within + count), at - offset)
      at += count
    }
    return content
  }

  write(offset: number, parts: readonly Uint8Array[]): void {
    const total = parts.reduce((sum, part) => sum + part.length, 0)
    if (total === 0) return
    this.#remember(offset, offset + total)
    let at = offset
    for (const part of parts) {
      this.#put(part, at)
      at += part.length
    }
    this.#resize(Math.max(this.#size, at))
  }

  truncate(size: number): void {
    if (size < this.#size) {
      this.#remember(size, this.#size)
      this.#clearFrom(size)
    }
    this.#resize(size)
  }

  sync(): void {
    if (!this.#isWhole && this.#versions.size > 0) this.#latest = [...this.#versions.keys()]
    if (this.#dropped.size === 0) this.#versions.clear()
    else for (const sector of this.#versions.keys()) if (!this.#dropped.has(sector)) this.#versions.delete(sector)
    if (!this.#isSizeDropped) this.#sizes = []
  }

  /** Simulates a failed fsync: unsynced data stays readable, but can become durable only if it is written again. */
  failSync(): void {
    for (const sector of this.#versions.keys()) this.#dropped.add(sector)
    this.#isSizeDropped = this.#sizes.length > 0
  }

  /** True if the file has no unsynced changes, so a power loss cannot alter it. */
  get isSynced(): boolean {
    return this.#versions.size === 0 && this.#sizes.length === 0
  }

  /**
   * Whether corruption of this byte is detectable: it is durable and precedes a later synced write, or the file is
   * always read whole. A log's corrupt tail is not.
   */
  isNoticeable(offset: number): boolean {
    const sector = Math.floor(offset / SECTOR_BYTES)
    return offset < this.#size && !this.#latest.includes(sector) && !this.#versions.has(sector)
  }

  /** True if a fault has corrupted the file, and the corrupt sector has not been overwritten since. */
  get isDamaged(): boolean {
    for (const [sector, { left }] of this.#damaged) if (equalBytes(this.#sector(sector), left)) return true
    return false
  }

  /** Reads the whole file as its process wrote it, without the corruption that faults have added since. */
  readAsWritten(): Uint8Array {
    const content = this.read(0, this.#size)
    for (const sector of this.#damaged.keys())
      if (sector * SECTOR_BYTES < this.#size) content.set(this.#sectorAsWritten(sector), sector * SECTOR_BYTES)
    return content
  }

  /** Flips one bit of the file where a server can detect the corruption. Returns false if there is no such bit. */
  flip(draw: CrashDraw): boolean {
    const sector = this.#pick(draw)
    if (sector === undefined) return false
    const content = this.#sector(sector)
    let at = draw.next(content.length)
    // Skip zero bytes: they may be padding, which no checksum covers.
    while (content[at] === 0) at = (at + 1) % content.length
    content[at] = (content[at] as number) ^ (1 << draw.next(8))
    this.#damage(sector, content)
    return true
  }

  /** Simulates a misdirected write: zeroes one sector of the file, and overwrites another sector with its content. */
  misdirect(draw: CrashDraw): boolean {
    const from = this.#pick(draw)
    const to = from === undefined ? undefined : this.#pick(draw, from)
    if (from === undefined || to === undefined) return false
    const content = this.#sector(from)
    this.#damage(to, content.slice(0, this.#sector(to).length))
    this.#damage(from, new Uint8Array(content.length))
    return true
  }

  /** Simulates a power loss: each unsynced write is lost or becomes durable. */
  crash(draw: CrashDraw): void {
    // Keep all unsynced writes in a quarter of crashes, and none in another quarter: these cases expose the most bugs,
    // and per-sector choices would rarely produce them.
    const mode = draw.next(4)
    const sizes = [...this.#sizes, this.#size]
    const size = mode === 0 ? this.#size : mode === 1 ? (sizes[0] ?? this.#size) : (sizes[draw.next(sizes.length)] ?? 0)
    if (mode !== 0) {
      for (const [sector, versions] of this.#versions) {
        const kept = mode === 1 ? 0 : draw.next(versions.length + 1)
        for (const replaced of versions.slice(kept).reverse()) this.#restore(sector, replaced)
      }
    }
    this.#clearFrom(size)
    this.#size = size
    // The write in flight at the crash may or may not have survived, so both it and its predecessor count as the file's
    // last durable write.
    if (!this.#isWhole) this.#latest = [...new Set([...this.#latest, ...this.#versions.keys()])]
    this.#versions.clear()
    this.#sizes = []
    this.#dropped.clear()
    this.#isSizeDropped = false
  }

  #sector(sector: number): Uint8Array {
    return this.read(sector * SECTOR_BYTES, SECTOR_BYTES)
  }

  #sectorAsWritten(sector: number): Uint8Array {
    const current = this.#sector(sector)
    const damage = this.#damaged.get(sector)
    return damage !== undefined && equalBytes(current, damage.left) ? damage.written : current
  }

  #damage(sector: number, content: Uint8Array): void {
    const written = this.#sectorAsWritten(sector)
    this.#put(content, sector * SECTOR_BYTES)
    this.#damaged.set(sector, { written, left: content })
  }

  /** Picks a random non-empty sector, other than `except`, whose corruption a server can detect. */
  #pick(draw: CrashDraw, except?: number): number | undefined {
    const count = Math.ceil(this.#size / SECTOR_BYTES)
    if (count === 0) return undefined
    const first = draw.next(count)
    for (let i = 0; i < count; i++) {
      const sector = (first + i) % count
      if (sector === except || !this.isNoticeable(sector * SECTOR_BYTES)) continue
      if (this.#sector(sector).some((byte) => byte !== 0)) return sector
    }
    return undefined
  }

  /** Records undo data before the bytes in [from, to) change. */
  #remember(from: number, to: number): void {
    this.#isSizeDropped = false
    for (let sector = Math.floor(from / SECTOR_BYTES); sector * SECTOR_BYTES < to; sector++) {
      this.#dropped.delete(sector)
      const start = sector * SECTOR_BYTES
      const replaced = this.#take(sector, Math.max(0, from - start), Math.min(to - start, SECTOR_BYTES))
      const versions = this.#versions.get(sector)
      if (versions === undefined) this.#versions.set(sector, [replaced])
      else versions.push(replaced)
    }
  }

  /**
   * Builds the undo record for bytes [from, to) of a sector. For a whole sector it takes the sector's buffer instead of
   * copying it.
   */
  #take(sector: number, from: number, to: number): Replaced {
    const content = this.#sectors[sector]
    if (content === undefined || isZeros(content, from, to)) return { from, to, bytes: undefined }
    if (to - from < SECTOR_BYTES) return { from, to, bytes: content.slice(from, to) }
    this.#sectors[sector] = undefined
    return { from, to, bytes: content }
  }

  #restore(sector: number, { from, to, bytes }: Replaced): void {
    if (bytes === undefined) this.#sectors[sector]?.fill(0, from, to)
    else this.#put(bytes, sector * SECTOR_BYTES + from)
  }

  #resize(size: number): void {
    if (size === this.#size) return
    this.#sizes.push(this.#size)
    if (this.#sizes.length > MAX_SIZES) this.#sizes.splice(1, 1)
    this.#size = size
  }

  #put(content: Uint8Array, offset: number): void {
    for (let from = 0; from < content.length;) {
      const within = (offset + from) % SECTOR_BYTES
      const sector = (offset + from - within) / SECTOR_BYTES
      const count = Math.min(SECTOR_BYTES - within, content.length - from)
      const piece = count === content.length ? content : content.subarray(from, from + count)
      // The WAL preallocates with zeros, which should take no memory.
      if (count === SECTOR_BYTES && isZeros(piece, 0, count)) this.#sectors[sector] = undefined
      else (this.#sectors[sector] ??= new Uint8Array(SECTOR_BYTES)).set(piece, within)
      from += count
    }
  }

  #clearFrom(size: number): void {
    const within = size % SECTOR_BYTES
    const first = (size - within) / SECTOR_BYTES
    if (within > 0) this.#sectors[first]?.fill(0, within)
    this.#sectors.length = Math.min(this.#sectors.length, within > 0 ? first + 1 : first)
  }
}

function isZeros(bytes: Uint8Array, from: number, to: number): boolean {
  for (let i = from; i < to; i++) if (bytes[i] !== 0) return false
  return true
}
