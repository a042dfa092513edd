/**
 * Leader election among tabs that share a store. The lock holder talks to the servers, writes the store and broadcasts
 * its changes. A frozen tab keeps the lock, so a visible tab steals it after a timeout.
 *
 * A browser may freeze a tab at any point, for hours. So work started in one role has no effect in the next, and a
 * tab's writes stay pending across roles until they are stored.
 *
 * Guarantees: (1) each tab's write is stored exactly once; (2) a tab that lost the lock stores nothing more; (3) a tab
 * closes only after its writes are stored.
 */
import { localName } from './cache.ts'
import { visibleContext, type OfflineClient, type SharedOfflineClient } from './device.ts'
import { createFollower, type Follower } from './follower-tab.ts'
import { endLeadership, startLeadership, acceptWrite, type Leadership } from './leader-tab.ts'
import type { TabsOptions } from './tabs-platform.ts'
import type { OfflineSettings } from './state.ts'
import type { Changed, LeaderStatus, TabMessage, PendingWrite } from './tab-messages.ts'
import { messageOf, sharedName } from './tab-messages.ts'
import { newTabs, type Tabs } from './tabs-state.ts'
import type { Name } from './types.ts'

/** How often a visible tab checks that the leader tab is alive. */
const LEADER_CHECK_INTERVAL_MS = 5_000
const LEADER_TIMEOUT_MS = 2_000

export function openTabs(
  context: TabsOptions,
  options: OfflineSettings,
  done: (client: SharedOfflineClient | 'unreadable') => void,
): void {
  const { sharing } = context
  const tabs = newTabs(context, options)
  sharing.channel.listen((message) => onMessage(tabs, message as TabMessage))
  read(tabs, (isReadable) => {
    if (!isReadable) return done('unreadable')
    post(tabs, { type: 'who-leads' })
    requestLeaderLock(tabs)
    monitorLeader(tabs)
    tabs.unwatch = sharing.watchSleep(
      () => onFreeze(tabs),
      () => onResume(tabs),
    )
    return done(sharedClientOf(tabs))
  })
}

const post = ({ context }: Tabs, message: TabMessage): void => context.sharing.channel.post(message)
const roleOf = ({ leadership, follower }: Tabs): Omit<Follower, 'take' | 'add'> =>
  leadership?.device ?? (follower as Follower)

/** Becomes a follower: shows the stored records and forwards pending writes to the leader tab. */
function follow(tabs: Tabs, records: ReadonlyMap<string, string>): void {
  const { tab, status, waiting, context } = tabs
  const stored = Number(records.get(`tab ${tab}`) ?? 0)
  for (const number of Array.from(waiting.keys())) if (number <= stored) completeWrite(tabs, number, true)
  tabs.follower = createFollower({
    tab,
    records,
    status,
    waiting,
    nowMs: () => Math.floor(context.clock.wallMs()),
    send: (message) => post(tabs, message),
    onAccepted(number, id, isStored) {
      tabs.ids.set(number, id)
      completeWrite(tabs, number, isStored)
    },
  })
}

/**
 * Reloads local storage in a follower tab. The result is dropped if the tab becomes leader or reloads again meanwhile.
 */
function read(tabs: Tabs, done: (isReadable: boolean) => void = () => tabs.options.changed()): void {
  const missed: Changed[] = []
  tabs.missed = missed
  tabs.context.sharing.store.load((records) => {
    if (tabs.missed !== missed || tabs.isClosed) return
    tabs.missed = undefined
    if (records !== undefined) {
      follow(tabs, records)
      for (const { changes, isStored } of missed) tabs.follower?.take(changes, isStored)
    }
    done(records !== undefined)
  })
}

function completeWrite(tabs: Tabs, number: number, isStored: boolean): void {
  const write = tabs.waiting.get(number)
  tabs.waiting.delete(number)
  write?.kept(isStored)
  if (tabs.waiting.size === 0 && tabs.closing.length > 0) end(tabs, false)
}

