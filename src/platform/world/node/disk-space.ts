/**
 * Reports free disk space, sampled in the background so that a slow disk blocks nothing.
 *
 * statfs(2) counts in units of `frsize`; `bsize` is the preferred I/O size, up to 256 times larger on file systems
 * shared into a VM or container. Node.js exposes `frsize` only from version 24. Before that, the block size is derived
 * from `df`.
 */
import { execFile } from 'node:child_process'
import fs from 'node:fs'
import { resolve } from 'node:path'
import type { DiskSpace } from '../index.ts'
import { time } from './time.ts'

/** How long a sample of free disk space is cached. */
const FRESH_MS = 500
/** Native Linux file systems use blocks up to this size, with `bsize` equal to `frsize`. */
const USUAL_BLOCK_BYTES = 4096
/** The statfs magic number of FUSE. Only FUSE may report unrelated `bsize` and `frsize`. */
const FUSE = 0x65_73_55_46
/** Timeout for `df`, which can hang for hours on an unresponsive disk. */
const DF_TIMEOUT_MS = 10_000

type BlockStats = Pick<fs.StatsFs, 'type' | 'bsize' | 'blocks' | 'bavail' | 'files' | 'ffree'> & {
  readonly frsize?: number
}
type Reading = { readonly atMs: number; readonly space: DiskSpace | undefined }
type SpaceFound<T> = (value: T | undefined) => void
/** Yields the size in bytes of the file system holding `path`, or undefined if unknown. */
type SizeOf = (path: string, done: SpaceFound<number>) => void

export function createDiskSpace(root: string): (directory: string) => DiskSpace | undefined {
  const readings = new Map<string, Reading>()
  const read = createSpaceReader()
  return (directory) => {
    const path = resolve(root, directory)
    const last = readings.get(path)
    const nowMs = time().performance.now()
    if (last !== undefined && nowMs - last.atMs < FRESH_MS) return last.space
    readings.set(path, { atMs: nowMs, space: last?.space })
    read(path, (space) => {
      // Keep the last sample if statfs fails: the directory may not exist yet, or not any more.
      if (space !== undefined) readings.set(path, { atMs: time().performance.now(), space })
    })
    return last?.space
  }
}

/** Returns a function that yields the disk space at a path, or undefined if unknown. */
export function createSpaceReader(sizeOf: SizeOf = sizeByDf): (path: string, done: SpaceFound<DiskSpace>) => void {
  /** Cached block sizes where `bsize` is unreliable. Undefined while the lookup is pending. */
  const cached = new Map<string, number | undefined>()
  return (path, done) =>
    fs.statfs(path, (error, stats: BlockStats) => {
      if (error) return done(undefined)
      const inodes = inodesOf(stats)
      const report = (blockBytes: number): void =>
        done({ freeBytes: stats.bavail * blockBytes, sizeBytes: stats.blocks * blockBytes, ...(inodes && { inodes }) })
      const { frsize = 0, bsize, blocks } = stats
      if (frsize > 0) return report(frsize)
      if (process.platform !== 'linux' || bsize <= USUAL_BLOCK_BYTES || blocks === 0) return report(bsize)
      // The cache key includes the file system's type and `bsize`: another one may be mounted at this path later.
      const existingPath = `${stats.type} ${bsize} ${path}`
      const blockBytes = cached.get(existingPath)
      if (blockBytes !== undefined) return report(blockBytes)
      if (cached.has(existingPath)) return done(undefined)
      cached.set(existingPath, undefined)
      return sizeOf(path, (bytes) => {
        const found = bytes === undefined ? assumed(stats) : 2 ** Math.round(Math.log2(bytes / blocks))
        cached.set(existingPath, found)
        report(found)
      })
    })
}

/** Resolves with the disk space at `path`, or undefined if unknown. */
export const diskSpaceOf = (path: string): Promise<DiskSpace | undefined> =>
  new Promise((report) => createSpaceReader()(path, report))

/** Btrfs reports no inodes, and a FUSE file system whatever it likes. */
const inodesOf = ({ type, files, ffree }: BlockStats): DiskSpace['inodes'] =>
  files > 0 && type !== FUSE ? { free: ffree, total: files } : undefined

/** The fallback block size. Underestimating free space is the safe side: a full disk would stop the WAL. */
const assumed = ({ type, bsize }: BlockStats): number => (type === FUSE ? USUAL_BLOCK_BYTES : bsize)

/** Parses the POSIX `df -P` line: name, size in KiB, used, available, capacity. */
function sizeByDf(path: string, done: SpaceFound<number>): void {
  const options = { timeout: DF_TIMEOUT_MS, env: { ...process.env, LC_ALL: 'C' } }
  execFile('df', ['-P', '-k', '--', path], options, (error, text) => {
    const [, kib] = /\s(\d+)\s+\d+\s+-?\d+\s+(?:\d+%|-)\s.*\s*$/.exec(error ? '' : text) ?? []
    done(kib === undefined || kib === '0' ? undefined : Number(kib) * 1024)
  })
}
