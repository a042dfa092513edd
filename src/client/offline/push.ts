/**
 * The push loop: sends local writes one batch at a time. A batch is persisted with its target server, and retried there
 * until that server responds. Trying another could apply the writes twice.
 */
import { nextBatch, requestOf, type Target } from './batches.ts'
import { createDurabilityProbes, hasWritesAtRisk, hasUnconfirmedWrites } from './durability-probes.ts'
import { nextLossQuery } from './lost-values.ts'
import { resolveEarlierSession, applyPushResponse } from './push-responses.ts'
import { createTimedPush, type TimedPush } from './push-timeout.ts'
import { createBackoff } from './backoff.ts'
import { stage, type Records } from './records.ts'
import type { OfflineState, SessionRecovery } from './state.ts'
import { isFallback, newSender, senderOf } from './client-ids.ts'
import { commit, recover } from './persistence.ts'
import type { Batch, PullUpdate, PushResponse } from './types.ts'

/** An impossibly high batch number, which makes a replica respond with the last batch number it has from the client. */
const NEVER_REACHED = 2 ** 40
/** How often startup recovery repeats its query while some replicas are unreachable: about 3 s in total. */
const MAX_INCONCLUSIVE = 4
/** How often the client retries writing to local storage that is full. */
const RETRY_MS = 10_000

export interface PushLoop {
  /** Pushes the next batch of local writes, if any. */
  pump(): void
  /**
   * Sends new batches to the server that sent this pull update. `isBack` is true if the client was offline until now.
   */
  onUpdate(from: Target & Pick<PullUpdate, 'whole'>, isReconnected: boolean): void
  /** Aborts and retries the push in flight, after a network change. */
  again(): void
  /** Why the last push failed, if it did. */
  trouble(): string | undefined
  close(): void
}

type Link = {
  readonly refresh: () => void
  /** Reports that a push sent at `sinceMs` timed out. */
  readonly onTimeout: (sinceMs: number) => void
}

