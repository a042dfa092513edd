/**
 * A simulated disk, which outlives its process. A crash preserves what `platform/world/disk.ts` guarantees, and randomly keeps
 * or drops the rest, including unsynced directory entries and a `replace` in progress.
 */
import { EMPTY, equalBytes, type FailureCode } from '../../platform/base/index.ts'
import type { Disk } from '../../platform/world/index.ts'
import type { DiskEffect, DiskOperation } from './disk-effects.ts'
import { joinDisk } from './disk-api.ts'
import {
  crash,
  damage,
  type DiskProfile,
  emptyDisk,
  imageOf,
  normalizePath,
  removeAll,
  removeNewest,
  replaceFiles,
  setDurable,
  usedBytes,
} from './disk-state.ts'
import type { Seed } from './keyed-random.ts'
import type { SimCore, SimHost } from './host.ts'
import type { Traced } from './trace.ts'

export { type DiskProfile, NVME } from './disk-state.ts'

/** A simulated process's disk. */
export interface SimDisk {
  profile: DiskProfile
  /**
   * The disk's capacity. A write that exceeds it is partly applied and fails with `disk-full`. The getter includes
   * limits set by active faults.
   */
  capacityBytes: number
  /** @internal Counts the simulated store's files as one of this size: LMDB reuses pages, and needs no room for images. */
  countStoreAs(sizeBytes: () => number): void
  /** Starts a disk fault, and returns a function that heals it. */
  impair(effect: DiskEffect): () => void
  /**
   * True if an operation failed or returned corrupt data in the current incarnation, or the last one if the process is
   * down.
   */
  readonly hasFailed: boolean
  /** When a disk operation last failed with `disk-full`; -Infinity if none has. */
  readonly fullAtMs: number
  /**
   * Error injection hook, called at the start of each disk operation, which fails if it returns a code. After a failed
   * `datasync`, the data may or may not be durable.
   */
  fault: ((operation: DiskOperation, path: string) => FailureCode | undefined) | undefined
  /** Returns the `Disk` interface for a new incarnation of the process. */
  join(host: SimHost): Disk
  /** Called when the process exits. `keepWrites` means no power loss, so the page cache survives. */
  leave(keepWrites: boolean): void
  /** The size of all files, as `capacityBytes` counts them. */
  readonly usedBytes: number
  /** The number of files open in the current incarnation. */
  readonly openFiles: number
  files(): readonly { readonly path: string; readonly size: number }[]
  /**
   * Corrupts a file below the directory with a bit flip or a misdirected write, detectably (see
   * `SimInode.isNoticeable`). Returns its path, if any.
   */
  damage(how: 'flip' | 'misdirect', directory: string): string | undefined
  /** True if a file is corrupt or missing. */
  readonly isDamaged: boolean
  /** How many times a fault has lost or corrupted durable data on this disk. */
  readonly losses: number
  /**
   * Snapshots the disk, or one directory. The returned function restores it, and may be called only while the process
   * is down.
   */
  image(directory?: string): () => void
  /** @internal Replaces all files with those of another disk. No server may be using this one. */
  copyFrom(other: SimDisk): void
  /**
   * Makes fsync a no-op, so a power loss reverts the disk to its current contents. The returned function ends the fault
   * and makes synced data durable.
   */
  lie(): () => void
  /** Deletes all files below the directory, like a disk replacement. The process must be down. */
  lose(directory: string): void
  /** @internal Deletes a file that the cluster claims not to need. That counts as no loss, so it excuses nothing. */
  discard(path: string): void
  /**
   * Deletes the files below the directory, or only the `newest` WAL segment if there are several. The disk counts as
   * damaged until `lose`. Returns false if nothing was deleted.
   */
  misplace(directory: string, newest?: boolean): boolean
  /** A file's current contents, for invariant checks. Undefined if it does not exist. */
  peek(path: string): Uint8Array | undefined
  /** @internal Like `peek`, without the corruption that faults added. For invariants about what a server wrote. */
  peekAsWritten(path: string): Uint8Array | undefined
  /** Whether the file and its directory entry would survive a power loss. For invariant checks. */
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
    countStoreAs: (sizeBytes) => void (state.storeBytes = sizeBytes),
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
    copyFrom: (other) =>
      replaceFiles(state, new Map(other.files().map(({ path }) => [path, other.peek(path) ?? EMPTY]))),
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
    discard(path) {
      files.delete(normalizePath(path))
      setDurable(state, normalizePath(path))
    },
    misplace(directory, newest = false) {
      if (newest && !removeNewest(state, directory)) return false
      if (!newest) removeAll(state, directory)
      state.lacksFiles = true
      return true
    },
    peek(path) {
      const inode = files.get(normalizePath(path))
      return inode?.read(0, inode.size)
    },
    peekAsWritten: (path) => files.get(normalizePath(path))?.readAsWritten(),
    isDurable(path) {
      const [inode, durable] = [files.get(normalizePath(path)), durableFiles.get(normalizePath(path))]
      if (inode === undefined || durable === undefined || !inode.isSynced || !durable.isSynced) return false
      // A repair may rename an equal file over this one. A crash then leaves either, so the content is still safe.
      return durable === inode || equalBytes(durable.read(0, durable.size), inode.read(0, inode.size))
    },
  }
}
