/** Catches up watchers that are new, slow or resuming from another replica: one step for one watcher per turn. */
import { concatBytes, latin1, logIndex, startsWith } from '../../platform/base/index.ts'
import type { CrdtEntry } from '../../protocol/wire/index.ts'
import type { Timer } from '../../platform/world/index.ts'
import { changesOf } from './anti-entropy-responder.ts'
import { entryRange, entryPrefixBytes, readEntry, recordKey, type CrdtState, type Mark } from './state.ts'
import { includes } from './version-vector.ts'
import type { WatchSink, WatchSpec } from './watch-types.ts'

/** Limit on the bytes read from the log or sent for a lagging watcher in one turn. */
const STEP_BYTES = 262_144
const STEP_ENTRIES = 1_000
const ZERO: Uint8Array = new Uint8Array(1)

export type Watcher = {
  readonly spec: WatchSpec
  readonly sink: WatchSink
  /** Keys of CRDT entries not yet sent to the watcher, indexed by their latin1 form. */
  readonly dirty: Map<string, Uint8Array>
  /** Position of a full scan in progress: the index of the watched prefix, and the next key. */
  scan: { readonly prefix: number; readonly from: Uint8Array } | undefined
  /** Log position after which a lagging watcher is catching up. It gets no live updates until it has. */
  gap: Mark | undefined
  /** The notification still to be sent to the watcher: a reset, or progress (the version vector). */
  owes: 'reset' | 'vector' | undefined
  /** True while this replica lacks writes that the watcher saw on another one. `timer` bounds the wait. */
  isWaiting: boolean
  timer: Timer | undefined
  isReading: boolean
  isBlocked: boolean
  isClosed: boolean
}

/** Whether the watcher is caught up and can accept more events. */
export function isIdle({ dirty, scan, gap, isWaiting, isReading, isBlocked }: Watcher): boolean {
  return dirty.size === 0 && scan === undefined && gap === undefined && !isWaiting && !isReading && !isBlocked
}

export interface WatchCatchUp {
  tell(watcher: Watcher, cells: readonly CrdtEntry[]): void
  /** Marks these CRDT entries dirty, to be sent when the watcher can accept them. */
  note(watcher: Watcher, cells: readonly CrdtEntry[]): void
  /** Resets the watcher and resends all existing CRDT entries under its prefixes. */
  restart(watcher: Watcher): void
  wake(watcher: Watcher): void
  /** Resumes the catch-up of lagging watchers, which pauses while the result of a full-state merge is installed. */
  goOn(): void
}

type StepsContext = {
  readonly state: CrdtState
  readonly isReplacing: () => boolean
  /** Returns the index and version vector of the last log entry dispatched to watchers. */
  readonly now: () => Mark
}