function leadership(tabs: Tabs, release: () => void): Leadership | undefined {
  // The leader lock may be granted after this tab was closed or frozen; release it then.
  if (tabs.isClosed || tabs.isAsleep || tabs.leadership !== undefined) {
    release()
    return undefined
  }
  const { context, options } = tabs
  const now = startLeadership(context, { ...options, changed: () => changed(tabs) }, release, {
    opened(client) {
      if (client === undefined) return unreadable(tabs, now)
      tabs.follower = undefined
      tabs.missed = undefined
      for (const item of Array.from(tabs.waiting.values())) acceptOwnWrite(tabs, now, item)
      return changed(tabs)
    },
    onCommit: (changes, isStored) =>
      post(tabs, { type: 'changed', term: now.term, changes: Array.from(changes), isStored }),
    overtaken() {
      stepDown(tabs)
      // Wait before requesting the leader lock again: the other tab may be about to announce that it cleared local
      // storage.
      context.clock.setTimer(LEADER_TIMEOUT_MS, () => requestLeaderLock(tabs))
    },
  })
  tabs.leadership = now
  return now
}

/** Accepts one of the leader tab's own writes. */
function acceptOwnWrite(tabs: Tabs, to: Leadership, item: PendingWrite): void {
  const { number } = item
  const id = acceptWrite(to, messageOf(tabs.tab, item, tabs.waiting), (isStored) => {
    if (!to.isOver) completeWrite(tabs, number, isStored)
  })
  if (id === undefined) completeWrite(tabs, number, true)
  else tabs.ids.set(number, id)
}

function changed(tabs: Tabs): void {
  if (tabs.leadership !== undefined) broadcastStatus(tabs, tabs.leadership)
  tabs.options.changed()
}

function broadcastStatus(tabs: Tabs, { term, stored, device: client }: Leadership): void {
  if (client === undefined) return
  const { state, trouble } = client
  const { isOnline, hasFailed } = state
  post(tabs, { type: 'leads', term, isOnline, hasFailed, trouble, taken: Array.from(stored) })
}

/** Handles a leader tab that cannot open local storage: releases the leader lock and requests it again later. */
function unreadable(tabs: Tabs, now: Leadership): void {
  tabs.leadership = undefined
  endLeadership(now)
  const trouble = 'the browser cannot open this page’s storage. Reload the page if this persists'
  Object.assign(tabs.status, { isOnline: false, trouble })
  tabs.context.clock.setTimer(LEADER_CHECK_INTERVAL_MS, () => requestLeaderLock(tabs))
  // A closing tab cannot wait for local storage to open, so its pending writes fail.
  if (tabs.closing.length > 0) for (const number of Array.from(tabs.waiting.keys())) completeWrite(tabs, number, false)
  tabs.options.changed()
}

function onMessage(tabs: Tabs, message: TabMessage): void {
  const { leadership, follower, isClosed } = tabs
  if (isClosed) return undefined
  if (message.type === 'forgotten')
    return leadership === undefined && follower === undefined ? undefined : onStoreCleared(tabs)
  if (message.type === 'changed' || message.type === 'leads')
    return leadership?.device === undefined ? onLeaderMessage(tabs, message) : undefined
  if (leadership === undefined) return undefined
  switch (message.type) {
    case 'who-leads':
      return broadcastStatus(tabs, leadership)
    case 'write':
    case 'later':
      return void acceptWrite(leadership, message)
    case 'dismiss':
      return leadership.device?.dismiss(message.id)
    case 'connect':
      return leadership.device?.connect()
    default:
      return message satisfies never
  }
}

function onLeaderMessage(tabs: Tabs, message: Changed | LeaderStatus): void {
  if (tabs.follower === undefined) {
    // This tab is still loading local storage. It asks for the leader tab's status afterwards.
    if (message.type === 'changed') tabs.missed?.push(message)
    return
  }
  const { term = tabs.term } = message
  if (term < tabs.term) return
  // Reload on a new term: the previous leader tab may have closed before broadcasting all that it stored.
  if (term > tabs.term) read(tabs)
  tabs.term = term
  tabs.lastHeartbeatMs = tabs.context.clock.monotonicMs()
  if (message.type === 'leads') return onLeaderStatus(tabs, message)
  tabs.missed?.push(message)
  tabs.follower?.take(message.changes, message.isStored)
  tabs.options.changed()
}

