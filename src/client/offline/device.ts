/** The offline client's core: joins its state, the push loop and the pull stream. All reads are served from memory. */
import { withCommitQueue } from './commit-queue.ts'
import { localName, createEntryCache, type EntryCache, type VisibleEntry } from './cache.ts'
import { isUnder } from './keys.ts'
import { knownTo, markUnstored, currentNames } from './push-responses.ts'
import { createPullStream, type PullStream } from './pull.ts'
import { stage, readRecords, type Records, type Stored } from './records.ts'
import { createPushLoop } from './push.ts'
import type { OfflineSettings, OfflineState } from './state.ts'
import { commit } from './persistence.ts'
import type { EntryKey, Name, LocalWrite, RejectedWrite, OfflineEnvironment, WriteKind } from './types.ts'
import { newSender, fallbackSenderOf } from './client-ids.ts'

export type WriteRequest = {
  readonly cell: EntryKey
  readonly kind: WriteKind
  readonly value?: string
  readonly amount?: bigint
  /** The browser tab that made the write and its sequence number, as `TAB:NUMBER`, if tabs share the client. */
  readonly from?: string
  /** The write's causal context in the tab that made it. Defaults to the values visible in this tab. */
  readonly seen?: readonly Name[]
  /** The id of the rejected write that this one repeats, which is dismissed in the same commit. */
  readonly retries?: number | undefined
}

/** The offline client's internal interface, the same in the leader browser tab and in follower tabs. */
export interface SharedOfflineClient {
  readonly state: Pick<OfflineState, 'isOnline' | 'hasFailed' | 'rejected'>
  readonly trouble: PullStream['trouble']
  /** The number of local writes that no server has accepted yet. */
  readonly unsent: number
  visibleEntry(entryKey: EntryKey): VisibleEntry
  keysOf(prefix: EntryKey): readonly EntryKey[]
  /** Applies the write locally at once, and calls back when persisting it succeeds or fails. */
  write(request: WriteRequest, kept: (isStored: boolean) => void): number
  /**
   * A write's outcome: undefined while it is pending, true once a server accepted it, its rejection, or `unknown` if it
   * has left no trace. Ask after each change: a dismissed rejection is forgotten.
   */
  outcomeOf(id: number): true | Pick<RejectedWrite, 'id' | 'why'> | 'unknown' | undefined
  /** Discards a rejected write that the application has handled. */
  dismiss(id: number): void
  /** Reconnects now. Pass `isOther` if the network changed, so that requests in flight may never complete. */
  connect(isOther?: boolean): void
  /** Closes the client and calls back once local storage is released. `isForgotten` deletes all local data first. */
  close(done: () => void, isForgotten?: boolean): void
}

/** An offline client that talks to the servers itself, unlike a follower tab, which goes through the leader tab. */
export interface OfflineClient extends SharedOfflineClient {
  readonly state: SharedOfflineClient['state'] & Pick<OfflineState, 'cache' | 'writes' | 'formerNames'>
  /**
   * Unsent writes that exist only in memory, plus those in `ids`, whose commit is pending. Their causal contexts refer
   * to writes by tab and sequence number, because the next leader tab assigns new write ids.
   */
  memoryOnlyWrites(ids: readonly number[]): readonly LocalWrite[]
}

export function openOfflineClient(
  environment: OfflineEnvironment,
  options: OfflineSettings,
  done: (client: OfflineClient | 'other-person' | 'unreadable') => void,
): void {
  const ordered = { ...environment, store: withCommitQueue(environment.store) }
  openState(ordered, options, (state) => done(typeof state === 'string' ? state : createOfflineClient(state)))
}

