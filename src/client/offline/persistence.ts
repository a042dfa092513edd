/**
 * Persists the offline client's changes, and falls back to memory if local storage fails. Stored writes are then held
 * back, and new ones are sent under a fallback client id, since an unpersisted batch number could be reused.
 */
import { dropRetained } from './retained-writes.ts'
import { markUnstored, withoutBatch } from './push-responses.ts'
import { stage, type Records } from './records.ts'
import { isFallbackKnown, renewedIdentity, fallbackSenderOf } from './client-ids.ts'
import type { OfflineState } from './state.ts'

/** Commits records to local storage. `done` gets true if stored, false if not, undefined if the outcome is unknown. */
export function commit(
  state: OfflineState,
  records: Records,
  done: (isStored: boolean | undefined) => void = () => undefined,
): void {
  const { store, onCommit } = state.environment
  if (records.size === 0) return done(!state.hasFailed)
  const ended = (isStored: boolean | undefined): void => {
    if (isStored !== true) markFailed(state, records, isStored === undefined)
    onCommit?.(records, isStored === true)
    done(isStored)
  }
  return state.hasFailed ? ended(false) : store.commit(records, ended)
}

function markFailed(state: OfflineState, records: Records, isUncertain: boolean): void {
  if (isUncertain) state.lacking = undefined
  for (const [name, text] of records) state.lacking?.set(name, text)
  if (state.hasFailed || state.isClosed) return
  state.hasFailed = true
  state.substitute = fallbackSenderOf(state.identity)
  state.changed()
}

/** Retries writing to failed local storage, in case a full disk has space again. No push may be in flight. */
export function recover(state: OfflineState, done: () => void): void {
  const { lacking, unstored } = state
  if (lacking === undefined) return done()
  const tried = Array.from(unstored)
  const records = new Map(lacking)
  stage.identity(records, state.identity)
  stage.batch(records, undefined)
  state.lacking = new Map()
  return state.environment.store.commit(records, (isStored) => {
    if (isStored === true) {
      for (const id of tried) unstored.delete(id)
      return leaveFallback(state, done)
    }
    state.lacking = isStored === false ? new Map([...records, ...(state.lacking ?? [])]) : undefined
    if (isStored === undefined) for (const id of tried) markUnstored(state, id, true)
    return done()
  })
}

/**
 * Switches from the fallback client id to a new id once local storage has recovered. Otherwise, after a restart, the
 * client would see that the fallback id was used and assume that it had sent writes that it never stored.
 */
function leaveFallback(state: OfflineState, done: () => void): void {
  const isKnown = isFallbackKnown(state)
  const next = renewedIdentity(state, isKnown)
  const before = new Map(state.lacking)
  const tried = Array.from(state.unstored)
  const records: Records = new Map(before)
  stage.identity(records, { ...state.identity, ...next })
  dropRetained(state, records)
  for (const write of state.writes.values()) stage.write(records, withoutBatch(write))
  state.lacking = new Map()
  state.environment.store.commit(records, (isStored) => {
    if (isStored === true) {
      for (const id of tried) state.unstored.delete(id)
      resumePersistence(state, next)
    } else if (isStored === false) state.lacking = new Map([...before, ...(state.lacking ?? [])])
    else {
      state.lacking = undefined
      for (const id of tried) markUnstored(state, id, true)
      // Change the fallback client id. After a restart the client queries the new or the old one, which servers know.
      if (isKnown) state.substitute = fallbackSenderOf(next)
    }
    return done()
  })
}

/** Resumes writing to local storage after a failure, starting with the changes made during its recovery. */
function resumePersistence(state: OfflineState, next: ReturnType<typeof renewedIdentity>): void {
  const records = new Map(state.lacking)
  const tried = Array.from(state.unstored)
  Object.assign(state, { hasFailed: false, substitute: undefined, lacking: new Map() })
  state.identity = { ...state.identity, ...next }
  stage.identity(records, state.identity)
  // Discard the writes' batch numbers: they are invalid under the new client id.
  dropRetained(state, records)
  for (const write of Array.from(state.writes.values())) {
    const now = withoutBatch(write)
    state.writes.set(write.id, now)
    if (records.get(`write ${write.id}`) !== undefined) stage.write(records, now)
  }
  commit(state, records, (isStored) => {
    for (const id of tried) {
      if (isStored === true) state.unstored.delete(id)
      else if (isStored === undefined) markUnstored(state, id, true)
    }
  })
  state.changed()
}
