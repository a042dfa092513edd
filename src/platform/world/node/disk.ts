/**
 * `Disk` on `node:fs`. Once the World stops, no operation starts, and files and locks are released only after in-flight
 * ones complete. So a server restarted in this process never sees a late write from its predecessor.
 */
import fs from 'node:fs'
import { dirname, isAbsolute, join, resolve } from 'node:path'
import { err, failure, InvariantViolation, ok, type Done, type Result } from '../../base/index.ts'
import type { Disk } from '../index.ts'
import { createDiskFile, readAll, writeAll, type Settled } from './disk-file.ts'
import { diskFailure, syncFailure } from './failures.ts'
import { DirectoryOwners, giveTo, type FileOwner } from './file-owner.ts'
import type { FileCalls, FileThread } from './file-thread.ts'
import { isLockFile, takeLock } from './lock.ts'
import { platformProblem } from './platform.ts'
import type { Turns } from './turns.ts'

const FILE_MODE = 0o600
const DIRECTORY_MODE = 0o700
/** Suffix of `replace`'s temporary file. One left by a crash is not listed, and is overwritten next time. */
const TEMP_SUFFIX = '.unfinished'

function isListed(name: string): boolean {
  return !name.endsWith(TEMP_SUFFIX) && !isLockFile(name)
}

/**
 * On Linux, O_DSYNC makes a write as durable as fdatasync does, and saves each WAL batch one thread pool operation. On
 * macOS it would leave the data in the drive's cache, and Windows does not have it.
 */
const WRITES_SYNC = process.platform === 'linux'

function syncDirectory(calls: FileCalls, path: string, settled: Settled): void {
  calls.open(path, fs.constants.O_RDONLY, 0, (error, fd) => {
    if (error) {
      settled(error)
      return
    }
    calls.fsync(fd, (syncError) => {
      calls.close(fd, (closeError) => settled(syncError ?? closeError))
    })
  })
}

function readWhole(where: string, limitBytes: number, done: Done<Uint8Array>): void {
  fs.open(where, fs.constants.O_RDONLY, (error, fd) => {
    if (error) {
      done(err(diskFailure('open', where, error)))
      return
    }
    const end = (result: Result<Uint8Array>): void => fs.close(fd, () => done(result))
    fs.fstat(fd, (statError, stats) => {
      if (statError) end(err(diskFailure('size', where, statError)))
      else if (stats.size > limitBytes) {
        const sizes = { path: where, sizeBytes: stats.size, limitBytes }
        end(err(failure('request-too-large', `${where} is larger than ${limitBytes} bytes`, sizes)))
      } else {
        readAll(fd, 0, stats.size, (readError, bytes) => {
          end(readError ? err(diskFailure('read', where, readError)) : ok(bytes))
        })
      }
    })
  })
}

/** Writes a new file durably. The file is closed even if that fails. */
function writeNew(calls: FileCalls, path: string, parts: readonly Uint8Array[], settled: Settled): void {
  calls.open(path, 'w', FILE_MODE, (error, fd) => {
    if (error) {
      settled(error)
      return
    }
    const close: Settled = (failed) => calls.close(fd, (closeError) => settled(failed ?? closeError))
    writeAll(calls, fd, 0, parts, (failed) => {
      if (!failed) calls.fdatasync(fd, close)
      else close(failed)
    })
  })
}

function replaceFile(
  calls: FileCalls,
  path: string,
  parts: readonly Uint8Array[],
  owner: FileOwner | undefined,
  settled: Settled,
): void {
  const unfinished = path + TEMP_SUFFIX
  writeNew(calls, unfinished, parts, (error) => {
    if (error) {
      fs.unlink(unfinished, () => settled(error))
      return
    }
    giveTo(owner, unfinished)
    calls.rename(unfinished, path, (renameError) => {
      if (renameError) return settled(renameError)
      // The rename has succeeded, but may not survive a crash. So a failed directory sync is EIO, never `disk-full`,
      // which would imply that nothing has changed.
      return syncDirectory(calls, dirname(path), (error) =>
        settled(error ? Object.assign(error, { code: 'EIO' }) : null),
      )
    })
  })
}

/** Syncs `path` and its parents, up to and including the parent of `highest`. */
function syncUpwards(path: string, highest: string, settled: Settled): void {
  syncDirectory(fs, path, (error) => {
    if (error || path === dirname(highest)) settled(error)
    else syncUpwards(dirname(path), highest, settled)
  })
}

/** Whether a directory is unreadable for this process. Another user created it, so it needs no sync here. */
function mayNotRead(error: NodeJS.ErrnoException | null): boolean {
  return error?.code === 'EACCES' || error?.code === 'EPERM'
}

/**
 * Creates a directory and its missing parents. `highest` is the uppermost one that was created, or undefined if all
 * existed.
 *
 * The option `recursive` of Node.js is not used: it never returns if a parent exists in which no directory can be
 * created, as in /proc.
 */
function makeMissing(path: string, settled: (error: NodeJS.ErrnoException | null, highest?: string) => void): void {
  fs.mkdir(path, { mode: DIRECTORY_MODE }, (error) => {
    if (!error) return settled(null, path)
    const parent = dirname(path)
    if (error.code !== 'ENOENT' || parent === path) return isDirectory(path, error, settled)
    return makeMissing(parent, (parentError, highest) => {
      if (parentError) return settled(parentError)
      return fs.mkdir(path, { mode: DIRECTORY_MODE }, (again) => {
        if (!again) settled(null, highest ?? path)
        else isDirectory(path, again, (failed) => settled(failed, highest))
      })
    })
  })
}

