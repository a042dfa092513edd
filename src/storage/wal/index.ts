/**
 * The write-ahead log (WAL) of one server, shared by all its Raft groups.
 * Start with `format.ts` for the on-disk format, then `log.ts`.
 *
 * Guarantees: (1) appends complete in call order once durable, and those that arrive during a sync share the next write
 * and fdatasync (group commit); (2) an append is atomic across crashes, and recovered data survives the next crash; (3)
 * recovery rejects corruption below the highest known synced position, naming file and offset, truncates a torn tail,
 * and never mistakes stale disk content or a client's value for a batch; (4) a full disk loses no acknowledged write,
 * queues the rest, and still accepts compactions; (5) a failed fdatasync stops the server; (6) the WAL stays within
 * about twice its live data plus a few segments, because entries of idle groups are relocated to newer segments.
 * Never: interprets entries, or retries a failed sync.
 *
 * Known gap: an idle WAL writes a sync marker `markerDelayMs` after its last batch. Until then, corruption of that
 * batch is indistinguishable from a torn write.
 * Source: ARCHITECTURE.md, architecture rule 6; Rebello et al., "Can Applications Recover from fsync Failures?" (ATC
 * 2020); rabbitmq/ra's log; the cleaner in Rosenblum and Ousterhout, "The Design and Implementation of a Log-Structured
 * File System" (1992).
 */
export { openLog } from './open.ts'
export { decodeEntries, encodeEntries, type GroupEntries } from './records.ts'
export type { LogBase, LogEntry, LogHardState, LogOptions, LogWrite, RecoveredGroup, WriteAheadLog } from './types.ts'