function createOfflineClient(state: OfflineState): OfflineClient {
  const { clock, watchNetwork } = state.environment
  const pushLoop = createPushLoop(state, {
    refresh: () => pullStream.again(),
    onTimeout: (sinceMs) => pullStream.onPushTimeout(sinceMs),
  })
  const pullStream = createPullStream(state, (news, isReconnected) => pushLoop.onUpdate(news, isReconnected))
  const connect = (isOther = false): void => {
    pullStream.now(isOther)
    if (isOther) pushLoop.again()
  }
  const unwatch = watchNetwork?.(() => connect(true))
  return {
    state,
    get trouble() {
      return pullStream.trouble ?? (state.writes.size > 0 ? pushLoop.trouble() : undefined)
    },
    get unsent() {
      let count = 0
      for (const { name } of state.writes.values()) if (name === undefined) count++
      return count
    },
    visibleEntry: (entryKey) => state.cache.visibleEntry(entryKey),
    keysOf: (prefix) => state.cache.keysOf(prefix),
    memoryOnlyWrites(ids) {
      const sent = new Set(state.batch?.ids)
      const left = [...Array.from(state.unstored).filter((id) => !sent.has(id)), ...ids]
      const own = left.flatMap((id) => state.writes.get(id) ?? [])
      return own.filter(({ name }) => name === undefined).map((write) => withTabNames(state, write))
    },
    write({ cell: entryKey, kind, value = '', amount = 0n, from, seen: shown, retries }, kept) {
      const id = state.identity.nextId
      state.identity = { ...state.identity, nextId: id + 1 }
      const names =
        shown?.flatMap((name) => currentNames(state, name)) ?? visibleContext(state.cache, { cell: entryKey, kind })
      const seen = knownTo(kind, names)
      const timeMs = Math.max(0, Math.floor(clock.wallMs()))
      const own: LocalWrite = { id, cell: entryKey, kind, value, amount: String(amount), timeMs, seen }
      const write = from === undefined ? own : { ...own, from }
      state.writes.set(id, write)
      state.cache.addPending(write)
      const records: Records = new Map()
      stage.identity(records, state.identity)
      stage.write(records, write)
      if (retries !== undefined && state.rejected.delete(retries)) stage.notRefused(records, retries)
      if (from !== undefined) stage.taken(records, from)
      commit(state, records, (isStored) => {
        if (isStored !== true) markUnstored(state, id, isStored === undefined)
        kept(isStored === true)
        pushLoop.pump()
      })
      state.changed()
      return id
    },
    outcomeOf: (id) => outcomeIn(state, id),
    dismiss(id) {
      if (!state.rejected.delete(id)) return
      const records: Records = new Map()
      stage.notRefused(records, id)
      commit(state, records)
      state.changed()
    },
    connect,
    close(done, isForgotten = false) {
      state.isClosed = true
      unwatch?.()
      pushLoop.close()
      pullStream.close()
      const { store } = state.environment
      const end = (): void => store.close(done)
      // The push loop and pull stream are closed by now, so nothing is stored after local storage is cleared.
      if (isForgotten) store.clear(end)
      else end()
    },
  }
}

function outcomeIn(
  { writes, rejected }: Pick<OfflineState, 'writes' | 'rejected'>,
  id: number,
): ReturnType<SharedOfflineClient['outcomeOf']> {
  const write = writes.get(id)
  if (write !== undefined) return write.name === undefined ? undefined : true
  return rejected.get(id) ?? true
}

function withTabNames({ writes }: OfflineState, write: LocalWrite): LocalWrite {
  const seen = write.seen.map((name) => {
    const from = name.startsWith('~') ? writes.get(Number(name.slice(1)))?.from : undefined
    return from === undefined ? name : `~${from}`
  })
  return { ...write, seen }
}

/** The causal context of a new write: all visible values of the entry. Increments do not replace each other. */
export function visibleContext(
  cache: EntryCache,
  { cell: entryKey, kind }: Pick<WriteRequest, 'cell' | 'kind'>,
): readonly Name[] {
  const added = Array.from(cache.pendingWrites(entryKey)).filter((write) => write.kind === 'add' && kind !== 'add')
  return [
    ...cache.visibleEntry(entryKey).values.map(({ name }) => name),
    ...added.map(({ id, name }) => name ?? localName(id)),
  ]
}

/** How long acknowledged writes are kept for resending. After a year, servers can no longer deduplicate them. */
const MAX_RETENTION_MS = 180 * 86_400_000

/** Loads the client's state. Rejects local data of another user, whose pending writes must not be sent as this one. */
function openState(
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
    const fresh: Records = new Map()
    loadCache(state, stored, keep, fresh)
    const oldestMs = environment.clock.wallMs() - MAX_RETENTION_MS
    for (const { id, timeMs } of stored.kept) {
      if (timeMs >= oldestMs) continue
      state.retained.delete(id)
      stage.notKept(fresh, id)
    }
    state.identity = { ...identity, keep }
    stage.identity(fresh, state.identity)
    return commit(state, fresh, () => done(state))
  })
}

const isSubset = (some: readonly string[], all: readonly string[]): boolean => some.every((item) => all.includes(item))

/** Loads the stored values that `keep` still covers, and deletes the others. */
function loadCache({ cache, identity }: OfflineState, stored: Stored, keep: readonly string[], records: Records): void {
  const isSame = isSubset(keep, identity.keep) && isSubset(identity.keep, keep)
  const cells = new Map(stored.cells)
  if (!isSame) {
    for (const entryKey of stored.cells.keys()) {
      if (isUnder(keep, entryKey)) continue
      cells.delete(entryKey)
      stage.cell(records, entryKey, [])
    }
    // The version vector holds only for the old prefixes. Without one, the next pull gets the full state.
    stage.seen(records, new Map())
  }
  cache.applyUpdate(cells, isSame ? stored.seen : [], false)
  for (const write of stored.writes) cache.addPending(write)
}
