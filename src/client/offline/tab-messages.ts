/**
 * Messages between tabs that share a store. Tabs may run different releases, so never change a field's meaning, and
 * treat new fields as optional.
 */
import type { WriteRequest } from './device.ts'
import type { Name, LocalWrite } from './types.ts'

/** A tab's write that is not yet confirmed as stored. */
export type PendingWrite = {
  readonly asked: WriteRequest
  readonly number: number
  readonly seen: readonly Name[]
  readonly kept: (isStored: boolean) => void
}

export type SharedWrite = {
  /**
   * `later` means that the tab's preceding write is also pending, and a new leader tab must accept that one first.
   */
  readonly type: 'write' | 'later'
  readonly tab: string
  readonly number: number
  readonly write: Pick<LocalWrite, 'cell' | 'kind' | 'value' | 'amount' | 'seen'>
  readonly retries?: number
}

export type BroadcastChanges = readonly (readonly [string, string | undefined])[]

/** The leader tab's term, used to detect stale messages from a tab that was frozen, possibly for hours. */
type Term = { readonly term?: number }

export type Changed = Term & {
  readonly type: 'changed'
  readonly changes: BroadcastChanges
  /** False if the store has failed, so the changes exist only in the leader tab's memory. */
  readonly isStored: boolean
}

export type LeaderStatus = Term & {
  readonly type: 'leads'
  readonly isOnline: boolean
  readonly hasFailed: boolean
  readonly trouble: string | undefined
  /** The sequence number of each tab's last stored write. */
  readonly taken: readonly (readonly [tab: string, number: number])[]
}

export type TabMessage =
  | SharedWrite
  | { readonly type: 'dismiss'; readonly id: number }
  | { readonly type: 'connect' }
  | { readonly type: 'who-leads' }
  | { readonly type: 'forgotten' }
  | Changed
  | LeaderStatus

/** A write's temporary id (tab and sequence number), used until the leader tab assigns one. */
export const sharedName = (tab: string, number: number): Name => `~${tab}:${number}`

export function messageOf(
  tab: string,
  { asked, number, seen }: PendingWrite,
  waiting: ReadonlyMap<number, PendingWrite>,
): SharedWrite {
  const { cell, kind, value = '', amount = 0n, retries } = asked
  const type = waiting.has(number - 1) ? 'later' : 'write'
  const write = { cell, kind, value, amount: String(amount), seen }
  return { type, tab, number, write, ...(retries !== undefined && { retries }) }
}
