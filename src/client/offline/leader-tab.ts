/**
 * The leader tab, which holds the lock: it talks to the servers, owns the store and accepts all tabs' writes. Once its
 * term is over, callbacks still in flight have no effect.
 */
import type { Device } from './device.ts'
import { openDevice } from './device.ts'
import { localName } from './cache.ts'
import { readRecords } from './records.ts'
import type { DeviceSettings } from './state.ts'
import type { SharedWrite } from './tab-messages.ts'
import { sharedName } from './tab-messages.ts'
import type { TabsOptions } from './tabs-platform.ts'
import type { Name, Store } from './types.ts'

/** How many write names to remember for other tabs' causal contexts. */
const MAX_NAMES = 1_000

export type Leadership = {
  /** Releases the lock. */
  readonly release: () => void
  /** Incremented by each new leader tab. */
  term: number
  /** Undefined until the store is open. */
  device: Device | undefined
  isOver: boolean
  /** Per tab, the sequence number of the last accepted write; `stored` has the last persisted one. */
  readonly taken: Map<string, number>
  readonly stored: Map<string, number>
  /** Maps tab-scoped write names to the client's own. */
  readonly names: Map<Name, Name>
  /** The store's contents, including failed commits. The tab starts from these when it becomes a follower. */
  readonly records: Map<string, string>
}

export type LeaderEvents = {
  /** `device` is undefined if the browser could not open the storage. */
  readonly opened: (device: Device | undefined) => void
  readonly onCommit: (changes: ReadonlyMap<string, string | undefined>, isStored: boolean) => void
  /** Another tab started a new term although this tab holds the lock. */
  readonly overtaken: () => void
}

export function startLeadership(
  { sharing, ...surroundings }: TabsOptions,
  settings: DeviceSettings,
  release: () => void,
  events: LeaderEvents,
): Leadership {
  const lead: Leadership = {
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
  // Keep the store open: this tab still reads it as a follower.
  const kept: Store = { ...store, close: (ended) => ended() }
  const told = (changes: ReadonlyMap<string, string | undefined>, isStored: boolean): void => {
    if (lead.isOver) return
    recordChanges(lead, changes, isStored)
    events.onCommit(changes, isStored)
  }
  const opened = (device: Device | string): void => {
    if (typeof device !== 'string') lead.device = device
    if (lead.isOver) endLeadership(lead)
    else events.opened(lead.device)
  }
  const begun = (term: number): void => {
    if (lead.isOver) return
    lead.term = term
    store.load((records) => {
      if (lead.isOver) return
      recordChanges(lead, records ?? new Map(), true)
      for (const [tab, number] of lead.stored) lead.taken.set(tab, number)
      const { writes, formerNames } = readRecords(lead.records)
      for (const [name, { from }] of formerNames) lead.names.set(`~${from}`, name)
      for (const { id, from } of writes) if (from !== undefined) lead.names.set(`~${from}`, localName(id))
      openDevice({ ...surroundings, store: kept, onCommit: told }, settings, opened)
    })
  }
  store.begin(begun, () => {
    if (!lead.isOver) events.overtaken()
  })
  return lead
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

/** Steps down. The store rejects outstanding commits once another tab starts a term. */
export function endLeadership(lead: Leadership): void {
  lead.isOver = true
  lead.device?.close(() => undefined)
  lead.release()
}

/** Returns the new write's id, or undefined for a duplicate or an out-of-order write. */
export function acceptWrite(
  { device, taken, names }: Leadership,
  { type, tab, number, write }: SharedWrite,
  kept: (isStored: boolean) => void = () => undefined,
): number | undefined {
  const last = taken.get(tab) ?? 0
  if (device === undefined || number <= last || (type === 'later' && number > last + 1)) return undefined
  taken.set(tab, number)
  const { cell, kind, value, amount } = write
  const seen = write.seen.map((name) => names.get(name) ?? name)
  const id = device.write({ cell, kind, value, amount: BigInt(amount), from: `${tab}:${number}`, seen }, kept)
  names.set(sharedName(tab, number), localName(id))
  const [oldest] = names.keys()
  if (names.size > MAX_NAMES && oldest !== undefined) names.delete(oldest)
  return id
}
