/** Loads the offline client's state from its store. */
import { createEntryCache } from './cache.ts'
import { stage, readRecords, type Records } from './records.ts'
import { newSender, fallbackSenderOf } from './client-ids.ts'
import type { OfflineSettings, OfflineState } from './state.ts'
import { commit } from './persistence.ts'
import type { OfflineEnvironment } from './types.ts'

/** How long acknowledged writes are kept for resending. After a year, servers can no longer deduplicate them. */
const MAX_RETENTION_MS = 180 * 86_400_000

/** Loads the client's state. Rejects local data of another user, whose pending writes must not be sent as this one. */
export function openState(
  environment: OfflineEnvironment,
  { person, keep, changed }: OfflineSettings,
  done: (state: OfflineState | 'other-person' | 'unreadable') => void,
): void {
  environment.store.load((records) => {
    if (records === undefined) return done('unreadable')
    const stored = readRecords(records)
    const identity = stored.identity ?? { ...newSender(environment), person, keep, nextId: 1 }
    if (identity.person !== person) return done('other-person')
    const state: OfflineState = {
      environment,
      cache: createEntryCache(),
      writes: new Map(stored.writes.map((write) => [write.id, write])),
      retained: new Map(stored.kept.map((write) => [write.id, write])),
      rejected: new Map(stored.refused.map((item) => [item.id, item])),
      formerNames: stored.formerNames,
      identity,
      batch: stored.batch,
      isOnline: false,
      hasFailed: false,
      unstored: new Set(),
      substitute: undefined,
      lacking: new Map(),
      recovery: stored.writes.some(({ name }) => name === undefined)
        ? { before: identity.nextId, fallbackSender: fallbackSenderOf(identity).device, about: 'run' }
        : undefined,
      isClosed: false,
      changed,
    }
    const isSame = identity.keep.length === keep.length && keep.every((prefix) => identity.keep.includes(prefix))
    if (isSame) state.cache.applyUpdate(stored.cells, stored.seen, false)
    for (const write of stored.writes) state.cache.addPending(write)
    const fresh: Records = new Map()
    const oldestMs = environment.clock.wallMs() - MAX_RETENTION_MS
    for (const { id, timeMs } of stored.kept) {
      if (timeMs >= oldestMs) continue
      state.retained.delete(id)
      stage.notKept(fresh, id)
    }
    if (!isSame) {
      // The subscribed name prefixes changed: drop the cache, and pull everything again.
      for (const entryKey of stored.cells.keys()) stage.cell(fresh, entryKey, [])
      stage.seen(fresh, new Map())
    }
    state.identity = { ...identity, keep }
    stage.identity(fresh, state.identity)
    return commit(state, fresh, () => done(state))
  })
}
