/**
 * Returns values that the servers have lost, as by a restore, to the application: this client may have the only copy.
 *
 * A value that is missing from a server's full state was overwritten or deleted if the server's version vector includes
 * its dot. Otherwise that server never had it. It may merely lag, so within one generation of the space the loss is
 * only suspected until a server confirms that no replica has the write.
 * The client does not rewrite such values itself: the restore may have been meant to remove them.
 */
import { nameOf, writeNameOf, type EntryCache, type VisibleEntry } from './cache.ts'
import { splitKey } from './keys.ts'
import { stage, type Records } from './records.ts'
import type { OfflineState } from './state.ts'
import type { EntryKey, LocalWrite, Loss, Name, PushWrite, RejectedWrite } from './types.ts'

const MAX_SUSPECTS_PER_QUERY = 1_000
const LOST = 'lost: the servers lack this value, as after a restore'

/** What the application saw before a full state replaced the cache, and the cache's version vector. */
export type CacheSnapshot = { readonly entries: ReadonlyMap<EntryKey, VisibleEntry>; readonly vector: readonly Name[] }

export function snapshotOf(cache: EntryCache): CacheSnapshot {
  return {
    entries: new Map(Array.from(cache.cells.keys(), (cell) => [cell, cache.visibleEntry(cell)])),
    vector: Array.from(cache.seen, ([run, number]) => nameOf({ run, number })),
  }
}

/** Call it once the full state is applied, and retained writes are queued for resending. */
export function reportLostValues(state: OfflineState, { entries, vector }: CacheSnapshot, records: Records): void {
  const { cache, rejected } = state
  const isMissing = (dot: Name): boolean => !cache.includes(dot)
  const missingDots = vector.filter(isMissing)
  // The client drops its version vector when the generation changes.
  const isSuspected = vector.length > 0
  const reported = new Set(Array.from(rejected.values(), ({ write, loss }) => loss && write.cell))
  const report = (write: Omit<LocalWrite, 'id' | 'seen'>, loss: Loss): void => {
    const id = state.identity.nextId
    state.identity = { ...state.identity, nextId: id + 1 }
    stage.identity(records, state.identity)
    save(state, { id, write: { ...write, id, seen: [] }, why: LOST, loss: { ...loss, isSuspected } }, records)
  }
  for (const [cell, before] of entries) {
    const { type, map } = splitKey(cell)
    // The application can neither read nor write the fields of a map.
    if (map !== '') continue
    // A local write without a dot is still pending, and so still visible.
    const missing = before.values.filter(({ name }) => isMissing(name))
    if (type !== 'COUNTER') {
      // Oldest first, so that rewriting siblings in order leaves the latest.
      for (const { name, value, timeMs } of missing.toReversed())
        if (!holds(cache, cell, value)) report({ cell, kind: 'put', value, amount: '0', timeMs }, { dots: [name] })
      continue
    }
    const now = cache.visibleEntry(cell)
    const isDeleted = missing.length === 0 && now.values.length === 0
    // A counter has no dot for each increment, so any missing write may have been one.
    const dots = [...missing.map(({ name }) => name), ...missingDots]
    if (isDeleted || dots.length === 0 || before.sum === now.sum || reported.has(cell)) continue
    const amount = String(before.sum - now.sum)
    report({ cell, kind: 'add', value: '', amount, timeMs: 0 }, { dots, sum: String(before.sum) })
  }
}

/** Withdraws the reports of values that are back, and lowers those of counters. Call it after each cache update. */
export function reviseLostValues(state: OfflineState, records: Records): void {
  const { cache, rejected } = state
  for (const item of rejected.values()) {
    const { id, write, loss } = item
    if (loss === undefined) continue
    const reportedAmount = BigInt(write.amount)
    const amount = BigInt(loss.sum ?? 0) - cache.visibleEntry(write.cell).sum
    const isRewritten = write.kind === 'add' ? amount * reportedAmount <= 0n : holds(cache, write.cell, write.value)
    if (isRewritten || loss.dots.every((dot) => cache.includes(dot))) {
      rejected.delete(id)
      stage.notRefused(records, id)
    } else if (amount ** 2n < reportedAmount ** 2n)
      save(state, { ...item, write: { ...write, amount: String(amount) } }, records)
  }
}

export const isSuspect = ({ loss }: RejectedWrite): boolean => loss?.isSuspected === true

export type LossQuery = {
  /** A write that depends on the missing dots. In a batch that it cannot take, a server lists those that it lacks. */
  readonly write: PushWrite
  /** Confirms or withdraws the reports, given the dots that no replica has. */
  resolve(lacking: readonly Name[], records: Records): void
}

/** Builds the query for the next suspected losses, if there are any. */
export function nextLossQuery(state: OfflineState): LossQuery | undefined {
  const suspects = Array.from(state.rejected.values()).filter(isSuspect).slice(0, MAX_SUSPECTS_PER_QUERY)
  const cell = suspects[0]?.write.cell
  if (cell === undefined) return undefined
  const dots = new Set(suspects.flatMap(({ loss }) => loss?.dots ?? []))
  const seen = Array.from(dots).flatMap((dot) => writeNameOf(dot) ?? [])
  return {
    write: { cell, kind: 'remove', value: '', amount: '0', timeMs: 0, seen, own: [] },
    resolve(lacking, records) {
      for (const { id } of suspects) {
        const item = state.rejected.get(id)
        if (item?.loss?.dots.some((dot) => lacking.includes(dot)) === true)
          save(state, { ...item, loss: { ...item.loss, isSuspected: false } }, records)
        else if (state.rejected.delete(id)) stage.notRefused(records, id)
      }
    },
  }
}

const holds = (cache: EntryCache, cell: EntryKey, value: string): boolean =>
  cache.visibleEntry(cell).values.some((held) => held.value === value)

function save({ rejected }: OfflineState, item: RejectedWrite, records: Records): void {
  rejected.set(item.id, item)
  stage.refused(records, item)
}
