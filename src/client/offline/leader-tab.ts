/**
 * The leader tab, which holds the lock: it talks to the servers, owns the store and accepts all tabs' writes. Once its
 * term is over, callbacks still in flight have no effect.
 */
import { openOfflineClient, type OfflineClient } from './device.ts'
import { localName } from './cache.ts'
import { readRecords } from './records.ts'
import type { OfflineSettings } from './state.ts'
import { sharedName, type SharedWrite } from './tab-messages.ts'
import type { TabsOptions } from './tabs-platform.ts'
import type { Name, Store } from './types.ts'

/** How many write ids the leader tab remembers, to resolve the causal contexts of other tabs' writes. */
const MAX_NAMES = 1_000

export type Leadership = {
  /** Releases the browser lock that makes this tab the leader. */
  readonly release: () => void
  /** The leadership term, incremented by each new leader tab. */
  term: number
  /** The leader tab's offline client. Undefined until local storage is open. */
  device: OfflineClient | undefined
  isOver: boolean
  /** The sequence number of each tab's last write that the leader tab accepted (`taken`) and persisted (`stored`). */
  readonly taken: Map<string, number>
  readonly stored: Map<string, number>
  /** Maps a write's temporary id (tab and sequence number) to the id that the leader tab assigned. */
  readonly names: Map<Name, Name>
  /**
   * An in-memory copy of the stored records, including failed commits. The tab starts from it if it becomes a follower.
   */
  readonly records: Map<string, string>
}

export type LeaderEvents = {
  /** Called once the leader tab's client is open, or with undefined if the browser could not open local storage. */
  readonly opened: (client: OfflineClient | undefined) => void
  readonly onCommit: (changes: ReadonlyMap<string, string | undefined>, isStored: boolean) => void
  /** Called if another tab starts a new leadership term although this tab holds the leader lock. */
  readonly overtaken: () => void
}

export function startLeadership(
  { sharing, ...environment }: TabsOptions,
  settings: OfflineSettings,
  release: () => void,
  events: LeaderEvents,
): Leadership {
  const leadership: Leadership = {
    release,
    term: 0,
    device: undefined,
    isOver: false,
    taken: new Map(),
    stored: new Map(),
    names: new Map(),
    records: new Map(),
  }
  const { store } = sharing
  // Closing the leader tab's client must not close local storage: the tab still reads it as a follower.
  const kept: Store = { ...store, close: (ended) => ended() }
  const broadcastCommit = (changes: ReadonlyMap<string, string | undefined>, isStored: boolean): void => {
    if (leadership.isOver) return
    recordChanges(leadership, changes, isStored)
    events.onCommit(changes, isStored)
  }
  const opened = (client: OfflineClient | string): void => {
    if (typeof client !== 'string') leadership.device = client
    if (leadership.isOver) endLeadership(leadership)
    else events.opened(leadership.device)
  }
  const begun = (term: number): void => {
    if (leadership.isOver) return
    leadership.term = term
    store.load((records) => {
      if (leadership.isOver) return
      recordChanges(leadership, records ?? new Map(), true)
      for (const [tab, number] of leadership.stored) leadership.taken.set(tab, number)
      const { writes, formerNames } = readRecords(leadership.records)
      for (const [name, { from }] of formerNames) leadership.names.set(`~${from}`, name)
      for (const { id, from } of writes) if (from !== undefined) leadership.names.set(`~${from}`, localName(id))
      openOfflineClient({ ...environment, store: kept, onCommit: broadcastCommit }, settings, opened)
    })
  }
  store.begin(begun, () => {
    if (!leadership.isOver) events.overtaken()
  })
  return leadership
}

function recordChanges(
  { records, stored }: Leadership,
  changes: ReadonlyMap<string, string | undefined>,
  isStored: boolean,
): void {
  for (const [name, text] of changes) {
    if (text === undefined) records.delete(name)
    else records.set(name, text)
    if (isStored && name.startsWith('tab ')) stored.set(name.slice('tab '.length), Number(text))
  }
}

/** Ends this tab's leadership. Local storage rejects its outstanding commits once another tab starts a term. */
export function endLeadership(leadership: Leadership): void {
  leadership.isOver = true
  leadership.device?.close(() => undefined)
  leadership.release()
}

/** Applies a tab's write in the leader tab. Returns its id, or undefined if it is a duplicate or out of order. */
export function acceptWrite(
  { device: client, taken, names }: Leadership,
  { type, tab, number, write, retries }: SharedWrite,
  kept: (isStored: boolean) => void = () => undefined,
): number | undefined {
  const last = taken.get(tab) ?? 0
  if (client === undefined || number <= last || (type === 'later' && number > last + 1)) return undefined
  taken.set(tab, number)
  const { cell, kind, value, amount } = write
  const seen = write.seen.map((name) => names.get(name) ?? name)
  const id = client.write({ cell, kind, value, amount: BigInt(amount), from: `${tab}:${number}`, seen, retries }, kept)
  names.set(sharedName(tab, number), localName(id))
  const [oldest] = names.keys()
  if (names.size > MAX_NAMES && oldest !== undefined) names.delete(oldest)
  return id
}
