/**
 * Retains acknowledged writes while only one replica is known to have them, and resends them if its disk is lost.
 * Resending does not resurrect values that others have since deleted or replaced.
 */
import { isUnder } from './keys.ts'
import { stage, type Records } from './records.ts'
import type { OfflineState } from './state.ts'
import type { Name, LocalWrite } from './types.ts'

/**
 * Caps the writes retained for resending, which each cache update scans. Older ones then depend on one replica's disk.
 */
const MAX_RETAINED_WRITES = 4_096

/** Removes a pending write once the cache has it, and retains it for resending if it may be on one replica only. */
export function confirmWrite(state: OfflineState, write: LocalWrite, records: Records): void {
  const { id, batch = 0 } = write
  // A write is retained for resending only if it was persisted locally and its batch is not known to be replicated.
  const isAlone = batch > state.identity.safe && !state.unstored.has(id)
  removePending(state, write, records)
  if (isAlone) keep(state, withCounterGeneration(state, write), records)
}

/** Reconciles pending and retained writes with the cache. Call it after each cache update. */
export function reconcileWrites(state: OfflineState, records: Records): void {
  const { writes, retained, cache } = state
  for (const write of Array.from(writes.values()))
    if (write.name !== undefined && cache.includes(write.name)) confirmWrite(state, write, records)
  const lost: LocalWrite[] = []
  for (const write of Array.from(retained.values()))
    if (write.name !== undefined && cache.includes(write.name)) keep(state, write, records)
    else lost.push(write)
  requeueRetained(state, lost, records)
}

/** Drops all writes retained for resending: they are replicated, or their durability can no longer be checked. */
export function dropRetained({ retained }: Pick<OfflineState, 'retained'>, records: Records): void {
  for (const id of retained.keys()) stage.notKept(records, id)
  retained.clear()
}

/** Queues acknowledged writes that the servers lost for resending, in their original order. */
export function requeueRetained(state: OfflineState, some: readonly LocalWrite[], records: Records): void {
  const { writes, retained, cache } = state
  if (some.length === 0) return
  for (const write of some) {
    retained.delete(write.id)
    stage.notKept(records, write.id)
    writes.set(write.id, write)
    cache.addPending(write)
    stage.write(records, write)
  }
  const ordered = Array.from(writes.values()).sort((a, b) => a.id - b.id)
  writes.clear()
  for (const write of ordered) writes.set(write.id, write)
}

export function removePending({ writes, unstored, cache }: OfflineState, write: LocalWrite, records: Records): void {
  writes.delete(write.id)
  unstored.delete(write.id)
  cache.removePending(write)
  stage.noWrite(records, write.id)
}

function keep(state: OfflineState, write: LocalWrite, records: Records): void {
  const { retained, cache } = state
  const { id, cell: entryKey } = write
  const held = new Set(cache.cells.get(entryKey)?.map(({ name }) => name))
  // A client may also write outside its prefixes.
  const now = isUnder(state.identity.keep, entryKey) ? residualWrite(write, held) : write
  if (now === retained.get(id)) return
  if (now === undefined) {
    retained.delete(id)
    stage.notKept(records, id)
  } else {
    retained.set(id, now)
    stage.kept(records, now)
    const [oldest = id] = retained.keys()
    if (retained.size <= MAX_RETAINED_WRITES) return
    retained.delete(oldest)
    stage.notKept(records, oldest)
  }
}

/** Binds an increment to its counter generation, so that deleting the counter also discards the increment. */
function withCounterGeneration({ cache }: OfflineState, write: LocalWrite): LocalWrite {
  const { kind, name, cell: entryKey, seen } = write
  if (kind !== 'add' || seen.length > 0) return write
  const generations = cache.cells.get(entryKey)?.map((generation) => generation.name) ?? []
  return {
    ...write,
    seen: generations.filter((generation) => generation === name || !generations.includes(name ?? '')),
  }
}

/** The part of a write to redo if it is lost, given the values that its entry now holds. */
function residualWrite(write: LocalWrite, held: ReadonlySet<Name>): LocalWrite | undefined {
  const { kind, name = '', seen } = write
  if (kind === 'add') return seen.some((generation) => held.has(generation)) ? write : undefined
  if (kind === 'remove' || held.has(name)) return write
  // The put's value was since overwritten or deleted. If it is lost, redo only its removal of the older values.
  return { ...write, kind: 'remove', value: '' }
}
