/** Catches up watchers that are new, slow or resuming from another replica: one step for one watcher per turn. */
import { concatBytes, latin1, logIndex, startsWith } from '../../platform/base/index.ts'
import type { CrdtEntry } from '../../protocol/wire/index.ts'
import type { Timer } from '../../platform/world/index.ts'
import { changesOf } from './anti-entropy-responder.ts'
import { entryRange, entryPrefixBytes, readEntry, recordKey, type CrdtState, type LogPosition } from './state.ts'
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
  gap: LogPosition | undefined
  /** The notification still to be sent to the watcher: a reset, or progress (the version vector). */
  pendingNotice: 'reset' | 'vector' | undefined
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
  deliver(watcher: Watcher, entries: readonly CrdtEntry[]): void
  /** Marks these CRDT entries dirty, to be sent when the watcher can accept them. */
  markDirty(watcher: Watcher, entries: readonly CrdtEntry[]): void
  /** Resets the watcher and resends all existing CRDT entries under its prefixes. */
  restart(watcher: Watcher): void
  wake(watcher: Watcher): void
  /** Resumes the catch-up of lagging watchers, which pauses while the result of a full-state merge is installed. */
  resume(): void
}

type CatchUpContext = {
  readonly state: CrdtState
  readonly isReplacing: () => boolean
  /** Returns the index and version vector of the last log entry dispatched to watchers. */
  readonly position: () => LogPosition
}

export function createWatchCatchUp({ state, isReplacing, position }: CatchUpContext): WatchCatchUp {
  const { options, environment } = state
  const { world, log, engine } = environment
  const ready = new Set<Watcher>()
  let isScheduled = false

  const resume = (): void => {
    if (isScheduled || ready.size === 0) return
    isScheduled = true
    world.endOfTurn(() => {
      isScheduled = false
      if (state.isClosed || isReplacing()) return
      const [next] = ready
      if (next !== undefined) step(next)
      resume()
    })
  }
  const wake = (watcher: Watcher): void => {
    ready.add(watcher)
    resume()
  }

  const step = (watcher: Watcher): void => {
    const { dirty, scan, gap, pendingNotice, isWaiting, isReading, isBlocked, isClosed } = watcher
    // Round-robin: the watcher moves to the back of the queue.
    ready.delete(watcher)
    if (isWaiting || isReading || isBlocked || isClosed) return
    if (pendingNotice === 'reset') send(watcher, [], true)
    else if (dirty.size > 0) deliver(watcher, takeDirty(dirty))
    else if (scan !== undefined) continueScan(watcher, scan)
    else if (gap !== undefined) continueLogRead(watcher, gap)
    else if (pendingNotice === 'vector') deliver(watcher, [])
    else return
    ready.add(watcher)
  }

  const deliver = (watcher: Watcher, entries: readonly CrdtEntry[]): void => send(watcher, entries, false)

  const send = (watcher: Watcher, entries: readonly CrdtEntry[], isReset: boolean): void => {
    const isCaughtUp = !isReset && watcher.dirty.size === 0 && watcher.scan === undefined && watcher.gap === undefined
    watcher.pendingNotice = isCaughtUp ? undefined : 'vector'
    const hasRoom = watcher.sink.deliver({
      cells: entries,
      vector: isCaughtUp ? position().vector : undefined,
      isReset,
      nowMs: state.nowMs(),
    })
    if (!hasRoom) watcher.isBlocked = true
  }

  const takeDirty = (dirty: Watcher['dirty']): readonly CrdtEntry[] => {
    const entries: CrdtEntry[] = []
    let sizeBytes = 0
    for (const [name, key] of dirty) {
      if (sizeBytes >= STEP_BYTES) break
      dirty.delete(name)
      const values = readEntry(engine, options, key)
      entries.push({ key, held: values })
      sizeBytes += values.reduce((sum, { bytes }) => sum + 64 + bytes.length, key.length)
    }
    return entries
  }

  const markDirty = ({ dirty }: Watcher, entries: readonly Pick<CrdtEntry, 'key'>[]): void => {
    // Copy the CRDT entry's key: it may be a view that would keep a whole network frame in memory.
    for (const { key } of entries) dirty.set(latin1(key), key.slice())
  }

  /** Continues a watcher's scan of all existing CRDT entries, queueing the next ones for delivery. */
  const continueScan = (watcher: Watcher, { prefix, from }: NonNullable<Watcher['scan']>): void => {
    const { prefixes } = watcher.spec
    const watchedPrefix = prefixes[prefix]
    if (watchedPrefix === undefined) return void (watcher.scan = undefined)
    const start = recordKey(options, 'cell', from.length === 0 ? watchedPrefix : from)
    const cursor = engine.scan(start, entryRange(options).end, { keysOnly: true })
    const entries: { readonly key: Uint8Array }[] = []
    while (entries.length < STEP_ENTRIES && cursor.next()) {
      const key = cursor.key.slice(entryPrefixBytes(options))
      if (!startsWith(key, watchedPrefix)) break
      entries.push({ key })
    }
    cursor.close()
    markDirty(watcher, entries)
    const last = entries.length < STEP_ENTRIES ? undefined : entries.at(-1)
    watcher.scan =
      last === undefined
        ? { prefix: prefix + 1, from: new Uint8Array(0) }
        : { prefix, from: concatBytes([last.key, ZERO]) }
  }

  /** Reads the next batch of the log for a lagging watcher. At the end of the log it switches to live updates. */
  const continueLogRead = (watcher: Watcher, { index: after, vector }: LogPosition): void => {
    const { index: last } = position()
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
      markDirty(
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
    watcher.pendingNotice = 'reset'
    wake(watcher)
  }

  return { deliver, markDirty, restart, wake, resume }
}
