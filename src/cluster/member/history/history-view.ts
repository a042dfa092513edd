/** The event history in the form that `health` turns into incidents. */
import type { HistoryEvent, HistorySpace } from '../../../protocol/wire/index.ts'

/** This server's view of the cluster's event history. */
export type HistoryView = {
  /** A cursor that changes with each added event. */
  readonly mark: string
  readonly nowMs: number
  readonly servers: readonly string[]
  /** Names of the members to which this server has no connection. */
  readonly silent: readonly string[]
  /** The spaces that exist now, by their numbers. */
  readonly spaces: ReadonlyMap<number, HistorySpace>
  readonly events: readonly HistoryEvent[]
}
