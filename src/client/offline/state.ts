/** The offline client's state. Changes apply in memory first, and are then persisted. */
import type { EntryCache } from './cache.ts'
import type { Records } from './records.ts'
import type {
  Batch,
  FormerName,
  Identity,
  Name,
  LocalWrite,
  RejectedWrite,
  Sender,
  DeviceEnvironment,
} from './types.ts'

/** Recovery state: an earlier session may have continued after the store failed, and overwritten stored writes. */
export type SessionRecovery = {
  /** The id of this session's first write. */
  readonly before: number
  /** The fallback id that the earlier session would have used. */
  readonly fallbackSender: string
  /** The next query: whether such a session existed, whether the stored batch was accepted, then the current values. */
  readonly about: 'run' | 'batch' | 'news'
  /** The replica that reported the earlier session; `isWhole` if it has all of its writes. Other replicas may not. */
  readonly door?: string
  readonly isWhole?: boolean
}

export type DeviceState = {
  readonly surroundings: DeviceEnvironment
  readonly mirror: EntryCache
  /** Local writes not yet in the cache, in order. Those with a `name` were accepted. */
  readonly writes: Map<number, LocalWrite>
  /** Acknowledged writes known to be on one replica only. They are resent if its disk is lost. */
  readonly kept: Map<number, LocalWrite>
  readonly refused: Map<number, RejectedWrite>
  /** Maps the local names of tabs' writes to their names after acceptance. */
  readonly formerNames: Map<Name, FormerName>
  identity: Identity
  batch: Batch | undefined
  isOnline: boolean
  /** The store has failed, so new writes exist only in memory. */
  hasFailed: boolean
  /** Ids of the writes that exist only in memory. */
  readonly unstored: Set<number>
  /** The fallback sender of in-memory writes. Undefined while the store works. */
  substitute: Sender | undefined
  /** The changes not persisted since the store failed. Undefined if the store's contents are unknown. */
  lacking: Records | undefined
  /** Undefined once it is certain that no earlier session continued without the store. */
  recovery: SessionRecovery | undefined
  isClosed: boolean
  /** Notifies the application's subscribers. */
  readonly changed: () => void
}

export type DeviceSettings = { readonly person: string; readonly keep: readonly string[]; readonly changed: () => void }
