/**
 * A backup session: a `Maintenance/Snapshot` stream whose client fixes the backup's revision before it reads the backup.
 * A backup of a cluster opens one for each strong space, to find an instant that they have in common.
 *
 * The server answers `capture` and `hold` with a `SnapshotResponse` that has no `blob`, and the captured revision in
 * `remaining_bytes`.
 */
import { message, uint64Field, type MessageCodec } from '../etcd/index.ts'

export const BACKUP_STEP = {
  /** etcd's empty request: no session. */
  none: 0,
  /** Replaces the session's backup by one at the current revision, which a linearizable read confirms. */
  capture: 1,
  /** Pauses the space's writes until `release`, the end of the stream, or an election timeout. */
  hold: 2,
  release: 3,
  keepAlive: 4,
  /** Streams the captured backup. */
  send: 5,
} as const

/** etcd's `SnapshotRequest`, which has no fields, with Skein's extension. */
export const BACKUP_SESSION_REQUEST: MessageCodec<{ readonly step: number }> = message('SnapshotRequest', {
  step: uint64Field(100),
})
