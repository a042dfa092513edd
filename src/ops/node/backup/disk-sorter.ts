/** External merge sort of key-value pairs. The file of sorted runs is unlinked at once, so a crash leaves nothing. */
import { closeSync, openSync, readSync, rmSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import type { PairSorter } from '../../../storage/mvcc/index.ts'
import { temporaryDirectory, unwritable } from '../index.ts'

/**
 * The header of each pair in a sorted run on disk: key length (u32) and value length (u32). The key and value follow.
 */
const HEAD_BYTES = 8
const RUN_BYTES = 24 * 1024 * 1024
const WRITE_BYTES = 1024 * 1024
/** The total size of the read buffers during the merge, divided among all sorted runs. */
const READ_BYTES = 16 * 1024 * 1024

export type DiskSorter = PairSorter & { close(): void }

type Run = { fileOffset: number; readonly end: number; bytes: Buffer; from: number }

/** A sorter in the system's temporary directory. */
export function openTemporarySorter(): DiskSorter {
  const directory = temporaryDirectory('skein-sort-')
  const sorter = createDiskSorter(directory.path)
  return {
    ...sorter,
    close() {
      sorter.close()
      directory.remove()
    },
  }
}

export function createDiskSorter(directory: string, runBytes: number = RUN_BYTES): DiskSorter {
  const path = join(directory, 'sorted')
  const file = openSync(path, 'wx+', 0o600)
  rmSync(path)
  const runs: { readonly start: number; readonly end: number }[] = []
  let fileBytes = 0
  let arena = Buffer.allocUnsafeSlow(runBytes)
  let used = 0
  let pairs: number[] = []

  const write = (bytes: Buffer): void => {
    try {
      for (let offset = 0; offset < bytes.length;)
        offset += writeSync(file, bytes, offset, bytes.length - offset, fileBytes + offset)
    } catch (error) {
      unwritable(directory, error, ', or set TMPDIR')
    }
    fileBytes += bytes.length
  }
  const keyEnd = (offset: number): number => offset + HEAD_BYTES + arena.readUInt32LE(offset)
  const order = (a: number, b: number): number =>
    arena.compare(arena, b + HEAD_BYTES, keyEnd(b), a + HEAD_BYTES, keyEnd(a))

  const flush = (): void => {
    if (pairs.length === 0) return
    const start = fileBytes
    let chunks: Buffer[] = []
    let chunkBytes = 0
    for (const offset of pairs.sort(order)) {
      const chunk = arena.subarray(offset, keyEnd(offset) + arena.readUInt32LE(offset + 4))
      chunks.push(chunk)
      chunkBytes += chunk.length
      if (chunkBytes < WRITE_BYTES) continue
      write(Buffer.concat(chunks))
      chunks = []
      chunkBytes = 0
    }
    write(Buffer.concat(chunks))
    runs.push({ start, end: fileBytes })
    pairs = []
    used = 0
  }

  /**
   * Buffers the next `needed` bytes of a sorted run, or returns false at its end. Allocates anew, as callers keep views
   * of old buffers.
   */
  const fill = (run: Run, needed: number, aheadBytes: number): boolean => {
    const buffered = run.bytes.length - run.from
    if (buffered >= needed) return true
    const readBytes = Math.min(run.end - run.fileOffset, Math.max(needed - buffered, aheadBytes))
    if (buffered + readBytes < needed) return false
    const bytes = Buffer.allocUnsafeSlow(buffered + readBytes)
    run.bytes.copy(bytes, 0, run.from)
    for (let offset = buffered; offset < bytes.length;) {
      const length = readSync(file, bytes, offset, bytes.length - offset, run.fileOffset)
      if (length === 0) return false
      run.fileOffset += length
      offset += length
    }
    run.bytes = bytes
    run.from = 0
    return true
  }
  const headKey = ({ bytes, from }: Run): Buffer =>
    bytes.subarray(from + HEAD_BYTES, from + HEAD_BYTES + bytes.readUInt32LE(from))

  return {
    add(key, value) {
      const length = HEAD_BYTES + key.length + value.length
      if (used + length > arena.length) flush()
      if (length > arena.length) arena = Buffer.allocUnsafeSlow(length)
      arena.writeUInt32LE(key.length, used)
      arena.writeUInt32LE(value.length, used + 4)
      arena.set(key, used + HEAD_BYTES)
      arena.set(value, used + HEAD_BYTES + key.length)
      pairs.push(used)
      used += length
    },
    *sorted() {
      flush()
      arena = Buffer.alloc(0)
      const aheadBytes = Math.max(16 * 1024, Math.floor(READ_BYTES / Math.max(1, runs.length)))
      const load = (run: Run): boolean =>
        fill(run, HEAD_BYTES, aheadBytes) &&
        fill(run, HEAD_BYTES + run.bytes.readUInt32LE(run.from) + run.bytes.readUInt32LE(run.from + 4), aheadBytes)
      /** The sorted runs that still have pairs to merge, in descending order of their next key. */
      const activeRuns: Run[] = []
      const insertRun = (run: Run): void => {
        const key = headKey(run)
        let low = 0
        for (let high = activeRuns.length; low < high;) {
          const middle = (low + high) >>> 1
          if (Buffer.compare(headKey(activeRuns[middle] as Run), key) > 0) low = middle + 1
          else high = middle
        }
        activeRuns.splice(low, 0, run)
      }
      for (const { start, end } of runs) {
        const run: Run = { fileOffset: start, end, bytes: Buffer.alloc(0), from: 0 }
        if (load(run)) insertRun(run)
      }
      for (let run = activeRuns.pop(); run !== undefined; run = activeRuns.pop()) {
        const key = headKey(run)
        const valueFrom = run.from + HEAD_BYTES + key.length
        const valueEnd = valueFrom + run.bytes.readUInt32LE(run.from + 4)
        const value = run.bytes.subarray(valueFrom, valueEnd)
        run.from = valueEnd
        yield { key, value }
        if (load(run)) insertRun(run)
      }
    },
    close: () => closeSync(file),
  }
}
