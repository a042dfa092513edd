/**
 * Retains acknowledged writes while only one replica is known to have them, and resends them if its disk is lost.
 * Resending does not resurrect values that others have since deleted or replaced.
 */
import { fromBase64, startsWith, utf8 } from '../../platform/base/index.ts'
import { partsOf } from './keys.ts'
import type { Records } from './records.ts'
import { note } from './records.ts'
import type { DeviceState } from './state.ts'
import type { CellKey, Name, OwnWrite } from './types.ts'

/** Bounds the scan on each cache update. Older writes are dropped, and then depend on one replica's disk. */
const MOST_KEPT = 4_096

/** Removes a write from the overlay once the cache has it, and retains it if it may be on one replica only. */
export function arrived(state: DeviceState, write: OwnWrite, records: Records): void {
  const { id, batch = 0 } = write
  // Writes that were never persisted locally are not retained.
  const isAlone = batch > state.identity.safe && !state.unstored.has(id)
  lift(state, write, records)
  if (isAlone) keep(state, withLife(state, write), records)
}

/** Reconciles pending and retained writes with the cache. Call it after each cache update. */
export function followNews(state: DeviceState, records: Records): void {
  const { writes, kept, mirror } = state
  for (const write of Array.from(writes.values()))
    if (write.name !== undefined && mirror.includes(write.name)) arrived(state, write, records)
  const lost: OwnWrite[] = []
  for (const write of Array.from(kept.values()))
    if (write.name !== undefined && mirror.includes(write.name)) keep(state, write, records)
    else lost.push(write)
  bringBack(state, lost, records)
}

/** Drops all retained writes: they are replicated, or can no longer be probed. */
export function keepNothing({ kept }: Pick<DeviceState, 'kept'>, records: Records): void {
  for (const id of kept.keys()) note.notKept(records, id)
  kept.clear()
}

/** Moves retained writes back to the pending ones, in their original order. */
export function bringBack(state: DeviceState, some: readonly OwnWrite[], records: Records): void {
  const { writes, kept, mirror } = state
  if (some.length === 0) return
  for (const write of some) {
    kept.delete(write.id)
    note.notKept(records, write.id)
    writes.set(write.id, write)
    mirror.lay(write)
    note.write(records, write)
  }
  const ordered = Array.from(writes.values()).sort((a, b) => a.id - b.id)
  writes.clear()
  for (const write of ordered) writes.set(write.id, write)
}

export function lift({ writes, unstored, mirror }: DeviceState, write: OwnWrite, records: Records): void {
  writes.delete(write.id)
  unstored.delete(write.id)
  mirror.lift(write)
  note.noWrite(records, write.id)
}

function keep(state: DeviceState, write: OwnWrite, records: Records): void {
  const { kept, mirror } = state
  const { id, cell } = write
  const held = new Set(mirror.cells.get(cell)?.map(({ name }) => name))
  const now = isFollowed(state, cell) ? leftOf(write, held) : write
  if (now === kept.get(id)) return
  if (now === undefined) {
    kept.delete(id)
    note.notKept(records, id)
  } else {
    kept.set(id, now)
    note.kept(records, now)
    const [oldest = id] = kept.keys()
    if (kept.size <= MOST_KEPT) return
    kept.delete(oldest)
    note.notKept(records, oldest)
  }
}

/** Whether the entry is under a subscribed prefix. A client may also write outside its prefixes. */
function isFollowed({ identity }: DeviceState, cell: CellKey): boolean {
  const name = fromBase64(partsOf(cell).name)
  return name !== undefined && identity.keep.some((prefix) => startsWith(name, utf8(prefix)))
}

/** Binds an increment to its counter generation, so that deleting the counter also discards the increment. */
function withLife({ mirror }: DeviceState, write: OwnWrite): OwnWrite {
  const { kind, name, cell, seen } = write
  if (kind !== 'add' || seen.length > 0) return write
  const lives = mirror.cells.get(cell)?.map((life) => life.name) ?? []
  return { ...write, seen: lives.filter((life) => life === name || !lives.includes(name ?? '')) }
}

/** The part of a write to redo if it is lost, given the values that its entry now holds. */
function leftOf(write: OwnWrite, held: ReadonlySet<Name>): OwnWrite | undefined {
  const { kind, name = '', seen } = write
  if (kind === 'add') return seen.some((life) => held.has(life)) ? write : undefined
  if (kind === 'remove' || held.has(name)) return write
  // The value was since replaced or removed. Keep only the removal of the values that it replaced.
  return { ...write, kind: 'remove', value: '' }
}
