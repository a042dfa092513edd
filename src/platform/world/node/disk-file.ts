/**
 * `DiskFile` on `node:fs`. Short reads and writes are continued until complete. Overlapping a write or datasync with
 * another is a caller bug. The descriptor is closed only when idle, because the OS may reuse its number.
 */
import fs from 'node:fs'
import type { Done } from '../../base/index.ts'
import { EMPTY, err, invariant, ok, uninitializedBytes, type Failure, type Result } from '../../base/index.ts'
import type { DiskFile } from '../index.ts'
import { diskFailure, syncFailure } from './failures.ts'
import type { FileCalls } from './file-thread.ts'
import { time } from './time.ts'

/** Completes a disk operation: decrements the in-flight count and delivers the result in a turn. */
export type Finish = <T>(done: Done<T>, result: Result<T>) => void
/** Starts a disk operation: increments the in-flight count. Returns false if the World has stopped. */
export type Begin = () => boolean

/** Linux takes at most this many buffers in one call (IOV_MAX). */
const IOV_MAX = 1024
/** `fs.read` takes its length as a signed 32-bit integer. */
const MAX_READ_BYTES = 2 ** 30

/** Test the error for truthiness: on success, Bun and Deno may pass undefined where Node.js passes null. */
export type Settled = (error: NodeJS.ErrnoException | null) => void

/** Writes all of `parts`, beginning at byte `offset`. Calls back once, with the first error. */
export function writeAll(
  calls: FileCalls,
  fd: number,
  offset: number,
  parts: readonly Uint8Array[],
  settled: Settled,
): void {
  let part = 0
  let skip = 0
  let position = offset

  function step(): void {
    while (part < parts.length && skip >= (parts[part] as Uint8Array).length) {
      part++
      skip = 0
    }
    if (part >= parts.length) {
      settled(null)
      return
    }
    const batch = parts.slice(part, part + IOV_MAX)
    if (skip > 0) batch[0] = (batch[0] as Uint8Array).subarray(skip)
    calls.writev(fd, batch, position, advance)
  }

  function advance(error: NodeJS.ErrnoException | null, written: number): void {
    if (error || written === 0) {
      settled(error ?? Object.assign(new Error('write returned 0 bytes'), { code: 'EIO' }))
      return
    }
    position += written
    skip += written
    while (part < parts.length && skip >= (parts[part] as Uint8Array).length) {
      skip -= (parts[part] as Uint8Array).length
      part++
    }
    if (part < parts.length) step()
    else settled(null)
  }

  step()
}

/** Reads `length` bytes at `offset`, or fewer if the file ends before. */
export function readAll(
  fd: number,
  offset: number,
  length: number,
  settled: (error: NodeJS.ErrnoException | null, bytes: Uint8Array) => void,
): void {
  // The buffer is uninitialized, so return only the bytes that were read.
  const bytes = uninitializedBytes(length)
  let filled = 0
  function step(): void {
    if (filled === length) {
      settled(null, bytes)
      return
    }
    fs.read(fd, bytes, filled, Math.min(length - filled, MAX_READ_BYTES), offset + filled, (error, count) => {
      if (error) settled(error, EMPTY)
      else if (count === 0) settled(null, bytes.subarray(0, filled))
      else {
        filled += count
        step()
      }
    })
  }
  step()
}

export type Opened = {
  /**
   * Writes must be durable when they call back. If `syncsItself` is true, the file was opened with O_DSYNC; otherwise
   * an fdatasync follows each write.
   */
  readonly durable: boolean
  readonly syncsItself: boolean
  /** What has opened the file. Reads always use the pool, so that they never delay a write. */
  readonly calls: FileCalls
  readonly onClosed: () => void
}

export function createDiskFile(path: string, fd: number, opened: Opened, begin: Begin, finish: Finish): DiskFile {
  const { calls } = opened
  let writing = false
  let open = true
  let inFlight = 0
  let closing: (() => void) | undefined

  function issue(): boolean {
    invariant(open, 'disk-file-open', path)
    if (!begin()) return false
    inFlight++
    return true
  }
  function end<T>(done: Done<T>, result: Result<T>): void {
    inFlight--
    if (inFlight === 0) closing?.()
    finish(done, result)
  }
  function exclusively(
    operation: string,
    done: Done<void>,
    failed: (operation: string, path: string, error: unknown) => Failure = diskFailure,
  ): Settled | undefined {
    invariant(!writing, 'one-write-in-flight', `${operation} of ${path}`)
    if (!issue()) return undefined
    writing = true
    return (error) => {
      writing = false
      end(done, error ? err(failed(operation, path, error)) : ok())
    }
  }

  /**
   * Writes, then calls fdatasync. A failed sync must not be reported as a failed write, because it leaves the content
   * of the disk unknown.
   */
  function writeThenSync(offset: number, parts: readonly Uint8Array[], settled: Settled, done: Done<void>): void {
    writeAll(calls, fd, offset, parts, (error) => {
      if (error) return settled(error)
      return calls.fdatasync(fd, (failed) => {
        if (!failed) return settled(null)
        writing = false
        return end(done, err(syncFailure('fdatasync', path, failed)))
      })
    })
  }

  return {
    path,
    write(offset, parts, done) {
      const settled = exclusively('write', done)
      if (settled === undefined) return
      if (parts.every((part) => part.length === 0)) time().setImmediate(() => settled(null))
      else if (!opened.durable || opened.syncsItself) writeAll(calls, fd, offset, parts, settled)
      else writeThenSync(offset, parts, settled, done)
    },
    read(offset, length, done) {
      if (!issue()) return
      if (length === 0) {
        time().setImmediate(() => end(done, ok(EMPTY)))
        return
      }
      readAll(fd, offset, length, (error, bytes) => {
        end(done, error ? err(diskFailure('read', path, error)) : ok(bytes))
      })
    },
    datasync(done) {
      const settled = exclusively('fdatasync', done, syncFailure)
      if (settled !== undefined) calls.fdatasync(fd, settled)
    },
    truncate(sizeBytes, done) {
      const settled = exclusively('truncate', done)
      if (settled !== undefined) calls.ftruncate(fd, sizeBytes, settled)
    },
    size(done) {
      if (!issue()) return
      fs.fstat(fd, (error, stats) => {
        end(done, error ? err(diskFailure('size', path, error)) : ok(stats.size))
      })
    },
    close(done) {
      invariant(open, 'disk-file-open', path)
      if (!begin()) return
      open = false
      closing = () => {
        opened.onClosed()
        calls.close(fd, (error) => finish(done, error ? err(diskFailure('close', path, error)) : ok()))
      }
      if (inFlight === 0) closing()
    },
  }
}
