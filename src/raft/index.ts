/**
 * Raft consensus for one group, as a synchronous state machine. The replica passes inputs and the time to `step`, and
 * collects the resulting work as a `Ready`, which says what must be durable before which message is sent.
 * Start with `raft.ts`, which has one handler per input, and the loop below.
 *
 * Guarantees: (1) election safety, log matching, leader completeness and state machine safety (Raft paper, figure 3),
 * despite lost, duplicated or reordered messages and a slow disk; (2) an acknowledgement or vote is sent, or counted
 * for this server, only once it is durable; (3) every queue is bounded by `RaftOptions`.
 *
 * The caller must keep this order (the real loop is in `replication/replica/turn.ts` and `replication/replica/ready.ts`):
 *
 * ```ts
 * const raft = createRaft(options, start)
 * function turn(inputs: RaftInput[]) {
 *   for (const input of inputs) raft.step(input, clock.monotonicMs()) // messages, proposals, reads, elapsed time
 *   for (let ready = raft.ready(); ready !== undefined; ready = raft.ready()) {
 *     send(ready.messages) // need not wait for the disk
 *     if (ready.snapshot !== undefined) replaceState(ready.snapshot)
 *     log.append(ready.entries, ready.hardState, () => {
 *       send(ready.messagesAfterPersist) // votes and acknowledgements
 *       turn([{ type: 'persisted', ready: ready.number, ...last(ready.entries) }])
 *     })
 *     if (ready.committed !== undefined) applyUpTo(ready.committed.to)
 *     answer(ready.reads) // each once its read index is applied
 *   }
 * }
 * ```
 *
 * Never: does I/O, reads a clock, or uses randomness other than `RaftOptions.random`.
 * Source: Ongaro and Ousterhout 2014 (extended version); Ongaro's dissertation; etcd-io/raft for Ready and progress.
 */
export { membersOf } from './config.ts'
export { decodeConfig, decodeConfigEntry, encodeConfig, encodeConfigEntry } from './config-codec.ts'
export { recoveredPosition } from './log-view.ts'
export type { PeerProgress, Proposed, Raft, RaftBasicStatus, RaftStatus } from './raft.ts'
export { createRaft } from './raft.ts'
export type {
  Config,
  ConfigChange,
  Entry,
  HardState,
  RaftInput,
  RaftMessage,
  RaftOptions,
  RaftStart,
  Ready,
  Role,
  SnapshotMeta,
} from './types.ts'
