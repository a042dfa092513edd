/**
 * A file of fixed-size rows with the same layout in memory and on disk, so it needs no parsing, compaction or growth.
 *
 * Guarantees: (1) the file size is constant; (2) a row that is corrupt, torn, or from another server or version reads
 * as empty; (3) a process kill loses less than a minute of changes; (4) after an I/O error the server continues and
 * retries a minute later. It is never fsynced, as no client guarantee depends on it.
 */
import { utf8 } from '../../../platform/base/index.ts'
import type { DiskFile, World } from '../../../platform/world/index.ts'

/**
 * Interval for writing dirty rows to disk. Metric samples are up to 5 s old on arrival, so a crash loses less than a
 * minute.
 */
export const SAVE_MS = 50_000
/** Each row begins with its checksum. */
export const CHECKSUM_BYTES = 4
/** Row checksums verified per event loop turn while the file is loaded. */
const CHECKED_ROWS = 500

export interface RowsFile {
  /** All rows. The first `CHECKSUM_BYTES` of each are reserved for the checksum. An empty row is all zeros. */
  readonly bytes: Uint8Array
  /** Marks a row as modified, so that the next save writes it to disk. */
  changed(row: number): void
  /** Flushes dirty rows and calls back, even if that fails. */
  close(done: () => void): void
}

type RowsFileContext = {
  readonly world: Pick<World, 'clock' | 'disk' | 'checksum' | 'diagnostics' | 'endOfTurn'>
  readonly path: string
  readonly rowBytes: number
  readonly rows: number
  /**
   * A string that identifies the server and the file format. It seeds the checksums, so rows written under another one
   * read as empty.
   */
  readonly owner: string
}

/** Opens the file and calls `loaded` once its rows are in memory. No row may be modified before that. */
export function openRowsFile(context: RowsFileContext, loaded: () => void): RowsFile {
  const { world, path, rowBytes, rows, owner } = context
  const { clock, disk, diagnostics } = world
  const sizeBytes = rows * rowBytes
  const bytes = new Uint8Array(sizeBytes)
  const seals = new DataView(bytes.buffer)
  const seed = world.checksum(utf8(owner))
  const changed = new Set<number>()
  let file: DiskFile | undefined
  let isBusy = true
  let hasFailed = false
  let whenClosed: (() => void) | undefined

  const sealOf = (row: number): number =>
    world.checksum(bytes.subarray(row * rowBytes + CHECKSUM_BYTES, (row + 1) * rowBytes), seed)

  const failed = (message: string): void => {
    if (!hasFailed) diagnostics.log('warn', 'past-not-saved', { path, message })
    hasFailed = true
  }

  /** Takes the next contiguous range of dirty rows. */
  const take = (): { readonly from: number; readonly end: number } | undefined => {
    const [from] = changed
    if (from === undefined) return undefined
    let end = from
    while (changed.delete(end)) end++
    return { from, end }
  }

  /** Writes the dirty rows, one range at a time. */
  const save = (): void => {
    if (isBusy) return
    const next = file === undefined ? undefined : take()
    if (next === undefined || file === undefined) return finish()
    const { from, end } = next
    isBusy = true
    for (let row = from; row < end; row++) seals.setUint32(row * rowBytes, sealOf(row), true)
    file.write(from * rowBytes, [bytes.slice(from * rowBytes, end * rowBytes)], (written) => {
      isBusy = false
      if (written.ok) {
        hasFailed = false
        return save()
      }
      // The write failed: mark its rows dirty again, so that the next save retries them.
      for (let row = from; row < end; row++) changed.add(row)
      failed(written.error.message)
      return finish()
    })
  }

  const finish = (): void => {
    if (whenClosed === undefined) return
    const tell = whenClosed
    whenClosed = undefined
    if (file === undefined) tell()
    else file.close(tell)
  }

  let timer = clock.setTimer(SAVE_MS, function saveAgain() {
    timer = clock.setTimer(SAVE_MS, saveAgain)
    if (file === undefined) open()
    else save()
  })

  /** Opens the file and restores its size if it was truncated or written by another version. */
  const open = (): void => {
    if (isBusy) return
    isBusy = true
    const ended = (problem?: string): void => {
      isBusy = false
      if (problem !== undefined) failed(problem)
      if (whenClosed !== undefined) save()
    }
    disk.open(path, { create: true }, (opened) => {
      if (!opened.ok) return ended(opened.error.message)
      file = opened.value
      return file.truncate(sizeBytes, (cut) => ended(cut.ok ? undefined : cut.error.message))
    })
  }

  const check = (from: number): void => {
    const end = Math.min(from + CHECKED_ROWS, rows)
    for (let row = from; row < end; row++)
      if (seals.getUint32(row * rowBytes, true) !== sealOf(row)) bytes.fill(0, row * rowBytes, (row + 1) * rowBytes)
    if (end < rows) return world.endOfTurn(() => check(end))
    return begin()
  }
  const begin = (): void => {
    isBusy = false
    loaded()
    open()
  }
  disk.readWhole(path, sizeBytes, (read) => {
    if (!read.ok) return begin()
    bytes.set(read.value)
    return check(0)
  })

  return {
    bytes,
    changed: (row) => void changed.add(row),
    close(done) {
      timer.cancel()
      whenClosed = done
      save()
    },
  }
}