export function createPushLoop(state: OfflineState, { refresh, onTimeout }: Link): PushLoop {
  const { clock } = state.environment
  let target: Target | undefined
  let isBusy = false
  const pause = createBackoff(state.environment)
  /** When to next retry writing to local storage after it failed. */
  let retryMs = 0
  /** How many startup recovery queries were inconclusive because a replica was unreachable. */
  let inconclusive = 0
  const { push, giveUp, trouble } = createTimedPush(state.environment, onTimeout, () => {
    if (!state.isClosed) state.changed()
  })

  /** Pushes the next batch. With `isProbe`, sends a durability probe if there are no pending writes. */
  const pump = (isProbe = false): void => {
    if (isBusy || pause.isWaiting() || state.isClosed) return
    // Recovering local storage changes the client id, so it waits until startup recovery has queried the servers.
    const maySettle = state.hasFailed && state.batch === undefined && state.recovery === undefined
    if (maySettle && clock.monotonicMs() >= retryMs) {
      isBusy = true
      return recover(state, () => {
        isBusy = false
        retryMs = clock.monotonicMs() + RETRY_MS
        return pump()
      })
    }
    if (!state.isOnline || target === undefined) return
    if (state.recovery !== undefined && state.recovery.about !== 'news')
      return queryEarlierSession(state.recovery, target)
    if (state.batch === undefined) {
      if (state.recovery !== undefined) return
      const records: Records = new Map()
      const batch = nextBatch(state, target, records)
      if (batch === undefined) return isProbe ? probe(target) : checks.schedule()
      state.batch = batch
      isBusy = true
      return commit(state, records, (isStored) => {
        if (isStored === true || isFallback(state, batch.device)) return send()
        // Local storage failed to persist the batch. Build a new batch from the in-memory writes.
        isBusy = false
        state.batch = undefined
        return pump()
      })
    }
    isBusy = true
    return send()
  }
  const send = (): void => {
    const { batch } = state
    if (batch === undefined || state.isClosed) return void (isBusy = false)
    return push(requestOf(state, batch), (response) => {
      isBusy = false
      if (state.isClosed || state.batch !== batch) return undefined
      if (response.type === 'failed') return wait()
      if (response.type !== 'behind') pause.reset()
      if (response.type === 'taken') checks.reset()
      if (handleResponse(state, batch, response)) refresh()
      // Back off if the replica is behind, that is, lacks earlier writes that the batch depends on.
      return response.type === 'behind' ? wait() : pump()
    })
  }
  /** Asks whether the servers still have this client's writes. A failed or inconclusive probe is repeated later. */
  const probe = (from: Target): void => {
    const { device, attempt, number } = senderOf(state)
    const request: Batch = { ...from, device, attempt, number, ids: [] }
    const records: Records = new Map()
    stage.identity(records, state.identity)
    isBusy = true
    // Persist the client id before probing: the response may change it, and storage may fail before that is saved.
    return commit(state, records, (isStored) => {
      isBusy = isStored === true || isFallback(state, device)
      if (!isBusy) return pump()
      return push(requestOf(state, request), (response) => {
        isBusy = false
        if (state.isClosed) return undefined
        if (response.type !== 'failed' && handleResponse(state, request, response)) refresh()
        return pump()
      })
    })
  }
  /**
   * Queries a client id's last batch number, to learn what was sent before a restart while local storage was failing.
   */
  const queryEarlierSession = (recovery: SessionRecovery, from: Target): void => {
    const { batch } = state
    const { ids: _ids, ...sent } = batch ?? { ...from, device: '', attempt: 1, ids: [] }
    const about = recovery.about === 'run' ? { ...from, device: recovery.fallbackSender, attempt: 1 } : sent
    isBusy = true
    push({ ...about, number: NEVER_REACHED, writes: [] }, (response) => {
      isBusy = false
      if (state.isClosed || state.recovery !== recovery) return undefined
      if (response.type === 'failed') return wait()
      const known = response.type === 'behind' ? response.known : 0
      // An unreachable replica may have writes sent before the restart. Wait only briefly: it may be down for days.
      const isWhole = response.type !== 'behind' || response.isWhole
      if (recovery.about === 'run' && !isWhole && inconclusive++ < MAX_INCONCLUSIVE) return wait()
      const updated = recovery.about === 'run' ? { ...recovery, door: from.door, isWhole } : recovery
      if (recovery.about === 'run' && known === 0 && recovery.door === undefined) state.recovery = undefined
      else if (recovery.about === 'run' && batch !== undefined) state.recovery = { ...updated, about: 'batch' }
      else {
        state.recovery = { ...updated, about: 'news' }
        // Discard the stored batch: before the restart it was never sent, or was not accepted.
        if (batch !== undefined && known < batch.number) state.batch = undefined
        refresh()
      }
      return pump()
    })
  }
  const wait = (): void => pause.begin(pump)
  /** Cancels the backoff and pushes at once, because connectivity may have changed. */
  const pumpNow = (): void => {
    pause.end()
    pause.reset()
    pump()
  }

  const checks = createDurabilityProbes(state, () => {
    if (isBusy || !state.isOnline || target === undefined) return pump()
    isBusy = true
    return querySuspectedLosses(state, target, push, () => {
      isBusy = false
      pump(hasWritesAtRisk(state))
    })
  })

  return {
    pump,
    trouble,
    onUpdate(from, isReconnected) {
      const isOther = target?.server !== from.server || target.door !== from.door
      const { life, server, door } = from
      target = { life, server, door }
      const { recovery, batch } = state
      const isConclusive = from.whole && recovery?.about === 'news' && batch === undefined
      if (isConclusive && recovery.door !== door) {
        // The pull stream moved to another replica, which may lack the writes sent before the restart: query it too.
        inconclusive = 0
        state.recovery = { ...recovery, about: 'run' }
      } else if (isConclusive) {
        const records: Records = new Map()
        resolveEarlierSession(state, records)
        stage.batch(records, undefined)
        commit(state, records)
        state.changed()
      }
      // Probe durability soon if the server changed or restarted: it may have lost this client's writes.
      if (isOther) checks.reset()
      return isOther || isReconnected ? pumpNow() : pump()
    },
    again() {
      giveUp()
      pumpNow()
    },
    close() {
      pause.end()
      checks.close()
    },
  }
}

/** Asks whether any replica has the values that a full state lacked. An inconclusive query is repeated later. */
function querySuspectedLosses(state: OfflineState, target: Target, push: TimedPush['push'], done: () => void): void {
  const query = nextLossQuery(state)
  if (query === undefined) return done()
  const { device } = newSender(state.environment)
  return push({ ...target, device, attempt: 1, number: NEVER_REACHED, writes: [query.write] }, (response) => {
    if (!state.isClosed && response.type === 'behind' && response.isWhole) {
      const records: Records = new Map()
      query.resolve(response.lacking, records)
      commit(state, records)
      state.changed()
    }
    done()
  })
}

/** Applies and persists a push response. Returns whether the pull stream must restart. */
function handleResponse(
  state: OfflineState,
  batch: Batch,
  response: Exclude<PushResponse, { readonly type: 'failed' }>,
): boolean {
  const records: Records = new Map()
  applyPushResponse(state, batch, response, records)
  stage.identity(records, state.identity)
  stage.batch(records, state.batch)
  commit(state, records)
  state.changed()
  // The push may have been addressed to a replica's old incarnation, which it rejects after a restart.
  const isStale = response.type === 'behind' && response.isWhole && response.lacking.length === 0
  // The servers have writes that the cache lacks. For unsubscribed names, only a new pull stream confirms them
  // promptly.
  const isThere = response.type === 'taken' && batch.ids.length === 0 && hasUnconfirmedWrites(state)
  return state.recovery !== undefined || isStale || isThere
}
