/** A simulated disk's state: directory entries, inodes and unsynced changes. */
import type { FailureCode } from '../../platform/base/index.ts'
import { createDiskEffects, type DiskEffects, type DiskOperation } from './disk-effects.ts'
import { type Draws, drawsOf, type Seed } from './keyed-random.ts'
import type { SimCore } from './host.ts'
import { SimInode } from './inode.ts'
import type { Traced } from './trace.ts'

/** A simulated disk's latency and throughput. Latencies are uniform in [min, max), with a separate range for fsync. */
export type DiskProfile = {
  readonly minMs: number
  readonly maxMs: number
  readonly syncMinMs: number
  readonly syncMaxMs: number
  readonly bytesPerMs: number
}

/** A good NVMe disk without power-loss protection. */
export const NVME: DiskProfile = { minMs: 0.01, maxMs: 0.1, syncMinMs: 0.2, syncMaxMs: 2, bytesPerMs: 1_000_000 }

/** Matches a path that needs normalizing: one with an empty, `.` or `..` component. */
const TO_SHORTEN = /(?:^|\/)\.{0,2}(?:\/|$)/

/** Returns the path without `.`, `..` and doubled slashes. The root is the empty string. */
export function normalizePath(path: string): string {
  if (!TO_SHORTEN.test(path)) return path
  const parts: string[] = []
  for (const part of path.split('/')) {
    if (part === '..') parts.pop()
    else if (part !== '' && part !== '.') parts.push(part)
  }
  return parts.join('/')
}

export function parentOf(path: string): string {
  return path.slice(0, Math.max(0, path.lastIndexOf('/')))
}

/** A directory entry after one of its changes. `inode` is undefined if it did not exist. */
type NameState = { readonly inode: SimInode | undefined; readonly change: number }

/** An atomic file replacement in progress. */
export type FileReplacement = { readonly path: string; readonly inode: SimInode }

export type DiskState = {
  readonly core: SimCore
  /** Random streams for disk latency, crash outcomes and corruption, each with the index of its next draw. */
  readonly draws: Draws
  items: number
  readonly crashDraws: Draws
  crashItems: number
  readonly damageDraws: Draws
  damageItems: number
  readonly effects: DiskEffects
  profile: DiskProfile
  ownCapacityBytes: number
  /** See `SimDisk.countStoreAs`. */
  storeBytes?: () => number
  fault: ((operation: DiskOperation, path: string) => FailureCode | undefined) | undefined
  hasFailed: boolean
  losses: number
  /** True if a fault deleted files whose absence the server can detect. */
  lacksFiles: boolean
  fullAtMs: number
  /**
   * For each active lying-fsync fault, a function that restores the disk to its state when the fault began. A power
   * loss applies the earliest.
   */
  readonly lies: Set<() => void>
  readonly directories: Set<string>
  readonly files: Map<string, SimInode>
  readonly durableFiles: Map<string, SimInode>
  /** Paths whose latest directory change is not durable, with that change's number. */
  readonly unsyncedNames: Map<string, number>
  /**
   * The sequence number of each path's latest durable directory change, which an earlier, slower fsync must not undo.
   */
  readonly durableChanges: Map<string, number>
  changes: number
  readonly replacements: Set<FileReplacement>
  /** When the latest atomic replacement of each path completes, so that replacements of one path stay in order. */
  readonly replacedAtMs: Map<string, number>
  readonly locked: Set<string>
  /** The number of files open in the current incarnation. */
  openFiles: number
}

export function emptyDisk(core: SimCore, seed: Seed, owner: Traced, profile: DiskProfile): DiskState {
  return {
    core,
    draws: drawsOf(seed, 'disk', owner.name),
    items: 0,
    crashDraws: drawsOf(seed, 'disk-crash', owner.name),
    crashItems: 0,
    damageDraws: drawsOf(seed, 'disk-damage', owner.name),
    damageItems: 0,
    effects: createDiskEffects(drawsOf(seed, 'disk-effects', owner.name)),
    profile,
    ownCapacityBytes: Number.POSITIVE_INFINITY,
    fault: undefined,
    hasFailed: false,
    losses: 0,
    lacksFiles: false,
    fullAtMs: Number.NEGATIVE_INFINITY,
    lies: new Set(),
    directories: new Set(['']),
    files: new Map(),
    durableFiles: new Map(),
    unsyncedNames: new Map(),
    durableChanges: new Map(),
    changes: 0,
    replacements: new Set(),
    replacedAtMs: new Map(),
    locked: new Set(),
    openFiles: 0,
  }
}

/** Draws a random integer in [0, below), to decide which unsynced changes survive a crash. */
export function drawCrashOutcome(disk: DiskState, below: number): number {
  return disk.crashDraws.integer(disk.crashItems++, below)
}

/** Whether `storeBytes` stands in for the size of this file. */
export const isCountedAsStore = ({ storeBytes }: DiskState, path: string): boolean =>
  storeBytes !== undefined && (path.endsWith('.image') || path.endsWith('.delta'))

export function usedBytes(disk: DiskState): number {
  let sum = disk.storeBytes?.() ?? 0
  for (const [path, inode] of disk.files) if (!isCountedAsStore(disk, path)) sum += inode.size
  return sum
}

export function freeBytes(disk: DiskState): number {
  const capacityBytes = disk.effects.capacityBytes(disk.ownCapacityBytes)
  return capacityBytes === Number.POSITIVE_INFINITY ? capacityBytes : Math.max(0, capacityBytes - usedBytes(disk))
}

