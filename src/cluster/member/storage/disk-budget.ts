/** Divides a server's free disk between the WAL, the history and a reserve. Pure functions of one measurement. */
import type { DiskSpace } from '../../../platform/world/index.ts'
import { LIMITS } from '../limits.ts'
import type { Fit } from './quota-wait-queue.ts'

/**
 * How much of the room that ordinary writes leave a write may use: `claimed` if it finishes a worker's job, and
 * `shrinking` if it frees more than it adds.
 */
export type WriteClass = 'ordinary' | 'claimed' | 'shrinking'

const MIB = 2 ** 20
/** The WAL's share of the space that it has or could take. */
const WAL_FRACTION = 1 / 8
const MIN_WAL_BYTES = 2 * MIB
/** What an append may take beyond its entries: a new segment, and the zeros that it preallocates. */
const APPEND_SLACK_BYTES = 2 * MIB
/** Kept from the database file, which does not give space back. Without it, the WAL could take no more writes. */
const WAL_ROOM_BYTES = MIN_WAL_BYTES + APPEND_SLACK_BYTES
/** A larger write may need adjacent free pages, and otherwise grows the database file however many it has. */
const PAGE_BYTES = 4_096
/** A delete copies each value, and frees its pages a few commits later. So the file grows by this many values. */
const DELETE_FACTOR = 3
/** It also adds tombstones, and splits runs of free pages. That adds up to this share of the deleted bytes. */
const DELETE_FRACTION = 1 / 8
/** Small enough for the warning to come first. */
const MAX_DELETE_BYTES = 512 * MIB
/** What each class of writes leaves free, in reserves and in shares of what a delete of everything adds. */
const FLOORS: Readonly<Record<WriteClass, { readonly reserves: number; readonly deleteShare: number }>> = {
  ordinary: { reserves: 1.5, deleteShare: 1 },
  claimed: { reserves: 1.25, deleteShare: 1 / 4 },
  shrinking: { reserves: 1, deleteShare: 0 },
}
/** A delete adds a tombstone and an entry of the revision index. Each has the key, and both have this much more. */
const TOMBSTONE_BYTES = 80
/** A smaller record shares a page with others. One between these sizes may get a page of its own when it moves. */
const SHARED_PAGE_BYTES = { surely: 1_900, perhaps: 2_100 } as const
/** The pages that one commit of a delete copies, on a nearly full disk. */
const MAX_COPIED_BYTES = MIB / 4
/** A write is stored in the WAL and in the database, and must leave room for its own deletion. */
const WRITE_FACTOR = 2 + DELETE_FACTOR
/** Less than what objects leave free, so that they alone never block the writes of keys. */
const RESERVE_FRACTION = 1 / 32
const RESERVE_BYTES = { least: 4 * MIB, most: 32 * MIB } as const
/** A smaller disk cannot spare a reserve. */
const MIN_RESERVING_DISK_BYTES = 64 * MIB
/** With more free space, writing the reserve file would only slow down each start. */
const AMPLE_BYTES = 2_048 * MIB
/** A smaller history is not why the disk is filling, and its compaction could not be undone. */
const LARGE_HISTORY_FRACTION = 1 / 16
const LARGE_HISTORY_BYTES = { least: 4 * MIB, most: 256 * MIB } as const
const WARNING_FRACTION = 1 / 5
const MAX_WARNING_BYTES = 1_024 * MIB
/** Compactions begin before the warning, which they usually avert. */
const PRESSURE_FACTOR = 5 / 3
/** The room for the copy that a defragmentation or a snapshot writes, as a multiple of its data. */
const COPY_FACTOR = 5 / 4
/** LMDB merges a page with its neighbour only once it is emptier than this. */
const MIN_PAGE_FILL = 1 / 4

export type DiskUsage = Pick<DiskSpace, 'freeBytes' | 'sizeBytes'> & {
  /** The database's pages in use. Like the next, 0 on a disk with ample room. */
  readonly inUseBytes: number
  /** Free pages of the database file, which only the database can use. */
  readonly reusableBytes: number
  /** Whether an open snapshot keeps the database from reusing them. */
  readonly arePagesPinned: boolean
  /** What the next checkpoints will write. */
  readonly dirtyBytes: number
  /** The size of the reserve file. */
  readonly reservedBytes: number
}

const clamp = (value: number, { least, most }: { readonly least: number; readonly most: number }): number =>
  Math.min(most, Math.max(least, value))

export const walBudgetBytes = (freeBytes: number, walBytes: number): number =>
  Math.max(MIN_WAL_BYTES, (freeBytes + walBytes) * WAL_FRACTION)

/** How much the database can still grow without the reserve file. */
export const availableBytes = ({ freeBytes, reusableBytes, dirtyBytes }: DiskUsage): number =>
  Math.max(0, freeBytes + reusableBytes - dirtyBytes)

