/** Applies push responses: marks writes as accepted, resends them, or returns them to the application as rejected. */
import { causalContextOf } from './batches.ts'
import { confirmWrite, requeueRetained, dropRetained, removePending } from './retained-writes.ts'
import { localName, writeNameOf } from './cache.ts'
import { isUnder } from './keys.ts'
import { stage, type Records } from './records.ts'
import type { OfflineState } from './state.ts'
import { isFallback, newSender, renewedIdentity, senderOf, setSender, fallbackSenderOf } from './client-ids.ts'
import type { Batch, FormerName, Name, LocalWrite, PushResponse, PushResult } from './types.ts'

/** How many former ids of writes to remember, since other tabs may still use them in causal contexts. */
const MAX_FORMER_NAMES = 1_000

/** Rejection reasons shown to the application. */
export const REJECTION_REASONS = {
  unknown: 'outcome-unknown: it may or may not have been added',
  replaced: 'outcome-unknown: the storage had failed, and something newer may have been sent since',
  deleted: 'the counter was deleted meanwhile',
  otherLife: 'the space was deleted and recreated',
} as const

export function applyPushResponse(
  state: OfflineState,
  batch: Batch,
  response: Exclude<PushResponse, { readonly type: 'failed' }>,
  records: Records,
): void {
  state.batch = undefined
  switch (response.type) {
    case 'taken':
      setSender(state, batch.device, { number: batch.number, ...(response.isAlone !== true && { safe: batch.number }) })
      if (response.isAlone !== true && !isFallback(state, batch.device)) dropRetained(state, records)
      for (const [index, id] of batch.ids.entries())
        applyWriteResult(state, batch, id, response.results[index] ?? {}, records)
      return undefined
    case 'behind':
      if (!response.isWhole) return undefined
      // Resend the batches that the servers lost. They get new dots, so only other clients' lost writes stay missing.
      if (response.known < lastAcceptedBatch(batch)) resendLost(state, batch.device, response.known, records)
      for (const name of response.lacking) dropLostDependency(state, name, records)
      return undefined
    case 'copied':
      // The client id is in use elsewhere. A fallback id just needs replacing: no one else has its in-memory writes.
      if (isFallback(state, batch.device)) return setSender(state, batch.device, newSender(state.environment))
      renewClientId(state, records)
      // A client with a copy of this local storage may have sent the pending increments too: their outcome is unknown.
      for (const { id, kind, name } of Array.from(state.writes.values()))
        if (kind === 'add' && name === undefined && !state.unstored.has(id))
          rejectWrite(state, id, REJECTION_REASONS.unknown, records)
      return undefined
    case 'other-life':
      return rejectAll(state, records)
    default:
      return response satisfies never
  }
}

/** The number of the last accepted batch. A durability probe (an empty batch) repeats that number. */
const lastAcceptedBatch = ({ number, ids }: Batch): number => (ids.length === 0 ? number : number - 1)

function applyWriteResult(
  state: OfflineState,
  { number, ids }: Batch,
  id: number,
  { name, refusal }: PushResult,
  records: Records,
): void {
  const write = state.writes.get(id)
  if (write === undefined) return undefined
  if (refusal !== undefined) return rejectWrite(state, id, refusal, records)
  // Also drop the unsent writes that this write overwrites, even if the servers had nothing to remove.
  if (write.kind !== 'add')
    for (const { id: before } of causalContextOf(state, write, ids).waiting) drop(state, before, records)
  if (name === undefined && write.kind === 'add') return rejectWrite(state, id, REJECTION_REASONS.deleted, records)
  rename(state, write, [localName(id), name === undefined ? [] : [name]], records)
  if (name === undefined) return drop(state, id, records)
  const named = { ...write, name, batch: number }
  return state.cache.includes(name) ? confirmWrite(state, named, records) : change(state, named, records)
}

/**
 * Handles a write that failed to persist. An increment that may be stored anyway is rejected: a restart would resend
 * it.
 */
export function markUnstored(state: OfflineState, id: number, isUncertain: boolean): void {
  const write = state.writes.get(id)
  if (write === undefined || write.name !== undefined) return undefined
  if (!isUncertain || write.kind !== 'add') return void state.unstored.add(id)
  rejectWrite(state, id, REJECTION_REASONS.unknown, new Map())
  return state.changed()
}

function change(state: OfflineState, write: LocalWrite, records: Records): void {
  state.writes.set(write.id, write)
  state.cache.addPending(write)
  stage.write(records, write)
}

/** Removes a lost write from causal contexts, which would otherwise wait forever for a replica that has it. */
function dropLostDependency(state: OfflineState, lost: Name, records: Records): void {
  for (const write of state.writes.values()) {
    if (write.name !== undefined || !write.seen.includes(lost)) continue
    change(state, { ...write, seen: write.seen.filter((name) => name !== lost) }, records)
  }
}

/** Replaces a write's id in the causal contexts of later writes: by its dot, or if rejected by its own context. */
function rename(
  state: OfflineState,
  { id, cell, from }: LocalWrite,
  [before, names]: readonly [Name, readonly Name[]],
  records: Records,
): void {
  // Persist the write's former id, which other tabs may still use, even after a change of leader tab.
  if (from !== undefined) {
    const refusal = state.rejected.get(id)?.why
    recordRename(state, id, before === localName(id) ? { from, names, refusal } : undefined, records)
    recordRename(state, id - MAX_FORMER_NAMES, undefined, records)
  }
  for (const write of Array.from(state.cache.pendingWrites(cell))) {
    if (!write.seen.includes(before)) continue
    const seen = write.seen.flatMap((name) => (name === before ? names : [name]))
    change(state, { ...write, seen: knownTo(write.kind, seen) }, records)
  }
}

