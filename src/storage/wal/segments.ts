/**
 * Manages WAL segment files: the list, open read handles, and deletion. Segments are deleted oldest first, each durably
 * before the next, so a crash leaves no gaps. A deleted file stays open until its last reader finishes.
 */
import { ok, type Result } from '../../platform/base/index.ts'
import type { DiskFile, World } from '../../platform/world/index.ts'
import { segmentName } from './format.ts'
import type { Segment } from './group-log.ts'

/** Maximum number of open read handles, evicted in LRU order. */
const MAX_OPEN = 8

type Use = (file: Result<DiskFile>, release: () => void) => void
type Reader = { file: DiskFile | undefined; users: number; isDeleted: boolean; waiting: Use[] }

export class Segments {
  private readonly world: World
  private readonly directory: string
  /** The WAL's segments, oldest first. New batches are written to the last one. */
  readonly list: Segment[]
  /** Open read handles by segment number, least recently used first. */
  private readonly readers = new Map<number, Reader>()
  private isRemoving = false
  private whenIdle: (() => void) | undefined
  private inUse = 0

  constructor(world: World, directory: string, list: Segment[]) {
    this.world = world
    this.directory = directory
    this.list = list
  }

  get last(): Segment | undefined {
    return this.list.at(-1)
  }

  path(number: number): string {
    return `${this.directory}/${segmentName(number)}`
  }

  get sizeBytes(): number {
    let sum = 0
    for (const segment of this.list) sum += segment.fileBytes
    return sum
  }

  get liveBytes(): number {
    let sum = 0
    for (const segment of this.list) sum += segment.liveBytes
    return sum
  }

  /** Opens a segment for reading. The caller must call `release` once, when it has finished. */
  use(segment: Segment, use: Use): void {
    const { number } = segment
    this.inUse++
    const reader = this.readers.get(number) ?? { file: undefined, users: 0, isDeleted: false, waiting: [] }
    const isNew = !this.readers.has(number)
    this.readers.delete(number)
    this.readers.set(number, reader)
    reader.users++
    if (reader.file !== undefined) return use(ok(reader.file), () => this.release(number, reader))
    reader.waiting.push(use)
    if (!isNew) return
    this.world.disk.open(this.path(number), { create: false }, (opened) => {
      if (opened.ok) reader.file = opened.value
      else this.readers.delete(number)
      const { waiting } = reader
      reader.waiting = []
      for (const waits of waiting) waits(opened, () => this.release(number, reader))
    })
  }

  private release(number: number, reader: Reader): void {
    reader.users--
    this.inUse--
    if (reader.users === 0 && reader.isDeleted) this.closeReader(number, reader)
    for (const [other, idle] of this.readers) {
      if (this.readers.size <= MAX_OPEN) break
      if (idle.users === 0) this.closeReader(other, idle)
    }
    this.notifyIdle()
  }

  private closeReader(number: number, reader: Reader): void {
    if (this.readers.get(number) === reader) this.readers.delete(number)
    reader.file?.close(() => {})
    reader.file = undefined
  }

  /**
   * Removes the oldest segment if no group needs it, and then calls `done`. The last segment always stays.
   */
  trim(done: (result: Result<void>) => void): void {
    const oldest = this.list[0]
    if (this.isRemoving || oldest === undefined || this.list.length < 2 || oldest.liveBytes > 0) return
    this.isRemoving = true
    const stop = (failed: Result<never>): void => {
      this.isRemoving = false
      done(failed)
      this.notifyIdle()
    }
    this.world.disk.remove(this.path(oldest.number), (removed) => {
      if (!removed.ok && removed.error.code !== 'not-found') return stop(removed)
      this.world.disk.syncDirectory(this.directory, (synced) => {
        if (!synced.ok) return stop(synced)
        this.isRemoving = false
        this.list.shift()
        const reader = this.readers.get(oldest.number)
        if (reader !== undefined) {
          reader.isDeleted = true
          if (reader.users === 0) this.closeReader(oldest.number, reader)
        }
        done(ok())
        this.notifyIdle()
      })
    })
  }

  /** Closes all segment read handles once no read or deletion is in progress. */
  close(done: () => void): void {
    this.whenIdle = done
    this.notifyIdle()
  }

  private notifyIdle(): void {
    const { whenIdle } = this
    if (whenIdle === undefined || this.inUse > 0 || this.isRemoving) return
    this.whenIdle = undefined
    for (const [number, reader] of this.readers) this.closeReader(number, reader)
    whenIdle()
  }
}
