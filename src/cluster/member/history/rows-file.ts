/**
 * A file of fixed-size rows with the same layout in memory and on disk, so it needs no parsing, compaction or growth.
 *
 * Guarantees: (1) the file size is constant; (2) a row that is corrupt, torn, or from another server or version reads
 * as empty; (3) a process kill loses less than a minute of changes; (4) after an I/O error the server continues and
 * retries a minute later. It is never fsynced, as no client guarantee depends on it.
 */
import { utf8, type Result } from '../../../platform/base/index.ts'
import type { DiskFile, World } from '../../../platform/world/index.ts'

/**
 * Interval for writing dirty rows to disk. Metric samples are up to 5 s old on arrival, so a crash loses less than a
 * minute.
 */
export const SAVE_MS = 50_000
/** Each row begins with its checksum. */
export const CHECKSUM_BYTES = 4
/** Row checksums verified per event loop turn while the file is loaded. */
const ROWS_CHECKED_PER_TURN = 500

export interface RowsFile {
  /** All rows. The first `CHECKSUM_BYTES` of each are reserved for the checksum. An empty row is all zeros. */
  readonly bytes: Uint8Array
  /** Marks a row as modified, so that the next save writes it to disk. */
  markDirty(row: number): void
  /** Flushes dirty rows and calls back, even if that fails. */
  close(done: () => void): void
}

/** Receives the outcome of each attempt to open or write a history file. */
export type OnSaved = (path: string, result: Result<unknown>) => void

type RowsFileContext = {
  readonly onSaved?: OnSaved | undefined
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
export function openRowsFile(context: RowsFileContext, onLoaded: () => void): RowsFile {
  const { world, path, rowBytes, rows, owner } = context
  const { clock, disk, diagnostics } = world
  const sizeBytes = rows * rowBytes
  const bytes = new Uint8Array(sizeBytes)
  const checksums = new DataView(bytes.buffer)
  const seed = world.checksum(utf8(owner))
  const dirtyRows = new Set<number>()
  let file: DiskFile | undefined
  let isBusy = true
  let hasFailed = false
  let onClosed: (() => void) | undefined

  const checksumOf = (row: number): number =>
    world.checksum(bytes.subarray(row * rowBytes + CHECKSUM_BYTES, (row + 1) * rowBytes), seed)

  const onFailure = (message: string): void => {
    if (!hasFailed) diagnostics.log('warn', 'past-not-saved', { path, message })
    hasFailed = true
  }

  /** Takes the next contiguous range of dirty rows. */
  const takeDirtyRange = (): { readonly from: number; readonly end: number } | undefined => {
    const [from] = dirtyRows
    if (from === undefined) return undefined
    let end = from
    while (dirtyRows.delete(end)) end++
    return { from, end }
  }

  /** Writes the dirty rows, one range at a time. */
  const save = (): void => {
    if (isBusy) return
    const next = file === undefined ? undefined : takeDirtyRange()
    if (next === undefined || file === undefined) return finish()
    const { from, end } = next
    isBusy = true
    for (let row = from; row < end; row++) checksums.setUint32(row * rowBytes, checksumOf(row), true)
    file.write(from * rowBytes, [bytes.slice(from * rowBytes, end * rowBytes)], (written) => {
      isBusy = false
      context.onSaved?.(path, written)
      if (written.ok) {
        hasFailed = false
        return save()
      }
      // The write failed: mark its rows dirty again, so that the next save retries them.
      for (let row = from; row < end; row++) dirtyRows.add(row)
      onFailure(written.error.message)
      return finish()
    })
  }

  const finish = (): void => {
    if (onClosed === undefined) return
    const callback = onClosed
    onClosed = undefined
    if (file === undefined) callback()
    else file.close(callback)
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
    const onOpenDone = (problem?: string): void => {
      isBusy = false
      if (problem !== undefined) onFailure(problem)
      if (onClosed !== undefined) save()
    }
    disk.open(path, { create: true }, (opened) => {
      context.onSaved?.(path, opened)
      if (!opened.ok) return onOpenDone(opened.error.message)
      file = opened.value
      return file.truncate(sizeBytes, (truncated) => onOpenDone(truncated.ok ? undefined : truncated.error.message))
    })
  }

  const verifyRows = (from: number): void => {
    const end = Math.min(from + ROWS_CHECKED_PER_TURN, rows)
    for (let row = from; row < end; row++)
      if (checksums.getUint32(row * rowBytes, true) !== checksumOf(row))
        bytes.fill(0, row * rowBytes, (row + 1) * rowBytes)
    if (end < rows) return world.endOfTurn(() => verifyRows(end))
    return finishLoading()
  }
  const finishLoading = (): void => {
    isBusy = false
    onLoaded()
    open()
  }
  disk.readWhole(path, sizeBytes, (read) => {
    if (!read.ok) return finishLoading()
    bytes.set(read.value)
    return verifyRows(0)
  })

  return {
    bytes,
    markDirty: (row) => void dirtyRows.add(row),
    close(done) {
      timer.cancel()
      onClosed = done
      save()
    },
  }
}