function recordRename({ formerNames }: OfflineState, id: number, now: FormerName | undefined, records: Records): void {
  const name = localName(id)
  if (now === undefined) formerNames.delete(name)
  else formerNames.set(name, now)
  stage.renamed(records, name, now)
}

/**
 * Removes unsent writes from an increment's causal context, which may name only counter generations known to servers.
 */
export const knownTo = (kind: LocalWrite['kind'], names: readonly Name[]): readonly Name[] =>
  kind === 'add' ? names.filter((name) => writeNameOf(name) !== undefined) : names

/** Resolves a write's former local id, which another tab may still use, to the ids that have replaced it. */
export const currentNames = (state: OfflineState, name: Name): readonly Name[] =>
  state.formerNames.get(name)?.names.flatMap((item) => currentNames(state, item)) ?? [name]

export function drop(state: OfflineState, id: number, records: Records): void {
  const write = state.writes.get(id)
  if (write !== undefined) removePending(state, write, records)
}

function rejectWrite(state: OfflineState, id: number, why: string, records: Records): void {
  const write = state.writes.get(id)
  if (write === undefined) return
  drop(state, id, records)
  const rejected = { id, write, why }
  state.rejected.set(id, rejected)
  stage.refused(records, rejected)
  rename(state, write, [localName(id), write.seen], records)
}

/** Resends the acknowledged writes of batches after number `known`, which no replica has after a disk loss. */
function resendLost(state: OfflineState, clientId: string, known: number, records: Records): void {
  const isUnstored = isFallback(state, clientId)
  const isLost = ({ batch = 0 }: LocalWrite): boolean => !isUnstored && batch > known
  requeueRetained(state, Array.from(state.retained.values()).filter(isLost), records)
  for (const id of Array.from(state.writes.keys())) {
    // Read the write again: an earlier iteration may have changed its causal context.
    const { name, batch = 0, ...write } = state.writes.get(id) as LocalWrite
    if (name === undefined || batch <= known || state.unstored.has(id) !== isUnstored) continue
    change(state, { ...write, seen: write.seen.filter((item) => item !== name) }, records)
    rename(state, write, [name, [localName(write.id)]], records)
  }
  if (known > 0 || isUnstored)
    setSender(state, clientId, { number: known, safe: Math.min(known, senderOf(state).safe) })
  else renewClientId(state, records)
}

/** Assigns a new client id, whose batch numbers start at one. `isKnown`: servers know the fallback client id. */
function renewClientId(state: OfflineState, records: Records, isKnown = false): void {
  state.identity = { ...state.identity, ...renewedIdentity(state, isKnown) }
  dropRetained(state, records)
  for (const write of Array.from(state.writes.values()))
    if (write.batch !== undefined && !state.unstored.has(write.id)) change(state, withoutBatch(write), records)
}

/** Strips a write's batch number, which is valid only under the client id that sent it. */
export const withoutBatch = ({ batch: _batch, ...write }: LocalWrite): LocalWrite => write

/**
 * If the client kept writing after local storage failed in an earlier run, rejects stored puts it may have overwritten.
 */
export function resolveEarlierSession(state: OfflineState, records: Records): void {
  const { before = 0, isWhole = false } = state.recovery ?? {}
  state.recovery = undefined
  renewClientId(state, records, true)
  // The fallback client id can safely change: nothing is sent under it until startup recovery is complete.
  if (state.substitute !== undefined) state.substitute = fallbackSenderOf(state.identity)
  stage.identity(records, state.identity)
  for (const write of Array.from(state.writes.values())) {
    if (write.kind !== 'put' || write.name !== undefined || write.id >= before) continue
    const { names } = causalContextOf(state, write, [])
    const held = state.cache.cells.get(write.cell) ?? []
    // A server value with the same content and timestamp means that this write was already sent before the restart.
    const same = held.find(({ value, timeMs }) => value === write.value && timeMs === write.timeMs)
    // An entry without values does not prove that the put was never sent: a later deletion leaves no trace.
    const isUntouched =
      isWhole && held.length > 0 && held.length === names.size && held.every(({ name }) => names.has(name))
    if (same !== undefined) {
      rename(state, write, [localName(write.id), [same.name]], records)
      drop(state, write.id, records)
    } else if (!isUntouched) rejectWrite(state, write.id, REJECTION_REASONS.replaced, records)
  }
}

/** Rejects all pending writes: they must not reach a recreated space of the same name. */
export function rejectAll(state: OfflineState, records: Records): void {
  state.batch = undefined
  const { cache, retained, identity } = state
  // Retained writes under the prefixes are in the cache, from which `lost-values.ts` returns them.
  const uncached = Array.from(retained.values()).filter(({ cell }) => !isUnder(identity.keep, cell))
  requeueRetained(state, uncached, records)
  // What the pending writes replace must not be returned after them, as if it were newer.
  for (const { cell, kind, seen } of state.writes.values()) {
    if (kind === 'add') continue
    const values = cache.cells.get(cell)?.filter(({ name }) => !seen.includes(name)) ?? []
    cache.applyUpdate(new Map([[cell, values]]), [], false)
    stage.cell(records, cell, values)
  }
  for (const id of Array.from(state.writes.keys())) rejectWrite(state, id, REJECTION_REASONS.otherLife, records)
  dropRetained(state, records)
  stage.batch(records, undefined)
}
