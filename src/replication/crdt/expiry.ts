/** Removes expired CRDT values through ordinary writes. A removal names the expired dots, so later writes survive. */
import { concatBytes, EMPTY, workSlice } from '../../platform/base/index.ts'
import type { Timer } from '../../platform/world/index.ts'
import type { Draft } from './draft.ts'
import { updateExpiryIndex, hasTtl, isExpiryIndexComplete, nextExpirations, writeTime } from './ttl.ts'
import { entryRange, entryPrefixBytes, decodeValues, recordKey, type CrdtState } from './state.ts'
import type { Writes } from './writes.ts'

/** Maximum expirations per log entry. */
const MAX_EXPIRATIONS_PER_ENTRY = 500
/** How often the replica's TTL clock is persisted while any value has a TTL. A restart resumes from the stored time. */
const PERSIST_CLOCK_MS = 10_000
const RETRY_MS = 1_000
const SLICE = { maxMs: 5, maxSteps: 1_000 } as const
const ZERO: Uint8Array = new Uint8Array(1)

export interface Expiry {
  /** Reschedules the expiry timer. Call after storing each log entry. */
  onStored(draft: Pick<Draft, 'cells'>): void
  /** Rebuilds the expiry index. Call after a full-state merge. */
  onStateReplaced(): void
  close(): void
}

export function createExpiry(state: CrdtState, writes: Pick<Writes, 'add'>, isReplacing: () => boolean): Expiry {
  const { options, environment } = state
  const { world, engine } = environment
  let timer: Timer | undefined
  let isBusy = false

  const schedule = (inMs: number, action: () => void): void => {
    timer?.cancel()
    timer = world.clock.setTimer(inMs, () => {
      if (!state.isClosed && !isReplacing()) action()
    })
  }
  const scheduleNext = (): void => {
    if (state.isClosed || isBusy || isReplacing()) return
    const [first] = nextExpirations(state, 1)
    if (first === undefined) timer?.cancel()
    // Round the delay up: a timer may fire a fraction of a millisecond early, and the value would never be seen as
    // expired.
    else schedule(Math.min(PERSIST_CLOCK_MS, Math.max(0, Math.ceil(first.endsMs - state.nowMs()))), expireDue)
  }

  const expireDue = (): void => {
    if (engine.underPressure) return schedule(RETRY_MS, expireDue)
    engine.applyBatch(options.group, engine.appliedIndex(options.group), (writer) =>
      writeTime(state, writer, isExpiryIndexComplete(state)),
    )
    const nowMs = state.nowMs()
    const due = nextExpirations(state, MAX_EXPIRATIONS_PER_ENTRY).filter(({ endsMs }) => endsMs <= nowMs)
    if (due.length === 0) return scheduleNext()
    isBusy = true
    return writes.add({
      sizeBytes: due.reduce((sum, { cell }) => sum + 64 + cell.length, 0),
      make: (draft) => due.flatMap(({ cell, dot }) => draft.write(state.run, { type: 'end', cell, dot }, nowMs) ?? []),
      done({ ok }) {
        isBusy = false
        if (ok) scheduleNext()
        else if (!state.isClosed) schedule(RETRY_MS, expireDue)
      },
    })
  }

  /** Rebuilds the expiry index, which a full-state merge drops, in one time slice per turn. */
  const rebuildIndex = (from: Uint8Array): void => {
    if (state.isClosed || isReplacing()) return
    isBusy = true
    if (engine.underPressure) return schedule(RETRY_MS, () => rebuildIndex(from))
    const cursor = engine.scan(recordKey(options, 'cell', from), entryRange(options).end)
    let last = from
    let isDone = false
    engine.applyBatch(options.group, engine.appliedIndex(options.group), (writer) => {
      isDone = workSlice(
        () => world.clock.monotonicMs(),
        SLICE,
        () => {
          if (!cursor.next()) return true
          last = cursor.key.slice(entryPrefixBytes(options))
          updateExpiryIndex(state, writer, { key: last, before: [], held: decodeValues(cursor.value) })
          return false
        },
      )
      if (isDone) writeTime(state, writer, true)
    })
    cursor.close()
    if (!isDone) return world.endOfTurn(() => rebuildIndex(concatBytes([last, ZERO])))
    isBusy = false
    return scheduleNext()
  }

  const start = (): void => {
    isBusy = false
    if (isExpiryIndexComplete(state)) scheduleNext()
    else rebuildIndex(EMPTY)
  }
  start()
  return {
    onStored({ cells }) {
      for (const { held } of cells.values()) if (held.some(hasTtl)) return scheduleNext()
    },
    onStateReplaced: start,
    close: () => timer?.cancel(),
  }
}
