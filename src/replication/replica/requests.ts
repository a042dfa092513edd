/**
 * Entry point for client requests on this replica. Requests that cannot succeed are rejected at once; the rest are
 * queued until the end of the turn.
 */
import { err, failure, ok, type Failure, type MemberId, type Result } from '../../platform/base/index.ts'
import { encodeCommand, type CommandKind } from '../../protocol/wire/index.ts'
import { operationOf } from './apply/operations.ts'
import { step, type ReplicaState } from './state.ts'
import type { Answer, ProposalRequest } from './types.ts'

/** Writes wait out shorter engine backpressure. */
const ENGINE_PRESSURE_GRACE_MS = 1_000
/** A checkpoint that takes this long means a hung disk, not just load, so clients should try another server. */
const HUNG_CHECKPOINT_MS = 10_000

export const STOPPING: Failure = failure('stopping', 'cannot complete the request: this server is shutting down')

/**
 * Whether the group has been leaderless for longer than a viable election takes. A sole voter wins as soon as its vote
 * is durable, however slow the disk, so its requests keep waiting.
 */
export function isLeaderless(replica: ReplicaState, nowMs: number): boolean {
  const { leader, leaderlessSinceMs, leaderGraceMs, raft, options, isLogFull } = replica
  if (leader !== undefined || nowMs - leaderlessSinceMs < leaderGraceMs) return false
  const { voters, votersOutgoing } = raft.status().config
  const votesAlone = voters.length === 1 && votersOutgoing.length === 0 && voters[0] === options.self
  return isLogFull || !votesAlone
}

export function noLeader({ raft, options: { name = 'default' } }: ReplicaState): Failure {
  const voters = raft.status().config.voters.length
  const quorum = `a quorum of ${Math.floor(voters / 2) + 1} of its ${voters} voters`
  return failure('no-leader', `the space ${name} has no leader: it needs ${quorum}`)
}

/** Whether the replica has rejected a Raft snapshot for lack of disk space, and has not caught up since. */
export const lacksRoomForSnapshot = ({ snapshotReceiver, applier, role }: ReplicaState): boolean =>
  role !== 'leader' && snapshotReceiver.oversizedIndex > applier.appliedIndex

/**
 * Whether to reject writes because the disk is full. A leader with no WAL write pending still accepts one, which
 * reveals a voter that can store it and take over. Otherwise an idle leader with a full disk would reject all writes
 * although a quorum has free space.
 */
export function isDiskFull({ isLogFull, role, logWrites, raft }: ReplicaState): boolean {
  return isLogFull && (role !== 'leader' || logWrites.areInFlight || raft.status().config.voters.length === 1)
}

/**
 * The error for forwarded writes if the leader's disk is full, otherwise undefined. While a leader transfer is possible
 * the error is retryable, so that clients do not fail although a quorum can write.
 */
export function checkForwardedWrite({ isLogFull, role, logWrites, raft }: ReplicaState): Failure | undefined {
  if (!isLogFull || role !== 'leader') return undefined
  const { config, transferee } = raft.status()
  if (config.voters.length === 1 || (logWrites.isStalled() && transferee === undefined)) {
    return failure('disk-full', 'the leader has no space left on its disk, and no other server can store the write')
  }
  if (!logWrites.areInFlight) return undefined
  return failure('transfer-in-progress', 'the leader has no space left on its disk and looks for another one to lead')
}

function checkWritable(replica: ReplicaState, nowMs: number): Failure | undefined {
  const { enginePressureSinceMs } = replica
  if (replica.isClosed) return STOPPING
  if (isDiskFull(replica) || lacksRoomForSnapshot(replica)) {
    return failure('disk-full', 'this server has no space left on its disk: writes are refused until there is')
  }
  if (enginePressureSinceMs !== undefined && nowMs - enginePressureSinceMs >= ENGINE_PRESSURE_GRACE_MS) {
    const isSlow = !replica.environment.engine.isDiskFull() && nowMs - enginePressureSinceMs < HUNG_CHECKPOINT_MS
    if (isSlow) return failure('too-many-requests', 'this server is waiting for a slow checkpoint of its database')
    return failure('disk-full', 'the storage engine of this server can write nothing to its disk: writes are refused')
  }
  return isLeaderless(replica, nowMs) ? noLeader(replica) : undefined
}