function onLeaderStatus(tabs: Tabs, { isOnline, hasFailed, trouble, taken }: LeaderStatus): void {
  const { tab, status, waiting } = tabs
  Object.assign(status, { isOnline, hasFailed, trouble })
  const last = new Map(taken).get(tab) ?? 0
  const all = Array.from(waiting.values())
  // The leader tab stored writes that are still pending here, so this tab missed a broadcast: reload local storage.
  if (all.some(({ number }) => number <= last)) return read(tabs)
  // Resend pending writes, which a new leader tab has not seen.
  for (const item of all) post(tabs, messageOf(tab, item, waiting))
  return tabs.options.changed()
}

/** Another tab cleared the store: drop all data and stop syncing. */
function onStoreCleared(tabs: Tabs): void {
  for (const number of Array.from(tabs.waiting.keys())) completeWrite(tabs, number, false)
  if (!tabs.isClosed) end(tabs, false)
  tabs.leadership = undefined
  Object.assign(tabs.status, {
    isOnline: false,
    trouble: 'another tab has deleted the local data',
  })
  follow(tabs, new Map())
  tabs.options.changed()
}

/** Requests the lock that makes this tab the leader. With `isTaken`, steals it from the current leader tab. */
function requestLeaderLock(tabs: Tabs, isTaken = false): void {
  if (tabs.isClosed || tabs.isAsleep || tabs.leadership !== undefined) return
  tabs.cancelLock()
  let own: Leadership | undefined
  const lost = (): void => {
    if (tabs.leadership === own) stepDown(tabs)
    requestLeaderLock(tabs)
  }
  tabs.cancelLock = tabs.context.sharing.lock(isTaken, (release) => (own = leadership(tabs, release)), lost)
}

/** Turns the leader tab into a follower. Its unstored writes are forwarded to the next leader tab. */
function stepDown(tabs: Tabs): void {
  const { leadership, status } = tabs
  if (leadership === undefined) return undefined
  tabs.leadership = undefined
  const { device: client, records } = leadership
  if (client === undefined) return endLeadership(leadership)
  reclaimWrites(tabs, client, records)
  endLeadership(leadership)
  status.isOnline = false
  follow(tabs, records)
  return catchUp(tabs)
}

/** Reloads the store and queries the leader tab, in case broadcasts were missed. */
function catchUp(tabs: Tabs): void {
  read(tabs)
  post(tabs, { type: 'who-leads' })
}

/** Turns writes that only this tab has back into pending writes for the next leader tab. */
function reclaimWrites(tabs: Tabs, client: OfflineClient, records: Leadership['records']): void {
  const { tab, waiting, ids } = tabs
  const names = new Map<Name, Name>()
  const leadership = Array.from(waiting.keys())
  for (const write of client.memoryOnlyWrites(leadership.flatMap((number) => ids.get(number) ?? []))) {
    const { id, amount, from } = write
    const number = leadership.find((item) => ids.get(item) === id) ?? ++tabs.lastNumber
    names.set(`~${from}`, sharedName(tab, number))
    const seen = write.seen.map((name) => names.get(name) ?? name)
    const request = { ...write, amount: BigInt(amount) }
    waiting.set(number, { asked: request, number, kept() {}, ...waiting.get(number), seen })
    // Forget the write's id: the next leader tab assigns a new one.
    ids.delete(number)
    records.delete(`write ${id}`)
  }
}

/**
 * Gives up leadership before the browser freezes this tab, unless local storage failed and data is only in its memory.
 */
function onFreeze(tabs: Tabs): void {
  if (tabs.isClosed || tabs.leadership?.device?.state.hasFailed === true) return
  tabs.isAsleep = true
  tabs.cancelLock()
  stepDown(tabs)
}

/** Catches up after the browser unfreezes this tab, which may have missed the leader tab's broadcasts. */
function onResume(tabs: Tabs): void {
  if (tabs.isClosed) return
  if (tabs.leadership?.device === undefined) catchUp(tabs)
  if (!tabs.isAsleep) return
  tabs.isAsleep = false
  requestLeaderLock(tabs)
}