/** History may take as much as remains available beside it, and any amount while the disk is far from full. */
export function historyBudgetBytes(usage: DiskUsage): number {
  const keptBytes = reserveBytes(usage)
  const nearlyFullBytes = floorBytes(usage) + Math.max(keptBytes / 2, WRITE_FACTOR * LIMITS.maxRequestBytes)
  // Otherwise a server would reject writes for ever after a small backlog has drained.
  if (keptBytes > 0 && writableBytes(usage) < nearlyFullBytes) return keptBytes / 2
  const leftBytes = availableBytes(usage)
  // One mistaken `deleteRange` can turn half of the disk into history, which an undo needs.
  if (leftBytes >= warningBytes(usage) * PRESSURE_FACTOR) return Number.POSITIVE_INFINITY
  return Math.max(leftBytes, clamp(usage.sizeBytes * LARGE_HISTORY_FRACTION, LARGE_HISTORY_BYTES))
}

/** The available space below which the application is warned. */
export const warningBytes = ({ sizeBytes }: DiskUsage): number =>
  Math.min(MAX_WARNING_BYTES, sizeBytes * WARNING_FRACTION)

/** The space that is kept for starting, deleting and compacting. */
export const reserveBytes = ({ sizeBytes }: DiskUsage): number =>
  sizeBytes < MIN_RESERVING_DISK_BYTES ? 0 : clamp(sizeBytes * RESERVE_FRACTION, RESERVE_BYTES)

/** Only half of the free pages count: some are too scattered, and each refill and delete would grow the file further. */
const writableBytes = ({ freeBytes, reservedBytes, reusableBytes, dirtyBytes }: DiskUsage): number =>
  freeBytes + reservedBytes + reusableBytes / 2 - dirtyBytes

/** Ordinary writes leave this much: the reserve, half as much for the WAL, and what a delete of everything adds. */
function floorBytes(usage: DiskUsage, writeClass: WriteClass = 'ordinary'): number {
  const { reserves, deleteShare } = FLOORS[writeClass]
  return reserves * reserveBytes(usage) + deleteShare * Math.min(usage.inUseBytes * DELETE_FRACTION, MAX_DELETE_BYTES)
}

const freeAfterCheckpoint = ({ freeBytes, reusableBytes, dirtyBytes }: DiskUsage): number =>
  freeBytes - Math.max(0, dirtyBytes - reusableBytes)

/** Whether the reserve file should exist. The gap between the thresholds is wider than the file. */
export function wantsReserveFile(usage: DiskUsage): boolean {
  const [leftBytes, wantedBytes] = [freeAfterCheckpoint(usage), reserveBytes(usage)]
  if (usage.reservedBytes > 0) return leftBytes >= Math.max(wantedBytes / 4, WAL_ROOM_BYTES)
  return wantedBytes > 0 && leftBytes >= 2 * wantedBytes + WAL_ROOM_BYTES && leftBytes < AMPLE_BYTES
}

/** How a write fits beside the reserve, after the `inFlightBytes` of admitted writes that are not applied yet. */
export function fitOnDisk(
  usage: DiskUsage,
  costBytes: number,
  inFlightBytes: number,
  writeClass: WriteClass = 'ordinary',
): Fit {
  const { freeBytes, dirtyBytes, reservedBytes } = usage
  const keptBytes = reserveBytes(usage)
  if (keptBytes === 0) return 'well'
  // What stays outside the database file, even if no write finds free pages there.
  const outsideBytes = freeBytes + reservedBytes - dirtyBytes - 2 * inFlightBytes
  const roomBytes = usage.arePagesPinned ? outsideBytes : writableBytes(usage) - 2 * inFlightBytes
  const spareBytes = roomBytes - WRITE_FACTOR * costBytes - floorBytes(usage, writeClass)
  if (spareBytes < 0) return 'full'
  // The WAL cannot use the reserve file's space before that is released.
  if (outsideBytes - reservedBytes - costBytes < APPEND_SLACK_BYTES) return 'full'
  if (outsideBytes < outsideFloorBytes(usage, costBytes)) return 'full'
  return spareBytes < 2.5 * keptBytes || outsideBytes - costBytes < 2 * keptBytes ? 'tight' : 'well'
}

/**
 * What a write needs outside the database file: half the reserve, and for a large one the room to log and copy its
 * delete. Draining a backlog can grow the file into that room, and a defragmentation may never fit. So beside many free
 * pages, where the file seldom grows, the half of the reserve also serves as the WAL's room.
 */
function outsideFloorBytes(usage: DiskUsage, costBytes: number): number {
  const halfReserveBytes = reserveBytes(usage) / 2
  if (!needsAdjacentPages(costBytes)) return halfReserveBytes
  const isShared = hasManyFreePages(usage) && !usage.arePagesPinned
  const keptBytes = isShared ? Math.max(halfReserveBytes, APPEND_SLACK_BYTES) : halfReserveBytes + APPEND_SLACK_BYTES
  // The value itself may grow the file too.
  return keptBytes + (1 + DELETE_FACTOR) * costBytes
}

const hasManyFreePages = (usage: DiskUsage): boolean => usage.reusableBytes >= 4 * reserveBytes(usage)

/** A key that is to be deleted. `entryBytes` is the size of its entries in secondary indexes. */
export type DeletedRecord = { readonly keyBytes: number; readonly storedBytes: number; readonly entryBytes: number }

