/**
 * The pull stream of server changes. The cache and its version vector change atomically, in memory and in the store.
 */
import type { Timer } from '../../platform/world/index.ts'
import { reportLostValues, reviseLostValues, snapshotOf } from './lost-values.ts'
import { reconcileWrites } from './retained-writes.ts'
import { stage, type Records } from './records.ts'
import { rejectAll } from './push-responses.ts'
import { renewedIdentity } from './client-ids.ts'
import { createBackoff } from './backoff.ts'
import type { OfflineState } from './state.ts'
import { commit } from './persistence.ts'
import type { EntryKey, EntryValue, PullUpdate, WriteDot } from './types.ts'

/** Idle timeout of the pull stream. Servers send something at least every 15 s. */
const IDLE_TIMEOUT_MS = 40_000
/** Timeout for the pull stream's first message, which servers send at once. Doubled on each attempt. */
const FIRST_MESSAGE_TIMEOUT_MS = 10_000
/** `connect()` does not restart a connection attempt younger than this. */
const MIN_ATTEMPT_MS = 3_000
/** A timer this late means that the program was suspended, not that the server is silent. */
const SUSPEND_THRESHOLD_MS = 5_000
/** The maximum backoff between reconnects of the pull stream while local writes are pending. */
const MAX_PENDING_BACKOFF_MS = 10_000

export interface PullStream {
  /** Reconnects at once. `isOther`: the network changed, so drop the current stream. */
  now(isOther: boolean): void
  /**
   * Reports a push timeout. If the pull stream has also been silent since `sinceMs`, the connection is presumed dead.
   */
  onPushTimeout(sinceMs: number): void
  /** Restarts the pull stream, which then delivers all changes that the cache lacks. */
  again(): void
  /** Why the last pull stream closed. */
  readonly trouble: string | undefined
  close(): void
}

/** An update from the pull stream whose last message has not arrived yet. */
type PartialUpdate = {
  cells: Map<EntryKey, readonly EntryValue[]>
  seen: readonly WriteDot[]
  isReset: boolean
}

const emptyUpdate = (): PartialUpdate => ({ cells: new Map(), seen: [], isReset: false })

/** Opens the pull stream. `heard` gets each message, with `isBack` true for the first one after being offline. */
export function createPullStream(
  state: OfflineState,
  onUpdate: (update: PullUpdate, isReconnected: boolean) => void,
): PullStream {
  const { clock, remote } = state.environment
  let partial = emptyUpdate()
  let stop: (() => void) | undefined
  let timer: Timer | undefined
  const pause = createBackoff(state.environment)
  let firstMessageTimeoutMs = FIRST_MESSAGE_TIMEOUT_MS
  let trouble: string | undefined
  let openedMs = 0
  let lastReceivedMs = 0
  /** Whether the program was suspended since the pull stream's last message. */
  let wasLate = false

  const open = (): void => {
    timer?.cancel()
    pause.end()
    if (state.isClosed || stop !== undefined) return
    partial = emptyUpdate()
    const seen = Array.from(state.cache.seen, ([actorId, number]) => ({ run: actorId, number }))
    openedMs = clock.monotonicMs()
    listen(firstMessageTimeoutMs)
    firstMessageTimeoutMs = Math.min(IDLE_TIMEOUT_MS, firstMessageTimeoutMs * 2)
    stop = remote.pull({ keep: state.identity.keep, seen }, onMessage, ended)
  }
  const listen = (forMs: number): void => {
    const latestMs = clock.monotonicMs() + forMs + SUSPEND_THRESHOLD_MS
    timer?.cancel()
    timer = clock.setTimer(forMs, () => {
      if (wasLate || clock.monotonicMs() < latestMs) return silent()
      wasLate = true
      return reconnect()
    })
  }
  const silent = (): void => {
    stop?.()
    ended('no message from the servers in time')
  }
  const ended = (why: string): void => {
    stop = undefined
    const hasChanges = state.isOnline || trouble !== why
    trouble = why
    timer?.cancel()
    if (state.isClosed) return
    pause.begin(open, state.writes.size > 0 ? MAX_PENDING_BACKOFF_MS : undefined)
    state.isOnline = false
    if (hasChanges) state.changed()
  }
  const onMessage = (update: PullUpdate): void => {
    if (state.isClosed) return
    listen(IDLE_TIMEOUT_MS)
    pause.reset()
    firstMessageTimeoutMs = FIRST_MESSAGE_TIMEOUT_MS
    lastReceivedMs = clock.monotonicMs()
    wasLate = false
    trouble = undefined
    const { life: generation = update.life } = state.identity
    if (generation !== update.life) return resetForGeneration(update.life)
    const isReconnected = !state.isOnline
    const hasChanges = isReconnected || update.whole
    state.isOnline = true
    if (update.reset) partial = { ...emptyUpdate(), isReset: true }
    for (const { cell: entryKey, values } of update.cells) partial.cells.set(entryKey, values)
    partial.seen = [...partial.seen, ...update.seen]
    if (update.whole) applyUpdate(update.life)
    onUpdate(update, isReconnected)
    if (hasChanges) state.changed()
  }
  const applyUpdate = (generation: string): void => {
    const records: Records = new Map()
    const { cells, seen, isReset } = partial
    partial = emptyUpdate()
    const replaced = isReset ? snapshotOf(state.cache) : undefined
    for (const entryKey of state.cache.applyUpdate(cells, seen, isReset)) stage.cell(records, entryKey, [])
    for (const [entryKey, values] of cells) stage.cell(records, entryKey, values)
    if (seen.length > 0 || isReset) stage.seen(records, state.cache.seen)
    reconcileWrites(state, records)
    reviseLostValues(state, records)
    if (replaced !== undefined) reportLostValues(state, replaced, records)
    if (state.identity.life === undefined) {
      state.identity = { ...state.identity, life: generation }
      stage.identity(records, state.identity)
    }
    commit(state, records)
  }
  const resetForGeneration = (generation: string): void => {
    const records: Records = new Map()
    rejectAll(state, records)
    // Only the version vector is reset. The values stay until the full state shows which of them the new space lacks.
    state.cache.applyUpdate(state.cache.cells, [], true)
    stage.seen(records, state.cache.seen)
    // The new space may be another site's, which has this client's record: it would take a reused number for a duplicate.
    state.identity = { ...state.identity, ...renewedIdentity(state, false), life: generation }
    stage.identity(records, state.identity)
    commit(state, records)
    state.changed()
    // Restart the pull stream: it was opened with the version vector of the deleted space of the same name.
    reconnect()
  }
  const reconnect = (): void => {
    stop?.()
    stop = undefined
    open()
  }

  open()
  return {
    now(isOther) {
      pause.reset()
      firstMessageTimeoutMs = FIRST_MESSAGE_TIMEOUT_MS
      const isOld = !state.isOnline && clock.monotonicMs() - openedMs > MIN_ATTEMPT_MS
      if (isOther || isOld) reconnect()
      else if (stop === undefined) open()
    },
    onPushTimeout(sinceMs) {
      if (stop !== undefined && lastReceivedMs < sinceMs) silent()
    },
    again: reconnect,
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
