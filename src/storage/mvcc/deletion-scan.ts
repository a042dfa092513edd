/** Finds the live keys that a delete would remove, before it is proposed. */
import type { SpaceId } from '../../platform/base/index.ts'
import type { Leases } from './leases.ts'
import type { Work } from './time-slice.ts'
import { stepsOf, storedKey, storedValue } from './version-encoding.ts'
import { liveVersion, versionInterval, visitLive, type VersionSource } from './versions.ts'

/** A key, a range of keys, or the keys of a lease. */
export type DeletionTarget = { readonly key: Uint8Array; readonly rangeEnd: Uint8Array } | { readonly lease: bigint }

/** Returns false to stop the scan. `storedBytes` is the size of the key's record. */
export type DeletionVisitor = (key: Uint8Array, value: Uint8Array, storedBytes: number) => boolean

type Scanned = VersionSource & { readonly space: SpaceId; readonly leases: Leases; readonly revision: number }

const STEPS_PER_SLICE = 2_000
const KEYS_PER_LOOKUP = 100

/** Visits keys in the order of their deletion. It is no snapshot: each time slice reads the newest revision. */
export function* scanDeletion(store: Scanned, targets: readonly DeletionTarget[], visit: DeletionVisitor): Work<void> {
  const { reader, space, leases } = store
  const steps = { left: STEPS_PER_SLICE }
  let isStopped = false
  const visitStored = (stored: Uint8Array): boolean => {
    isStopped ||= !visit(storedKey(stored), storedValue(stored), stored.length)
    return !isStopped
  }
  const visitKey = (key: Uint8Array): void => {
    const stored = liveVersion(reader, space, key, store.revision)
    steps.left -= stored === undefined ? 1 : stepsOf(stored)
    if (stored !== undefined) visitStored(stored)
  }
  function* pauseIfDue(): Work<void> {
    if (steps.left > 0) return
    yield
    steps.left = STEPS_PER_SLICE
  }
  function* scanLease(lease: bigint): Work<void> {
    for (let after: Uint8Array | undefined, mayBeMore = true; mayBeMore;) {
      const keys: Uint8Array[] = []
      mayBeMore = leases.visitKeys(lease, after, KEYS_PER_LOOKUP, (key) => keys.push(key))
      for (const key of keys) {
        if (isStopped) return
        visitKey(key)
        yield* pauseIfDue()
      }
      after = keys.at(-1)
    }
  }
  function* scanRange(key: Uint8Array, rangeEnd: Uint8Array): Work<void> {
    const { start, end } = versionInterval(space, key, rangeEnd)
    for (let rest: Uint8Array | undefined = start; rest !== undefined;) {
      rest = visitLive(store, { start: rest, end }, store.revision, steps, visitStored)
      yield* pauseIfDue()
    }
  }

  for (const target of targets) {
    if (isStopped) return
    if ('lease' in target) yield* scanLease(target.lease)
    else if (target.rangeEnd.length > 0) yield* scanRange(target.key, target.rangeEnd)
    else visitKey(target.key)
    yield* pauseIfDue()
  }
}
