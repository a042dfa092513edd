/**
 * Brings watchers up to date that cannot be told each entry as it is stored, because they are new, read slowly, or come
 * from another copy. Each turn does one step for one watcher.
 */
import { concatBytes, latin1, logIndex, startsWith } from '../base/index.ts'
import type { Cell } from '../wire/index.ts'
import type { Timer } from '../world/index.ts'
import { changesOf } from './answers.ts'
import type { CopyState, Mark } from './state.ts'
import { cellInterval, cellPrefixBytes, readCell, recordKey } from './state.ts'
import { includes } from './vectors.ts'
import type { WatchSink, WatchSpec } from './watch-types.ts'

/** The number of bytes that one step reads from the log, or tells of cells. */
const STEP_BYTES = 262_144
const STEP_CELLS = 1_000
const ZERO: Uint8Array = new Uint8Array(1)

export type Watcher = {
  readonly spec: WatchSpec
  readonly sink: WatchSink
  /** The cells that the watcher has yet to be told, by the text of their keys. */
  readonly dirty: Map<string, Uint8Array>
  /** Set while the watcher is being told all cells: the next ones have this prefix, and begin with this key. */
  scan: { readonly prefix: number; readonly from: Uint8Array } | undefined
  /**
   * Set while the watcher has to read the log, from the entry after this mark. Until that is done, it is not told of
   * new entries.
   */
  gap: Mark | undefined
  /** What the watcher is told next: that it begins anew, or how far it has come. */
  owes: 'reset' | 'vector' | undefined
  /** True while this copy lacks writes that the watcher has seen elsewhere. A timer ends the waiting. */
  isWaiting: boolean
  timer: Timer | undefined
  isReading: boolean
  isBlocked: boolean
  isClosed: boolean
}

/** Returns whether the watcher has been told everything, and has room for more. */
export function isIdle({ dirty, scan, gap, isWaiting, isReading, isBlocked }: Watcher): boolean {
  return dirty.size === 0 && scan === undefined && gap === undefined && !isWaiting && !isReading && !isBlocked
}

export interface WatchSteps {
  tell(watcher: Watcher, cells: readonly Cell[]): void
  /** The watcher is to be told these cells when it takes more. */
  note(watcher: Watcher, cells: readonly Cell[]): void
  /** Lets the watcher begin anew, with everything that there is. */
  restart(watcher: Watcher): void
  /** Gives the watcher a step if there is something to do for it. */
  wake(watcher: Watcher): void
  /** Goes on after the state was replaced, which stops all steps. */
  goOn(): void
}

type StepsContext = {
  readonly state: CopyState
  readonly isReplacing: () => boolean
  /** Returns the last entry that watchers were told of. */
  readonly now: () => Mark
}

export function createWatchSteps({ state, isReplacing, now }: StepsContext): WatchSteps {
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
    // The watcher goes to the end of the line.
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

  const tell = (watcher: Watcher, cells: readonly Cell[]): void => send(watcher, cells, false)

  const send = (watcher: Watcher, cells: readonly Cell[], isReset: boolean): void => {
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

  const takeDirty = (dirty: Watcher['dirty']): readonly Cell[] => {
    const cells: Cell[] = []
    let sizeBytes = 0
    for (const [name, key] of dirty) {
      if (sizeBytes >= STEP_BYTES) break
      dirty.delete(name)
      const held = readCell(engine, options, key)
      cells.push({ key, held })
      sizeBytes += held.reduce((sum, { bytes }) => sum + 64 + bytes.length, key.length)
    }
    return cells
  }

  const note = ({ dirty }: Watcher, cells: readonly Pick<Cell, 'key'>[]): void => {
    // The key may be a view of a whole frame, which would stay in memory with it. So a copy of the key is kept.
    for (const { key } of cells) dirty.set(latin1(key), key.slice())
  }

  /** Notes the next cells for a watcher that is told all of them. */
  const scanSome = (watcher: Watcher, { prefix, from }: NonNullable<Watcher['scan']>): void => {
    const { prefixes } = watcher.spec
    const wanted = prefixes[prefix]
    if (wanted === undefined) return void (watcher.scan = undefined)
    const start = recordKey(options, 'cell', from.length === 0 ? wanted : from)
    const cursor = engine.scan(start, cellInterval(options).end, { keysOnly: true })
    const cells: { readonly key: Uint8Array }[] = []
    while (cells.length < STEP_CELLS && cursor.next()) {
      const key = cursor.key.slice(cellPrefixBytes(options))
      if (!startsWith(key, wanted)) break
      cells.push({ key })
    }
    cursor.close()
    note(watcher, cells)
    const last = cells.length < STEP_CELLS ? undefined : cells.at(-1)
    watcher.scan =
      last === undefined
        ? { prefix: prefix + 1, from: new Uint8Array(0) }
        : { prefix, from: concatBytes([last.key, ZERO]) }
  }

  /**
   * Reads a slice of the log for a watcher. At the end of the log the watcher is told of new entries as they are
   * stored, so the reading comes to an end.
   */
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
