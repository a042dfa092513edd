/**
 * A simulated disk, which outlives the process that uses it. After a crash it has everything that the contract in
 * `world/disk.ts` promises to keep, and draws decide about the rest. If a name was made or removed since the last sync
 * of its directory, that may be undone. A `replace` that was under way has happened or not.
 */
import type { FailureCode } from '../../base/index.ts'
import type { Disk } from '../../world/index.ts'
import type { DiskEffect, DiskOperation } from './disk-effects.ts'
import { joinDisk } from './disk-life.ts'
import {
  crash,
  damage,
  type DiskProfile,
  emptyDisk,
  imageOf,
  normal,
  removeAll,
  removeNewest,
  usedBytes,
} from './disk-state.ts'
import type { Seed } from './draws.ts'
import type { SimCore, SimHost } from './host.ts'
import type { Traced } from './trace.ts'

export { type DiskProfile, NVME } from './disk-state.ts'

export interface SimDisk {
  profile: DiskProfile
  /**
   * A write beyond this size fails with `disk-full`, after some of its bytes were written. Reading the property gives
   * the smallest capacity among all effects.
   */
  capacityBytes: number
  /** Begins an effect. The returned function ends it. */
  impair(effect: DiskEffect): () => void
  /**
   * True if a fault has made an operation fail, or a read wrong, in the present life of the process, or in the last one
   * while it is down.
   */
  readonly hasFailed: boolean
  /** When an operation last found the disk full. It is -Infinity before the first time. */
  readonly fullAtMs: number
  /**
   * Called at the start of each operation, which fails if it returns a code. If a `datasync` fails, it stays uncertain
   * whether the data is durable.
   */
  fault: ((operation: DiskOperation, path: string) => FailureCode | undefined) | undefined
  /** Returns the disk for a new life of the process. */
  join(host: SimHost): Disk
  /**
   * Called when a life has ended. With `keepWrites` only the process has ended, and not the machine, so the operating
   * system still has every write.
   */
  leave(keepWrites: boolean): void
  /** The size of all files, as `capacityBytes` counts them. */
  readonly usedBytes: number
  /** How many files the present life of the process has open. */
  readonly openFiles: number
  files(): readonly { readonly path: string; readonly size: number }[]
  /**
   * Damages a file below the directory, as happens at rest: one bit has flipped, or an earlier write had gone to the
   * wrong sector. It chooses only damage that a server can notice: see `SimInode.isNoticeable`. Returns the file's
   * path, or undefined if there is nothing to damage.
   */
  damage(how: 'flip' | 'misdirect', directory: string): string | undefined
  /** True if some file contains bytes that nobody has written, or if files are missing. */
  readonly isDamaged: boolean
  /** How often durable data was lost or damaged. */
  readonly losses: number
  /**
   * Remembers what is on the disk now. The returned function brings that back, and nothing else. Only to be called
   * between two lives. With a directory, only the files below it are rolled back.
   */
  image(directory?: string): () => void
  /**
   * Makes every sync report success without storing anything. After a loss of power, the disk has its present contents.
   * The returned function ends that, and makes everything durable that was reported to be.
   */
  lie(): () => void
  /**
   * Deletes every file below the directory for good, as if the disk had been replaced. Only to be called between two
   * lives.
   */
  lose(directory: string): void
  /**
   * Deletes every file below the directory while a server needs them: until everything is lost, the disk counts as
   * damaged. With `newest`, only the newest segment of the log goes, if there are others. Returns false if nothing
   * was deleted.
   */
  misplace(directory: string, newest?: boolean): boolean
  /** Returns what a read would find now, or undefined if there is no such file. This is for checks. */
  peek(path: string): Uint8Array | undefined
  /** Returns whether a loss of power would leave the file as it is, with its name. This is for checks. */
  isDurable(path: string): boolean
}

export function createSimDisk(core: SimCore, seed: Seed, owner: Traced, start: DiskProfile): SimDisk {
  const state = emptyDisk(core, seed, owner, start)
  const { effects, files, durableFiles, lies } = state
  return {
    get profile() {
      return state.profile
    },
    set profile(profile) {
      state.profile = profile
    },
    get capacityBytes() {
      return effects.capacityBytes(state.ownCapacityBytes)
    },
    set capacityBytes(bytes) {
      state.ownCapacityBytes = bytes
    },
    get fault() {
      return state.fault
    },
    set fault(fault) {
      state.fault = fault
    },
    get hasFailed() {
      return state.hasFailed
    },
    get fullAtMs() {
      return state.fullAtMs
    },
    get openFiles() {
      return state.openFiles
    },
    get usedBytes() {
      return usedBytes(state)
    },
    get isDamaged() {
      return state.lacksFiles || [...files.values()].some((inode) => inode.isDamaged)
    },
    get losses() {
      return state.losses
    },
    impair: (effect) => effects.begin(effect),
    join(host) {
      state.hasFailed = false
      return joinDisk(state, host)
    },
    leave(keepWrites) {
      const [lie] = lies
      if (!keepWrites && lie !== undefined) lie()
      else if (!keepWrites) crash(state)
      state.replacements.clear()
      state.replacedAtMs.clear()
      state.locked.clear()
      state.openFiles = 0
    },
    damage: (how, directory) => damage(state, how, directory),
    image: (directory) => imageOf(state, directory),
    lie() {
      const restore = imageOf(state)
      lies.add(restore)
      return () => void lies.delete(restore)
    },
    files: () => [...files].map(([path, inode]) => ({ path, size: inode.size })),
    lose(directory) {
      removeAll(state, directory)
      state.lacksFiles = false
    },
    misplace(directory, newest = false) {
      if (newest && !removeNewest(state, directory)) return false
      if (!newest) removeAll(state, directory)
      state.lacksFiles = true
      return true
    },
    peek(path) {
      const inode = files.get(normal(path))
      return inode?.read(0, inode.size)
    },
    isDurable(path) {
      const inode = files.get(normal(path))
      return inode !== undefined && inode.isSynced && durableFiles.get(normal(path)) === inode
    },
  }
}
