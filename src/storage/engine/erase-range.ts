/**
 * Erases a Raft group from the store: its keys over several commits, then its applied index. The index goes last, so
 * that keys left by a crash still belong to a group.
 */
import { compareBytes, type GroupId } from '../../platform/base/index.ts'
import { FIRST_DATA_SLOT, type Store } from '../../platform/world/index.ts'
import type { Committer } from './committer.ts'
import { removeIndex } from './metadata.ts'
import type { RouteChanges } from './route-changes.ts'
import { overlaps, slotRangesOf, reroute, type SlotRange, type Routes } from './routes.ts'

const PAIRS_PER_COMMIT = 1024

export type ErasureContext = {
  readonly store: Store
  readonly committer: Committer
  readonly changes: RouteChanges
}

/**
 * Erases a group's key range. Earlier write batches must be flushed first, and none may touch the range until `done`.
 */
export function eraseRange(
  context: ErasureContext,
  group: GroupId,
  { start, end }: Pick<SlotRange, 'start' | 'end'>,
  done: () => void,
): void {
  const { store, committer, changes } = context
  const options = { reverse: false, exclusive: false, limit: PAIRS_PER_COMMIT, until: end, keysOnly: true }

  const removeSome = (): void => {
    for (const part of slotRangesOf(changes.routes, start, end)) {
      const found = store.read(part.slot, part.start, options).filter(({ key }) => compareBytes(key, part.end) < 0)
      if (found.length === 0) continue
      committer.push({
        write(transaction) {
          for (const { key } of found) transaction.remove(part.slot, key)
        },
        done: removeSome,
      })
      return
    }
    changes.push({
      make: (before) => withoutSlot(changes, before, start, end),
      write: (transaction) => removeIndex(transaction, group),
      done,
    })
  }
  removeSome()
}

/**
 * Maps an erased key range back to the first slot (LMDB database), freeing the others. Skipped if the first slot has
 * garbage or staged restore data in that range, which would become visible.
 */
function withoutSlot(changes: RouteChanges, before: Routes, start: Uint8Array, end: Uint8Array): Routes {
  const isInFirst = (part: SlotRange): boolean => part.slot === FIRST_DATA_SLOT
  if (slotRangesOf(before, start, end).every(isInFirst)) return before
  if ([...before.garbage, ...changes.staged].some((part) => isInFirst(part) && overlaps(part, start, end)))
    return before
  const { routes, garbage } = reroute(before, start, end, FIRST_DATA_SLOT)
  // The erased range's keys in the first slot (LMDB database) are already deleted. Listing them as garbage would later
  // delete new keys too.
  return { routes, garbage: garbage.filter((part) => before.garbage.includes(part) || !isInFirst(part)) }
}