/**
 * Command kinds that the server builds itself, so nothing has decoded them yet. They are validated before proposing,
 * because an undecodable entry would crash every replica.
 */
const VALIDATED_KINDS: ReadonlySet<CommandKind> = new Set(['space', 'auth'])

/** The clients' commands that a hold pauses. Every command for queues begins with `do`. */
const changesKeys = (kind: CommandKind): boolean =>
  kind.startsWith('do') || kind === 'put' || kind === 'txn' || kind === 'deleteRange' || kind === 'leaseRevoke'

export function propose(replica: ReplicaState, request: ProposalRequest, done: (result: Result<Answer>) => void): void {
  const { proposals, options, world, applier } = replica
  const later = (): void => propose(replica, request, done)
  if (changesKeys(request.kind) && applier.writeHolds.pauses(request.bytes.length, later)) return
  const rejection = checkWritable(replica, world.clock.monotonicMs()) ?? proposals.admit(request.bytes.length)
  if (rejection !== undefined) return done(err(rejection))
  const decoded = VALIDATED_KINDS.has(request.kind)
    ? operationOf({ kind: request.kind, body: request.bytes })
    : undefined
  if (decoded?.ok === false) return done(decoded)
  // Read the deduplication watermark before allocating the sequence number: a proposal that is numbered but not yet
  // queued would count as completed, and replicas would skip it as a duplicate.
  const completedBelow = proposals.completedBelow()
  const sequence = proposals.nextSequence()
  const command = encodeCommand({
    kind: request.kind,
    space: options.space,
    server: options.self,
    incarnation: options.incarnation,
    sequence,
    completedBelow,
    session: request.session,
    user: request.user,
    isExempt: request.isExempt,
    body: request.bytes,
  })
  proposals.add({ sequence, command, decoded: request.decoded, deadlineMs: request.deadlineMs, done })
  replica.schedule()
}

/** Whether no successor can have acknowledged a write so far: see `OwnerLease`. */
export const isOwner = ({ environment }: ReplicaState): boolean =>
  (environment.ownerLease?.remainingMs() ?? Infinity) > 0

/** Runs `proceed` once this server is known not to have been replaced before this call. */
export function asOwner(
  replica: ReplicaState,
  deadlineMs: number,
  fail: (result: Result<never>) => void,
  proceed: () => void,
): void {
  const { ownerLease } = replica.environment
  if (ownerLease === undefined || replica.isClosed || isOwner(replica)) return proceed()
  return ownerLease.confirm(deadlineMs, (confirmed) => (confirmed.ok ? proceed() : fail(confirmed)))
}

/** Calls `done` once the local state contains every write that was acknowledged before this call. */
export function confirmRead(
  replica: ReplicaState,
  deadlineMs: number,
  done: (result: Result<void>) => void,
  trustsClocks = false,
): void {
  const { raft, reads, world } = replica
  // Lease read: the clock is read after the request arrived, so a valid leader lease covers every earlier write.
  const index = trustsClocks ? raft.leaseReadIndex(world.clock.monotonicMs()) : undefined
  if (index !== undefined) world.probe?.('read-by-clock')
  const rejection = checkReadable(replica) ?? reads.add({ deadlineMs, done }, index)
  if (rejection !== undefined) done(err(rejection))
  else replica.schedule()
}

/**
 * ReadIndex barrier like `confirmRead`, but it waits until the deadline even without a leader. For requests forwarded
 * by another member.
 */
export function confirmLeadership(
  replica: ReplicaState,
  deadlineMs: number,
  done: (result: Result<void>) => void,
): void {
  const rejection = replica.isClosed ? STOPPING : replica.reads.add({ deadlineMs, done })
  if (rejection !== undefined) done(err(rejection))
  else replica.schedule()
}

export function checkReadable(replica: ReplicaState): Failure | undefined {
  if (replica.isClosed) return STOPPING
  return isLeaderless(replica, replica.world.clock.monotonicMs()) ? noLeader(replica) : undefined
}

export function transferLeadership(
  replica: ReplicaState,
  to: MemberId,
  deadlineMs: number,
  done: (result: Result<void>) => void,
): void {
  if (replica.isClosed) return done(err(STOPPING))
  const result = step(replica, { type: 'transferLeadership', to })
  if (!result.ok) done(err(result.error))
  else if (replica.leader === to) done(ok())
  else replica.transfers.add(to, deadlineMs, done)
}
