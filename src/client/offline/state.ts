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
  OfflineEnvironment,
} from './types.ts'

/**
 * Startup recovery: in an earlier run, the client may have kept writing after local storage failed, overwriting stored
 * writes.
 */
export type SessionRecovery = {
  /** The id of the first write made since the client started. */
  readonly before: number
  /** The fallback client id under which the earlier run would have sent its in-memory writes. */
  readonly fallbackSender: string
  /**
   * What recovery asks next: whether the fallback id was used, whether the stored batch was accepted, or the current
   * values.
   */
  readonly about: 'run' | 'batch' | 'news'
  /** The replica that reported use of the fallback client id; `isWhole` if it has all those writes. Others may not. */
  readonly door?: string
  readonly isWhole?: boolean
}

export type OfflineState = {
  readonly environment: OfflineEnvironment
  readonly cache: EntryCache
  /** Local writes that the cache does not include yet, in order. Those that a server accepted have a dot in `name`. */
  readonly writes: Map<number, LocalWrite>
  /** Acknowledged writes known to be on one replica only. They are resent if its disk is lost. */
  readonly retained: Map<number, LocalWrite>
  readonly rejected: Map<number, RejectedWrite>
  /** Maps the former local ids of browser tabs' writes to their ids after a server accepted them. */
  readonly formerNames: Map<Name, FormerName>
  identity: Identity
  batch: Batch | undefined
  isOnline: boolean
  /** True while local storage is failing, so new writes exist only in memory. */
  hasFailed: boolean
  /** Ids of the writes that exist only in memory. */
  readonly unstored: Set<number>
  /** The fallback client id and sequence numbers for sending in-memory writes. Undefined while local storage works. */
  substitute: Sender | undefined
  /** The changes not persisted since local storage failed. Undefined if its contents are unknown. */
  lacking: Records | undefined
  /** Startup recovery. Undefined once it is certain that no earlier run kept writing after local storage failed. */
  recovery: SessionRecovery | undefined
  isClosed: boolean
  /** Notifies the application's subscribers. */
  readonly changed: () => void
}

export type OfflineSettings = {
  readonly person: string
  readonly keep: readonly string[]
  readonly changed: () => void
}