function isDirectory(path: string, otherwise: NodeJS.ErrnoException, settled: Settled): void {
  fs.stat(path, (error, stats) => settled(!error && stats.isDirectory() ? null : otherwise))
}

function makeDirectories(path: string, settled: Settled): void {
  makeMissing(path, (error, highest) => {
    if (error) settled(error)
    else if (highest !== undefined) syncUpwards(path, highest, settled)
    // The directory exists, but an earlier process may have created it and died before its name was durable.
    else syncDirectory(fs, dirname(path), (syncError) => settled(mayNotRead(syncError) ? null : syncError))
  })
}

/**
 * Creates the Node.js `Disk`. Relative paths are resolved against `directory`. A `thread` takes over from the pool for
 * files that are opened as `durable`, which are the WAL's, and for what a rotation does in their directory.
 */
export function createDisk(turns: Turns, directory: string, thread?: FileThread): Disk {
  const root = resolve(directory)
  let inFlight = 0
  /** Functions that release the open files and locks. */
  const held = new Set<() => void>()
  /** Replacements of one path are done one after another, because they write the same temporary file. */
  const replacing = new Map<string, (() => void)[]>()

  const absolute = (path: string): string => (isAbsolute(path) ? path : join(root, path))
  const owners = new DirectoryOwners()
  const logDirectories = new Set<string>()
  const callsIn = (path: string): FileCalls => (thread !== undefined && logDirectories.has(resolve(path)) ? thread : fs)

  function begin(): boolean {
    if (turns.stopped) return false
    inFlight++
    return true
  }
  function releaseWhenIdle(): void {
    if (inFlight > 0 || !turns.stopped) return
    for (const release of held) release()
    held.clear()
    thread?.stop()
  }
  function finish<T>(done: Done<T>, result: Result<T>): void {
    inFlight--
    if (turns.stopped) releaseWhenIdle()
    else turns.enter(done, result)
  }
  function settle(operation: string, path: string, done: Done<void>): Settled {
    return (error) => finish(done, error ? err(diskFailure(operation, path, error)) : ok())
  }
  turns.onStop(releaseWhenIdle)

  return {
    open(path, options, done) {
      if (!begin()) return
      const where = absolute(path)
      const syncs = options.durable === true
      const flags =
        fs.constants.O_RDWR |
        (options.create ? fs.constants.O_CREAT : 0) |
        (syncs && WRITES_SYNC ? fs.constants.O_DSYNC : 0)
      if (syncs) logDirectories.add(resolve(dirname(where)))
      const calls = syncs ? callsIn(dirname(where)) : fs
      calls.open(where, flags, FILE_MODE, (error, fd) => {
        if (error) {
          finish(done, err(diskFailure('open', where, error)))
          return
        }
        giveTo(owners.of(where), where)
        const releaseHandle = (): void => calls.close(fd, () => {})
        held.add(releaseHandle)
        const onClosed = (): void => void held.delete(releaseHandle)
        const opened = { durable: syncs, syncsItself: WRITES_SYNC, calls, onClosed }
        finish(done, ok(createDiskFile(where, fd, opened, begin, finish)))
      })
    },

    readWhole(path, limitBytes, done) {
      if (begin()) readWhole(absolute(path), limitBytes, (result) => finish(done, result))
    },

    replace(path, parts, done) {
      if (!begin()) return
      const where = absolute(path)
      const settled = settle('replace', where, done)
      const run = (): void => {
        replaceFile(callsIn(dirname(where)), where, parts, owners.of(where), (error) => {
          const next = replacing.get(where)?.shift()
          if (next === undefined) replacing.delete(where)
          else next()
          settled(error)
        })
      }
      const queue = replacing.get(where)
      if (queue !== undefined) {
        queue.push(run)
        return
      }
      replacing.set(where, [])
      run()
    },

    rename(from, to, done) {
      if (begin()) fs.rename(absolute(from), absolute(to), settle('rename', absolute(from), done))
    },

    remove(path, done) {
      if (begin()) fs.unlink(absolute(path), settle('remove', absolute(path), done))
    },

    list(path, done) {
      if (!begin()) return
      const where = absolute(path)
      fs.readdir(where, (error, names) => {
        if (!error) finish(done, ok(names.filter(isListed).sort()))
        else finish(done, err(diskFailure('list', where, error)))
      })
    },

    makeDirectory(path, done) {
      if (!begin()) return
      // A server begins by creating its directory, and nothing else creates directories durably. So an unsupported
      // platform is refused here, before anything exists on the disk.
      const problem = platformProblem()
      if (problem !== undefined) {
        finish(done, err(problem))
        return
      }
      const where = absolute(path)
      const settled = settle('make directory', where, done)
      makeDirectories(where, (error) => {
        owners.giveDirectories(where)
        settled(error)
      })
    },

    syncDirectory(path, done) {
      if (!begin()) return
      const where = absolute(path)
      syncDirectory(callsIn(where), where, (error) =>
        finish(done, error ? err(syncFailure('sync directory', where, error)) : ok()),
      )
    },

    lock(path, done) {
      if (!begin()) return
      const onLost = (): void =>
        turns.fail(new InvariantViolation('holds-lock', `another server may have taken ${path}`))
      void takeLock(absolute(path), onLost).then((result) => {
        if (!result.ok) {
          finish(done, result)
          return
        }
        owners.onLocked(absolute(path))
        const { release } = result.value
        held.add(release)
        const releaseHandle = (): void => {
          if (held.delete(release)) release()
        }
        finish(done, ok({ ...result.value, release: releaseHandle }))
      })
    },
  }
}
