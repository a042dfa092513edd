/** The client's cache of server values, overlaid with its pending writes. It is in memory, so reads are synchronous. */
import type { EntryKey, EntryUpdate, EntryValue, Name, LocalWrite, WriteDot } from './types.ts'

/** A CRDT entry's values as the application sees them, each with the id of the write that produced it. */
export type VisibleEntry = {
  readonly values: readonly EntryValue[]
  readonly sum: bigint
  /** Also true for a counter that has only pending increments, and so no values. */
  readonly exists: boolean
}

export interface EntryCache {
  readonly cells: ReadonlyMap<EntryKey, readonly EntryValue[]>
  readonly seen: ReadonlyMap<string, number>
  /** The keys under a prefix that have cached values or pending writes. */
  keysOf(prefix: EntryKey): readonly EntryKey[]
  visibleEntry(entryKey: EntryKey): VisibleEntry
  /** The pending local writes to a CRDT entry, oldest first. */
  pendingWrites(entryKey: EntryKey): Iterable<LocalWrite>
  includes(name: Name): boolean
  /** Applies a complete update from the pull stream to the cache. Returns the keys of deleted entries. */
  applyUpdate(
    cells: ReadonlyMap<EntryKey, EntryUpdate['values']>,
    seen: readonly WriteDot[],
    isReset: boolean,
  ): readonly EntryKey[]
  addPending(write: LocalWrite): void
  removePending(write: LocalWrite): void
  clear(): void
}

export const nameOf = ({ run: actorId, number }: WriteDot): Name => `${actorId}/${number}`
export const localName = (id: number): Name => `~${id}`

export function writeNameOf(name: Name): WriteDot | undefined {
  const [actorId = '', number] = name.split('/')
  return number === undefined ? undefined : { run: actorId, number: Number(number) }
}

export function createEntryCache(): EntryCache {
  const cells = new Map<EntryKey, readonly EntryValue[]>()
  const seen = new Map<string, number>()
  /** Pending local writes by CRDT entry and write id, in order, with each entry's highest write id. */
  const own = new Map<EntryKey, { readonly writes: Map<number, LocalWrite>; readonly last: number }>()
  const withPendingWrites = (entryKey: EntryKey): Iterable<LocalWrite> => own.get(entryKey)?.writes.values() ?? []

  return {
    cells,
    seen,
    keysOf: (prefix) =>
      Array.from(new Set([...cells.keys(), ...own.keys()])).filter((entryKey) => entryKey.startsWith(prefix)),
    visibleEntry(entryKey) {
      let values = cells.get(entryKey) ?? []
      let added: bigint | undefined
      for (const write of withPendingWrites(entryKey)) {
        if (write.kind === 'add') {
          added = (added ?? 0n) + BigInt(write.amount)
          continue
        }
        const name = write.name ?? localName(write.id)
        values = values.filter((item) => !write.seen.includes(item.name))
        if (write.kind === 'put') values = [{ name, value: write.value, timeMs: write.timeMs, sum: 0n }, ...values]
        // Deleting a counter discards earlier increments.
        else added = undefined
      }
      const sum = values.reduce((total, item) => total + item.sum, added ?? 0n)
      return { values, sum, exists: values.length > 0 || added !== undefined }
    },
    pendingWrites: withPendingWrites,
    includes(name) {
      const write = writeNameOf(name)
      return write !== undefined && (seen.get(write.run) ?? 0) >= write.number
    },
    applyUpdate(changed, dots, isReset) {
      const removedKeys: EntryKey[] = []
      if (isReset) {
        seen.clear()
        for (const entryKey of Array.from(cells.keys()))
          if (!changed.has(entryKey) && cells.delete(entryKey)) removedKeys.push(entryKey)
      }
      for (const { run: actorId, number } of dots) seen.set(actorId, Math.max(number, seen.get(actorId) ?? 0))
      for (const [entryKey, values] of changed) {
        if (values.length > 0) cells.set(entryKey, values)
        else if (cells.delete(entryKey)) removedKeys.push(entryKey)
      }
      return removedKeys
    },
    addPending(write) {
      const { writes, last } = own.get(write.cell) ?? { writes: new Map<number, LocalWrite>(), last: 0 }
      const isLate = write.id < last && !writes.has(write.id)
      writes.set(write.id, write)
      const ordered = isLate ? new Map(Array.from(writes).sort(([a], [b]) => a - b)) : writes
      own.set(write.cell, { writes: ordered, last: Math.max(last, write.id) })
    },
    removePending({ cell: entryKey, id }) {
      const writes = own.get(entryKey)?.writes
      writes?.delete(id)
      if (writes?.size === 0) own.delete(entryKey)
    },
    clear() {
      cells.clear()
      seen.clear()
      own.clear()
    },
  }
}
