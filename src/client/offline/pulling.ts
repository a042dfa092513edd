/**
 * The pull stream of server changes. The cache and its version vector change atomically, in memory and in the store.
 */
import type { Timer } from '../../platform/world/index.ts'
import { followNews } from './keeping.ts'
import type { Records } from './records.ts'
import { note } from './records.ts'
import { refuseAll } from './outcomes.ts'
import { createPause } from './pause.ts'
import type { DeviceState } from './state.ts'
import { commit } from './storage.ts'
import type { CellKey, HeldValue, PullNews, WriteName } from './types.ts'

/** Idle timeout of the pull stream. Servers send something at least every 15 s. */
const SILENCE_MS = 40_000
/** Timeout for the first message, which servers send at once. Doubled on each attempt. */
const FIRST_WORD_MS = 10_000
/** `connect()` does not restart a connection attempt younger than this. */
const YOUNG_MS = 3_000
/** A timer this late means that the program was suspended, not that the server is silent. */
const LATE_MS = 5_000
/** Maximum backoff while writes are pending. */
const WAITING_PAUSE_MS = 10_000

export interface Pulling {
  /** Reconnects at once. `isOther`: the network changed, so drop the current stream. */
  now(isOther: boolean): void
  /** Reports a push timeout. If the stream was also silent since `sinceMs`, the connection is dead. */
  doubt(sinceMs: number): void
  /** Restarts the stream, which begins with everything that the cache lacks. */
  again(): void
  /** Why the last stream closed. */
  readonly trouble: string | undefined
  close(): void
}

/** A partially received update. */
type Part = {
  cells: Map<CellKey, readonly HeldValue[]>
  seen: readonly WriteName[]
  isReset: boolean
}

const nothing = (): Part => ({ cells: new Map(), seen: [], isReset: false })

/** `isBack`: this is the first message after being offline. */
export function createPulling(state: DeviceState, heard: (news: PullNews, isBack: boolean) => void): Pulling {
  const { clock, remote } = state.surroundings
  let part = nothing()
  let stop: (() => void) | undefined
  let timer: Timer | undefined
  const pause = createPause(state.surroundings)
  let firstWordMs = FIRST_WORD_MS
  let trouble: string | undefined
  let openedMs = 0
  let heardMs = 0
  /** Whether the program was suspended since the last message. */
  let wasLate = false

  const open = (): void => {
    timer?.cancel()
    pause.end()
    if (state.isClosed || stop !== undefined) return
    part = nothing()
    const seen = Array.from(state.mirror.seen, ([run, number]) => ({ run, number }))
    openedMs = clock.monotonicMs()
    listen(firstWordMs)
    firstWordMs = Math.min(SILENCE_MS, firstWordMs * 2)
    stop = remote.pull({ keep: state.identity.keep, seen }, hear, ended)
  }
  const listen = (forMs: number): void => {
    const latestMs = clock.monotonicMs() + forMs + LATE_MS
    timer?.cancel()
    timer = clock.setTimer(forMs, () => {
      if (wasLate || clock.monotonicMs() < latestMs) return silent()
      wasLate = true
      return again()
    })
  }
  const silent = (): void => {
    stop?.()
    ended('the servers were silent')
  }
  const ended = (why: string): void => {
    stop = undefined
    const isNews = state.isOnline || trouble !== why
    trouble = why
    timer?.cancel()
    if (state.isClosed) return
    pause.begin(open, state.writes.size > 0 ? WAITING_PAUSE_MS : undefined)
    state.isOnline = false
    if (isNews) state.changed()
  }
  const hear = (news: PullNews): void => {
    if (state.isClosed) return
    listen(SILENCE_MS)
    pause.shorten()
    firstWordMs = FIRST_WORD_MS
    heardMs = clock.monotonicMs()
    wasLate = false
    trouble = undefined
    const { life = news.life } = state.identity
    if (life !== news.life) return beginAnew(news.life)
    const isBack = !state.isOnline
    const isNews = isBack || news.whole
    state.isOnline = true
    if (news.reset) part = { ...nothing(), isReset: true }
    for (const { cell, values } of news.cells) part.cells.set(cell, values)
    part.seen = [...part.seen, ...news.seen]
    if (news.whole) settle(news.life)
    heard(news, isBack)
    if (isNews) state.changed()
  }
  const settle = (life: string): void => {
    const records: Records = new Map()
    const { cells, seen, isReset } = part
    part = nothing()
    for (const cell of state.mirror.take(cells, seen, isReset)) note.cell(records, cell, [])
    for (const [cell, values] of cells) note.cell(records, cell, values)
    if (seen.length > 0 || isReset) note.seen(records, state.mirror.seen)
    followNews(state, records)
    if (state.identity.life === undefined) {
      state.identity = { ...state.identity, life }
      note.identity(records, state.identity)
    }
    commit(state, records)
  }
  const beginAnew = (life: string): void => {
    const records: Records = new Map()
    refuseAll(state, records)
    for (const cell of state.mirror.take(new Map(), [], true)) note.cell(records, cell, [])
    note.seen(records, state.mirror.seen)
    state.identity = { ...state.identity, life, number: 0, safe: 0 }
    note.identity(records, state.identity)
    commit(state, records)
    state.changed()
    // Restart: the stream used the version vector of the space's previous generation.
    again()
  }
  const again = (): void => {
    stop?.()
    stop = undefined
    open()
  }

  open()
  return {
    now(isOther) {
      pause.shorten()
      firstWordMs = FIRST_WORD_MS
      const isOld = !state.isOnline && clock.monotonicMs() - openedMs > YOUNG_MS
      if (isOther || isOld) again()
      else if (stop === undefined) open()
    },
    doubt(sinceMs) {
      if (stop !== undefined && heardMs < sinceMs) silent()
    },
    again,
    get trouble() {
      return trouble
    },
    close() {
      timer?.cancel()
      pause.end()
      stop?.()
    },
  }
}