export function createWatchCatchUp({ state, isReplacing, now }: StepsContext): WatchCatchUp {
  const { options, environment } = state
  const { world, log, engine } = environment
  const ready = new Set<Watcher>()
  let isScheduled = false

  const goOn = (): void => {
    if (isScheduled || ready.size === 0) return
    isScheduled = true
    world.endOfTurn(() => {
      isScheduled = false
      if (state.isClosed || isReplacing()) return
      const [next] = ready
      if (next !== undefined) step(next)
      goOn()
    })
  }
  const wake = (watcher: Watcher): void => {
    ready.add(watcher)
    goOn()
  }

  const step = (watcher: Watcher): void => {
    const { dirty, scan, gap, owes, isWaiting, isReading, isBlocked, isClosed } = watcher
    // Round-robin: the watcher moves to the back of the queue.
    ready.delete(watcher)
    if (isWaiting || isReading || isBlocked || isClosed) return
    if (owes === 'reset') send(watcher, [], true)
    else if (dirty.size > 0) tell(watcher, takeDirty(dirty))
    else if (scan !== undefined) scanSome(watcher, scan)
    else if (gap !== undefined) readSome(watcher, gap)
    else if (owes === 'vector') tell(watcher, [])
    else return
    ready.add(watcher)
  }

  const tell = (watcher: Watcher, cells: readonly CrdtEntry[]): void => send(watcher, cells, false)

  const send = (watcher: Watcher, cells: readonly CrdtEntry[], isReset: boolean): void => {
    const isWhole = !isReset && watcher.dirty.size === 0 && watcher.scan === undefined && watcher.gap === undefined
    watcher.owes = isWhole ? undefined : 'vector'
    const hasRoom = watcher.sink.tell({
      cells,
      vector: isWhole ? now().vector : undefined,
      isReset,
      nowMs: state.nowMs(),
    })
    if (!hasRoom) watcher.isBlocked = true
  }

  const takeDirty = (dirty: Watcher['dirty']): readonly CrdtEntry[] => {
    const cells: CrdtEntry[] = []
    let sizeBytes = 0
    for (const [name, key] of dirty) {
      if (sizeBytes >= STEP_BYTES) break
      dirty.delete(name)
      const held = readEntry(engine, options, key)
      cells.push({ key, held })
      sizeBytes += held.reduce((sum, { bytes }) => sum + 64 + bytes.length, key.length)
    }
    return cells
  }

  const note = ({ dirty }: Watcher, cells: readonly Pick<CrdtEntry, 'key'>[]): void => {
    // Copy the CRDT entry's key: it may be a view that would keep a whole network frame in memory.
    for (const { key } of cells) dirty.set(latin1(key), key.slice())
  }

  /** Continues a watcher's scan of all existing CRDT entries, queueing the next ones for delivery. */
  const scanSome = (watcher: Watcher, { prefix, from }: NonNullable<Watcher['scan']>): void => {
    const { prefixes } = watcher.spec
    const wanted = prefixes[prefix]
    if (wanted === undefined) return void (watcher.scan = undefined)
    const start = recordKey(options, 'cell', from.length === 0 ? wanted : from)
    const cursor = engine.scan(start, entryRange(options).end, { keysOnly: true })
    const cells: { readonly key: Uint8Array }[] = []
    while (cells.length < STEP_ENTRIES && cursor.next()) {
      const key = cursor.key.slice(entryPrefixBytes(options))
      if (!startsWith(key, wanted)) break
      cells.push({ key })
    }
    cursor.close()
    note(watcher, cells)
    const last = cells.length < STEP_ENTRIES ? undefined : cells.at(-1)
    watcher.scan =
      last === undefined
        ? { prefix: prefix + 1, from: new Uint8Array(0) }
        : { prefix, from: concatBytes([last.key, ZERO]) }
  }

  /** Reads the next batch of the log for a lagging watcher. At the end of the log it switches to live updates. */
  const readSome = (watcher: Watcher, { index: after, vector }: Mark): void => {
    const { index: last } = now()
    watcher.gap = undefined
    if (after >= last) return
    watcher.isReading = true
    log.read(options.group, logIndex(after + 1), last, STEP_BYTES, (entries) => {
      watcher.isReading = false
      if (state.isClosed || watcher.isClosed) return
      if (!entries.ok) return restart(watcher)
      const { prefixes } = watcher.spec
      const changes = entries.value
        .flatMap(changesOf)
        .filter(({ dot, cell }) => !includes(vector, dot) && prefixes.some((prefix) => startsWith(cell, prefix)))
      note(
        watcher,
        changes.map(({ cell }) => ({ key: cell })),
      )
      const index = logIndex(after + entries.value.length)
      if (index < last) watcher.gap = { index, vector }
      return wake(watcher)
    })
  }

  const restart = (watcher: Watcher): void => {
    watcher.dirty.clear()
    watcher.gap = undefined
    watcher.scan = { prefix: 0, from: new Uint8Array(0) }
    watcher.owes = 'reset'
    wake(watcher)
  }

  return { tell, note, restart, wake, goOn }
}