/**
 * A bound on what deleting a key adds to the database until the next compaction. New records may leave their pages half
 * empty, and so count twice. A shared page that grows at all may split, which doubles its values. A large value is
 * copied into the pages of earlier ones, unless a snapshot holds those.
 */
export function deleteCostBytes({ keyBytes, storedBytes, entryBytes }: DeletedRecord, arePagesPinned: boolean): number {
  const addedBytes = 2 * (2 * keyBytes + TOMBSTONE_BYTES + entryBytes)
  const recordBytes = keyBytes + storedBytes
  if (arePagesPinned) return addedBytes + Math.min(3 * recordBytes, recordBytes + PAGE_BYTES) + keyBytes
  if (recordBytes < SHARED_PAGE_BYTES.surely) return addedBytes + recordBytes
  if (recordBytes < SHARED_PAGE_BYTES.perhaps) return addedBytes + PAGE_BYTES
  return addedBytes + keyBytes + storedBytes * DELETE_FRACTION
}

/** What a delete takes beyond that while it runs: the copies of the last few commits. */
export const deleteWorkingBytes = (keyCount: number, largestBytes: number): number =>
  DELETE_FACTOR * Math.max(largestBytes, Math.min(keyCount * PAGE_BYTES, MAX_COPIED_BYTES))

/** What deletes may take: all but the room of the WAL, which must still log the compaction that frees them. */
export function deleteRoomBytes(usage: DiskUsage | undefined): number {
  if (usage === undefined || reserveBytes(usage) === 0) return Number.POSITIVE_INFINITY
  const { freeBytes, reservedBytes, reusableBytes, arePagesPinned, dirtyBytes } = usage
  return freeBytes + reservedBytes + (arePagesPinned ? 0 : reusableBytes) - dirtyBytes - WAL_ROOM_BYTES
}

/** Whether a copy of this value needs adjacent free pages. */
export const needsAdjacentPages = (storedBytes: number): boolean => storedBytes > PAGE_BYTES

/** How far commits may grow the database file. Free pages do not count: they may be scattered, or too recently freed. */
export function growthRoomBytes(usage: DiskUsage | undefined): number {
  if (usage === undefined || reserveBytes(usage) === 0) return Number.POSITIVE_INFINITY
  return usage.freeBytes + usage.reservedBytes - reserveBytes(usage) - WAL_ROOM_BYTES
}

/**
 * Whether a snapshot may be staged further, beside the state that it replaces. This is more lenient than `fitOnDisk`, so
 * that an empty disk takes all that a disk of its size has admitted.
 */
export function hasRoomToStage(usage: DiskUsage | undefined, pendingBytes: number, totalBytes: number): boolean {
  if (usage === undefined || reserveBytes(usage) === 0) return true
  const { freeBytes, reservedBytes, dirtyBytes } = usage
  const keptBytes = reserveBytes(usage)
  // The free pages may be too scattered for the values, which then grow the file.
  if (freeBytes < Math.max(keptBytes / 4, APPEND_SLACK_BYTES)) return false
  const reusableBytes = usage.arePagesPinned ? 0 : usage.reusableBytes
  const leftBytes = freeBytes + reusableBytes - dirtyBytes - pendingBytes * COPY_FACTOR
  // After a delete, a small snapshot is what frees the disk, so it may use the reserve.
  if (totalBytes <= keptBytes / 2 && leftBytes >= APPEND_SLACK_BYTES) return true
  return leftBytes + reservedBytes >= keptBytes + WAL_ROOM_BYTES
}

/** Whether the database's free pages leave the WAL too little room. A large delete on a full disk grows the file. */
function isBloated(usage: DiskUsage): boolean {
  const isWalShort = freeAfterCheckpoint(usage) + usage.reservedBytes < 4 * reserveBytes(usage)
  return isWalShort && hasManyFreePages(usage)
}

const hasRoomToDefragment = ({ inUseBytes, dirtyBytes, freeBytes }: DiskUsage): boolean =>
  (inUseBytes + dirtyBytes) * COPY_FACTOR <= freeBytes

/** Only a defragmentation shrinks the file, and its compact copy must fit beside the old one. */
export const wantsDefragmentation = (usage: DiskUsage): boolean => isBloated(usage) && hasRoomToDefragment(usage)

/**
 * The budget of history while writes are rejected. Even beside many free pages, history may be all that keeps a
 * defragmentation's copy from fitting. It is measured in records, which may fill only a fraction of their pages.
 */
export function historyBudgetWhileRejecting(usage: DiskUsage): number {
  if (isBloated(usage) && !hasRoomToDefragment(usage)) return usage.inUseBytes * MIN_PAGE_FILL
  return Math.max(reserveBytes(usage), usage.inUseBytes) / 2
}

/**
 * The most that checkpoints may have to write. A delete moves each value into the history, and the database can reuse
 * its old pages only a few commits later. So on a nearly full disk, a large delete fits only in small steps.
 */
export const dirtyBudgetBytes = (usage: DiskUsage | undefined): number => Math.max(MIB / 4, growthRoomBytes(usage) / 8)
