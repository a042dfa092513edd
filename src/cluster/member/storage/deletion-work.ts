/**
 * Bounds the index entries that one command deletes. The applier works in time slices, but every later write and
 * linearizable read of the space waits for the whole command. The check precedes the proposal, so old logs replay unchanged.
 */
import { failure, type Failure } from '../../../platform/base/index.ts'
import { LIMITS } from '../limits.ts'
import { scanKeys, type DeletionTarget, type ScanHost } from './deletion-cost.ts'

/** Calls back with how many of the first keys one command may delete, or with undefined if it may delete all. */
export function limitDeletion(
  host: ScanHost,
  targets: readonly DeletionTarget[],
  done: (maxKeys: number | undefined) => void,
): void {
  const store = host.store()
  if (store?.hasIndexes() !== true) return done(undefined)
  let [keyCount, entryCount] = [0, 0]
  // Any single key can be deleted.
  const isWithinLimit = (): boolean => keyCount <= 1 || entryCount <= LIMITS.maxDeletedEntries
  const visit = (key: Uint8Array, value: Uint8Array): boolean => {
    keyCount++
    entryCount += store.countOfEntries(key, value)
    return isWithinLimit()
  }
  return scanKeys(host, targets, visit, () => done(isWithinLimit() ? undefined : keyCount - 1))
}

/** etcd's clients show no hint, so the message has the remedy. */
export const tooManyEntries = (maxKeys: number): Failure =>
  failure(
    'request-too-large',
    `nothing was deleted: these keys have more than ${LIMITS.maxDeletedEntries} index entries, and all other calls would wait for their removal. Use view.deleteMany(range) or skein del --batches, which are not atomic, or delete about ${maxKeys} keys at a time`,
    { maxKeys },
  )
