/** Bounds what a delete takes of the disk before a compaction frees anything, by a time-sliced scan of its keys. */
import { latin1 } from '../../../platform/base/index.ts'
import type { Clock } from '../../../platform/world/index.ts'
import type { Replica } from '../../../replication/replica/index.ts'
import { deleteCostBytes, deleteWorkingBytes, needsAdjacentPages } from './disk-budget.ts'

/** The cost of a delete's first keys is noted whenever their number has grown by this factor. */
const NOTE_FACTOR = 1.05

export type DeletionCost = {
  readonly keyCount: number
  readonly costBytes: number
  /** How many of the first keys can be deleted within this room. */
  readonly keysWithin: (roomBytes: number) => number
  /** The large values that one commit copies, which may grow the file however many free pages it has. */
  readonly growthBytes: number
  readonly keysGrowingWithin: (roomBytes: number) => number
  readonly largestBytes: number
}

export type ScannedStore = Pick<Replica['store'], 'scanDeletion' | 'sizeOfEntries' | 'countOfEntries' | 'hasIndexes'>

export type DeletionTarget = Parameters<ScannedStore['scanDeletion']>[0][number]

/** What a scan runs on. `store` returns undefined once the replica has closed. */
export type ScanHost = { readonly clock: Clock; readonly store: () => ScannedStore | undefined }

/** Calls back at once after a short scan. A long one ends early if the store is closed or replaced. */
export function scanKeys(
  host: ScanHost,
  targets: readonly DeletionTarget[],
  visit: Parameters<ScannedStore['scanDeletion']>[1],
  done: (isComplete: boolean) => void,
): void {
  const store = host.store()
  if (store === undefined) return done(false)
  const work = store.scanDeletion(targets, visit)
  const step = (): void => {
    if (host.store() !== store) done(false)
    else if (work.next().done === true) done(true)
    else host.clock.setTimer(0, step)
  }
  return step()
}

/** Calls back with undefined if the scan has ended early. */
export function measureDeletion(
  host: ScanHost,
  targets: readonly DeletionTarget[],
  arePagesPinned: boolean,
  done: (cost: DeletionCost | undefined) => void,
): void {
  const store = host.store()
  const notes: { readonly keyCount: number; readonly costBytes: number; readonly growthBytes: number }[] = []
  let [keyCount, lastingBytes, largestBytes] = [0, 0, 0]
  // Ranges and leases are deleted in time slices, but all single keys of a transaction are copied in one commit.
  const singleKeys = new Set(
    targets.flatMap((target) => ('key' in target && target.rangeEnd.length === 0 ? [latin1(target.key)] : [])),
  )
  const hasSingleKeys = singleKeys.size > 0
  let [copiedBytes, growthBytes] = [0, 0]
  const costSoFar = (): number => lastingBytes + Math.max(copiedBytes, deleteWorkingBytes(keyCount, largestBytes))
  const visit = (key: Uint8Array, value: Uint8Array, storedBytes: number): boolean => {
    const entryBytes = store?.sizeOfEntries(key, value) ?? 0
    keyCount++
    lastingBytes += deleteCostBytes({ keyBytes: key.length, storedBytes, entryBytes }, arePagesPinned)
    largestBytes = Math.max(largestBytes, storedBytes)
    if (hasSingleKeys) copiedBytes += storedBytes
    if (hasSingleKeys && needsAdjacentPages(storedBytes) && singleKeys.has(latin1(key))) growthBytes += storedBytes
    if (keyCount >= (notes.at(-1)?.keyCount ?? 0) * NOTE_FACTOR)
      notes.push({ keyCount, costBytes: costSoFar(), growthBytes })
    return true
  }
  const keysWithin = (roomBytes: number): number =>
    notes.findLast(({ costBytes }) => costBytes <= roomBytes)?.keyCount ?? 0
  const keysGrowingWithin = (roomBytes: number): number =>
    notes.findLast((note) => note.growthBytes <= roomBytes)?.keyCount ?? 0
  scanKeys(host, targets, visit, (isComplete) =>
    done(
      isComplete
        ? { keyCount, costBytes: costSoFar(), keysWithin, growthBytes, keysGrowingWithin, largestBytes }
        : undefined,
    ),
  )
}