/** Periodically checks that the leader tab responds. */
function monitorLeader(tabs: Tabs): void {
  const { clock, sharing } = tabs.context
  const isNeeded = (): boolean =>
    !tabs.isClosed && tabs.leadership === undefined && (sharing.isVisible() || tabs.closing.length > 0)
  tabs.timer = clock.setTimer(LEADER_CHECK_INTERVAL_MS, () => {
    const requestedMs = clock.monotonicMs()
    if (isNeeded() && requestedMs - tabs.lastHeartbeatMs > LEADER_CHECK_INTERVAL_MS) {
      post(tabs, { type: 'who-leads' })
      clock.setTimer(LEADER_TIMEOUT_MS, () => {
        if (isNeeded() && tabs.lastHeartbeatMs < requestedMs) requestLeaderLock(tabs, true)
      })
    }
    if (!tabs.isClosed) monitorLeader(tabs)
  })
}

/** Shuts this tab's client down. `isForgotten` also clears the store. */
function end(tabs: Tabs, isForgotten: boolean): void {
  const { channel, store } = tabs.context.sharing
  const { leadership, closing } = tabs
  tabs.isClosed = true
  tabs.timer?.cancel()
  tabs.unwatch()
  tabs.cancelLock()
  const close = (): void => {
    if (leadership !== undefined) endLeadership(leadership)
    channel.close()
    store.close(() => {
      for (const ended of closing.splice(0)) ended()
    })
  }
  if (isForgotten) store.clear(close)
  else close()
}

/**
 * The outcome of one of this tab's writes. Its absence proves nothing: another tab may have cleared the store, or a
 * leader tab may have had it only in memory, and the next one reuses its id.
 */
function findOutcome(tabs: Tabs, number: number): ReturnType<SharedOfflineClient['outcomeOf']> {
  const { state } = roleOf(tabs)
  const from = `${tabs.tab}:${number}`
  // A leader tab may have stored the write and closed before broadcasting its id.
  const id = tabs.ids.get(number) ?? findWriteId(state, from)
  if (id === undefined) return 'unknown'
  tabs.ids.set(number, id)
  const write = state.writes.get(id)
  if (write?.from === from) return write.name === undefined ? undefined : true
  const rejected = state.rejected.get(id)
  if (rejected?.write.from === from) return rejected
  const former = state.formerNames.get(localName(id))
  if (former?.from !== from) return 'unknown'
  return former.refusal === undefined ? true : { id, why: former.refusal }
}

function findWriteId({ writes, rejected, formerNames }: OfflineClient['state'], from: string): number | undefined {
  for (const write of writes.values()) if (write.from === from) return write.id
  for (const { write } of rejected.values()) if (write.from === from) return write.id
  for (const [name, former] of formerNames) if (former.from === from) return Number(name.slice(1))
  return undefined
}

/** The offline client's interface, delegating to this tab's current role (leader or follower). */
function sharedClientOf(tabs: Tabs): SharedOfflineClient {
  const { waiting, ids } = tabs
  return {
    get state() {
      return roleOf(tabs).state
    },
    get trouble() {
      return roleOf(tabs).trouble
    },
    get unsent() {
      return roleOf(tabs).unsent
    },
    visibleEntry: (entryKey) => roleOf(tabs).state.cache.visibleEntry(entryKey),
    keysOf: (prefix) => roleOf(tabs).state.cache.keysOf(prefix),
    write(request, kept) {
      const number = ++tabs.lastNumber
      if (tabs.isClosed) {
        kept(false)
        return number
      }
      const item = { asked: request, number, seen: visibleContext(roleOf(tabs).state.cache, request), kept }
      waiting.set(number, item)
      if (tabs.leadership?.device !== undefined) acceptOwnWrite(tabs, tabs.leadership, item)
      else {
        tabs.follower?.add(item)
        tabs.options.changed()
      }
      return number
    },
    outcomeOf(number) {
      const outcome = waiting.has(number) ? undefined : findOutcome(tabs, number)
      if (outcome !== undefined) ids.delete(number)
      return outcome
    },
    dismiss: (id) => roleOf(tabs).dismiss(id),
    connect: () => roleOf(tabs).connect(),
    close(ended, isForgotten = false) {
      tabs.closing.push(ended)
      if (isForgotten) post(tabs, { type: 'forgotten' })
      // Close at once only if no write is pending or the data is being deleted; else wait until a leader tab stores
      // them.
      if (isForgotten || waiting.size === 0 || tabs.isClosed) end(tabs, isForgotten)
    },
  }
}
