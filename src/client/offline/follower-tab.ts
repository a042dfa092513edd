/**
 * A follower tab. The leader tab talks to the servers and broadcasts each store change. A follower applies these
 * changes, and overlays its own writes until the leader has stored them.
 */
import type { OfflineClient } from './device.ts'
import { createEntryCache, localName } from './cache.ts'
import { readRecords } from './records.ts'
import { messageOf, sharedName, type BroadcastChanges, type TabMessage, type PendingWrite } from './tab-messages.ts'
import type { FormerName, Name, LocalWrite, RejectedWrite } from './types.ts'

export type Status = { isOnline: boolean; hasFailed: boolean; trouble: string | undefined }

export type Follower = Pick<OfflineClient, 'state' | 'trouble' | 'unsent' | 'dismiss' | 'connect'> & {
  /** Applies the record changes broadcast by the leader tab. `isStored` is false if it could not persist them. */
  take(changes: BroadcastChanges, isStored: boolean): void
  /** Applies a write locally and forwards it to the leader tab. */
  add(write: PendingWrite): void
}

export type FollowerOptions = {
  readonly tab: string
  readonly records: ReadonlyMap<string, string>
  readonly status: Status
  /** This tab's writes that are not yet confirmed as stored. */
  readonly waiting: Map<number, PendingWrite>
  readonly nowMs: () => number
  /** Sends a write or command to the leader tab. */
  readonly send: (message: TabMessage) => void
  /** Called when the leader tab has assigned `id` to this tab's write `number`. */
  readonly onAccepted: (number: number, id: number, isStored: boolean) => void
}

/** Added to the ids of a follower tab's unconfirmed writes, so that they sort after all stored writes. */
const PENDING_ID_OFFSET = 2 ** 40

export function createFollower({
  tab,
  records,
  status,
  waiting,
  nowMs,
  send,
  onAccepted: initialRecords,
}: FollowerOptions): Follower {
  const cache = createEntryCache()
  const writes = new Map<number, LocalWrite>()
  const rejected = new Map<number, RejectedWrite>()
  const formerNames = new Map<Name, FormerName>()

  const store = (name: string, text: string | undefined, isStored = true): void => {
    const [kind = '', id = ''] = name.split(' ')
    const stored = readRecords(new Map(text === undefined ? [] : [[name, text]]))
    if (kind === 'cell') cache.applyUpdate(new Map([[id, stored.cells.get(id) ?? []]]), [], false)
    else if (kind === 'refused') {
      rejected.delete(Number(id))
      for (const item of stored.refused) rejected.set(item.id, item)
    } else if (kind === 'renamed') {
      formerNames.delete(id)
      for (const [before, now] of stored.formerNames) formerNames.set(before, now)
    } else if (kind === 'write') {
      const before = writes.get(Number(id))
      if (before !== undefined) cache.removePending(before)
      writes.delete(Number(id))
      for (const write of stored.writes) {
        writes.set(write.id, write)
        cache.addPending(write)
        arrived(write, isStored)
        if (write.name !== undefined) rename(localName(write.id), write.name)
      }
    }
  }
  const arrived = ({ id, from }: LocalWrite, isStored: boolean): void => {
    const [authorTab, text] = from?.split(':') ?? []
    const number = Number(text)
    const write = authorTab === tab ? waiting.get(number) : undefined
    if (write === undefined) return
    cache.removePending(overlay(write))
    rename(sharedName(tab, number), localName(id))
    initialRecords(number, id, isStored)
  }
  /**
   * When a write gets a new id, updates the causal contexts of later writes, which would otherwise not overwrite it.
   */
  const rename = (from: Name, to: Name): void => {
    for (const write of waiting.values()) {
      if (!write.seen.includes(from)) continue
      const now = { ...write, seen: write.seen.map((name) => (name === from ? to : name)) }
      waiting.set(write.number, now)
      cache.addPending(overlay(now))
    }
  }
  const overlay = (write: PendingWrite): LocalWrite => ({
    ...messageOf(tab, write, waiting).write,
    id: PENDING_ID_OFFSET + write.number,
    timeMs: nowMs(),
    name: sharedName(tab, write.number),
  })
  const add = (write: PendingWrite): void => {
    if (write.asked.retries !== undefined) rejected.delete(write.asked.retries)
    cache.addPending(overlay(write))
    send(messageOf(tab, write, waiting))
  }

  for (const [name, text] of records) store(name, text)
  for (const write of waiting.values()) add(write)
  return {
    state: Object.assign(status, { rejected, cache, writes, formerNames }),
    get trouble() {
      return status.trouble
    },
    get unsent() {
      return waiting.size + Array.from(writes.values()).filter(({ name }) => name === undefined).length
    },
    take(changes, isStored) {
      for (const [name, text] of changes) store(name, text, isStored)
    },
    add,
    dismiss(id) {
      rejected.delete(id)
      send({ type: 'dismiss', id })
    },
    connect: () => send({ type: 'connect' }),
  }
}
