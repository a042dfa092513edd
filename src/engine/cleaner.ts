/**
 * Removes the pairs that no read finds any more, a few at a time: the old ones of replaced intervals, and those of
 * restores that were given up or ended by a crash.
 */
import { compareBytes, EMPTY } from '../base/index.ts'
import type { Committer } from './committer.ts'
import { isRouted, type RouteChanges } from './route-changes.ts'
import type { RoutePart } from './routes.ts'
import { FIRST_DATA_SLOT, type Store } from './store.ts'

/** The limit of old pairs that one commit removes. */
const CLEAN_PAIRS = 1024

export interface Cleaner {
  /** Goes on, if there is garbage. Call it whenever there may be more. */
  clean(): void
  close(): void
}

export function createCleaner(store: Store, committer: Committer, changes: RouteChanges): Cleaner {
  let isCleaning = false
  let isClosed = false
  const goOn = (): void => {
    isCleaning = false
    clean()
  }

  const clean = (): void => {
    const part = changes.routes.garbage.find((each) => !changes.staged.has(each))
    if (part === undefined || isCleaning || isClosed) return
    isCleaning = true
    if (isAlone(changes, part.slot)) return emptySlot(changes, part.slot, goOn)
    const keys = keysOf(store, part)
    if (keys.length === 0) return forget(changes, part, goOn)
    return committer.push({
      write(transaction) {
        for (const key of keys) transaction.remove(part.slot, key)
      },
      done: goOn,
    })
  }

  clearUnknown(store, committer, changes)
  clean()
  return {
    clean,
    close() {
      isClosed = true
    },
  }
}

/** Whether a slot holds nothing but garbage. */
function isAlone({ routes, staged }: RouteChanges, slot: number): boolean {
  return !isRouted(routes, slot) && [...staged].every((part) => part.slot !== slot)
}

function emptySlot(changes: RouteChanges, slot: number, done: () => void): void {
  // An erasure or a restore may have taken the slot while this change waited for its turn, and then the slot must stay
  // as it is. This is decided once. If the disk is full the change is made again later, and by then restores may have
  // begun that count on the slot being emptied before they fill it.
  let isStillAlone: boolean | undefined
  changes.push({
    make(before) {
      isStillAlone ??= isAlone(changes, slot)
      return isStillAlone ? { ...before, garbage: before.garbage.filter((part) => part.slot !== slot) } : before
    },
    write(transaction) {
      if (isStillAlone === true) transaction.clear(slot)
    },
    done,
  })
}

function forget(changes: RouteChanges, part: RoutePart, done: () => void): void {
  changes.push({
    make: (before) => ({ ...before, garbage: before.garbage.filter((other) => other !== part) }),
    write() {},
    done,
  })
}

function keysOf(store: Store, { slot, start, end }: RoutePart): Uint8Array[] {
  const options = { reverse: false, exclusive: false, limit: CLEAN_PAIRS, until: end, keysOnly: true }
  return store
    .read(slot, start, options)
    .map(({ key }) => key)
    .filter((key) => compareBytes(key, end) < 0)
}

/** Versions before 0.3.0 left no record of a restore that had begun, and gave each a slot of its own. */
function clearUnknown(store: Store, committer: Committer, changes: RouteChanges): void {
  for (let slot = FIRST_DATA_SLOT; slot < store.slots; slot++) {
    if (!changes.isUnused(slot)) continue
    if (store.read(slot, EMPTY, { reverse: false, exclusive: false, limit: 1 }).length === 0) continue
    committer.push({ write: (transaction) => transaction.clear(slot), done() {} })
  }
}