export function isFullFor(disk: DiskState, moreBytes: number): boolean {
  return moreBytes > 0 && moreBytes > freeBytes(disk)
}

/** Creates or removes a directory entry, not yet durably. */
export function setName(disk: DiskState, path: string, inode: SimInode | undefined): void {
  if (inode === undefined) disk.files.delete(path)
  else disk.files.set(path, inode)
  disk.unsyncedNames.set(path, ++disk.changes)
}

/** Makes a directory entry durable, in its current or a given earlier state. */
export function setDurable(
  disk: DiskState,
  path: string,
  { inode, change }: NameState = { inode: disk.files.get(path), change: ++disk.changes },
): void {
  const { durableChanges, durableFiles, unsyncedNames } = disk
  if (change < (durableChanges.get(path) ?? 0)) return
  durableChanges.set(path, change)
  if (inode === undefined) durableFiles.delete(path)
  else durableFiles.set(path, inode)
  // A later change of the entry remains unsynced.
  if ((unsyncedNames.get(path) ?? 0) <= change) unsyncedNames.delete(path)
}

/** Simulates a power loss: each unsynced change is kept or lost at random. */
export function crash(disk: DiskState): void {
  const { files, durableFiles, unsyncedNames } = disk
  for (const replacement of disk.replacements) {
    if (drawCrashOutcome(disk, 2) === 0) continue
    replacement.inode.sync()
    files.set(replacement.path, replacement.inode)
    setDurable(disk, replacement.path)
  }
  for (const path of unsyncedNames.keys()) {
    if (drawCrashOutcome(disk, 2) === 0) {
      setDurable(disk, path)
      continue
    }
    const before = durableFiles.get(path)
    if (before === undefined) files.delete(path)
    else files.set(path, before)
  }
  unsyncedNames.clear()
  const seen = new Set<SimInode>()
  for (const [path, inode] of files) {
    durableFiles.set(path, inode)
    if (inode.isSynced || seen.has(inode)) continue
    seen.add(inode)
    inode.crash({ next: (below) => drawCrashOutcome(disk, below) })
  }
}

/** Snapshots the contents of the disk, or of one directory or file. The returned function restores exactly those. */
export function imageOf(disk: DiskState, directory?: string): () => void {
  const { files, durableFiles, unsyncedNames } = disk
  const below = directory === undefined ? '' : `${normalizePath(directory)}/`
  const isCovered = (path: string): boolean => `${path}/`.startsWith(below)
  const copies = [...files].flatMap(([path, inode]) => (isCovered(path) ? [[path, inode.copy()] as const] : []))
  return () => {
    disk.losses++
    for (const paths of [files, durableFiles, unsyncedNames])
      for (const path of paths.keys()) if (isCovered(path)) paths.delete(path)
    for (const [path, inode] of copies) {
      // Restore a copy of the file, because the disk image may be restored again.
      const copy = inode.copy()
      files.set(path, copy)
      durableFiles.set(path, copy)
    }
  }
}

/** Durably replaces all files. */
export function replaceFiles(disk: DiskState, contents: ReadonlyMap<string, Uint8Array>): void {
  for (const paths of [disk.files, disk.durableFiles, disk.unsyncedNames]) paths.clear()
  for (const [path, content] of contents) {
    const inode = new SimInode(false)
    inode.write(0, [content])
    inode.sync()
    disk.files.set(path, inode)
    disk.durableFiles.set(path, inode)
    for (let end = path.lastIndexOf('/'); end > 0; end = path.lastIndexOf('/', end - 1))
      disk.directories.add(path.slice(0, end))
  }
}

/** Durably deletes every file below the directory. */
export function removeAll(disk: DiskState, directory: string): void {
  const { files, durableFiles } = disk
  disk.losses++
  const below = `${normalizePath(directory)}/`
  for (const path of [...files.keys(), ...durableFiles.keys()]) {
    if (!path.startsWith(below)) continue
    files.delete(path)
    setDurable(disk, path)
  }
}

/** Durably deletes the newest WAL segment. Returns false if it is the only one. */
export function removeNewest(disk: DiskState, directory: string): boolean {
  const isSegment = (path: string): boolean => parentOf(path) === normalizePath(directory) && path.endsWith('.log')
  const names = [...disk.files.keys()].filter(isSegment).toSorted()
  const newest = names.at(-1)
  if (newest === undefined || names.length === 1) return false
  disk.losses++
  disk.files.delete(newest)
  setDurable(disk, newest)
  return true
}

/**
 * Corrupts a file below the directory with a bit flip or a misdirected write. Returns its path, or undefined if no file
 * is eligible.
 */
export function damage(disk: DiskState, how: 'flip' | 'misdirect', directory: string): string | undefined {
  const { files, unsyncedNames, damageDraws } = disk
  const below = `${normalizePath(directory)}/`
  const draw = { next: (below: number): number => damageDraws.integer(disk.damageItems++, below) }
  const paths = [...files.keys()].filter((path) => path.startsWith(below) && !unsyncedNames.has(path))
  const first = paths.length === 0 ? 0 : draw.next(paths.length)
  for (let i = 0; i < paths.length; i++) {
    const path = paths[(first + i) % paths.length] as string
    const inode = files.get(path)
    if (how === 'flip' ? inode?.flip(draw) : inode?.misdirect(draw)) {
      disk.losses++
      return path
    }
  }
  return undefined
}
