/**
 * Takes the requests of this server's clients. A request that certainly cannot succeed now is refused at once. All
 * others wait until the end of the turn.
 */
import type { Failure, MemberId, Result } from '../../platform/base/index.ts'
import { err, failure, invariant, ok } from '../../platform/base/index.ts'
import type { CommandKind } from '../../protocol/wire/index.ts'
import { COMMAND_LEVELS, encodeCommand } from '../../protocol/wire/index.ts'
import { operationOf } from './applying/operations.ts'
import type { ReplicaState } from './state.ts'
import { step } from './state.ts'
import type { Answer, ProposalRequest } from './types.ts'

/** If the storage engine accepts no writes for longer than this, it is not just busy: its disk is full or hangs. */
const ENGINE_PRESSURE_GRACE_MS = 1_000

export const STOPPING: Failure = failure('stopping', 'this server is shutting down')

/**
 * Tells whether there has been no leader for so long that an election that can succeed would be over. A server that
 * votes alone is elected as soon as its disk has stored its vote, however slow that is, so its requests wait.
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

/**
 * Tells whether writes are refused because this server's disk is full. If no write is waiting for its disk, a leader
 * with a full disk still accepts one: the voter that can store it is the one to hand over to. Otherwise a leader whose
 * disk became full while nobody was writing would refuse all writes, although a majority has space.
 */
export function isDiskFull({ isLogFull, role, logWrites, raft }: ReplicaState): boolean {
  return isLogFull && (role !== 'leader' || logWrites.areUnderWay || raft.status().config.voters.length === 1)
}

/**
 * Says why this server does not accept writes from other members because of its disk, or returns undefined. A leader
 * whose disk has just become full is about to hand over to a voter that has space. Until then, other members are told
 * to ask again soon, so that their clients are not refused although a majority can write.
 */
export function refusalOfForwarded({ isLogFull, role, logWrites, raft }: ReplicaState): Failure | undefined {
  if (!isLogFull || role !== 'leader') return undefined
  const { config, transferee } = raft.status()
  if (config.voters.length === 1 || (logWrites.isStalled() && transferee === undefined)) {
    return failure('disk-full', 'the leader has no space left on its disk, and no other server can store the write')
  }
  if (!logWrites.areUnderWay) return undefined
  return failure('transfer-in-progress', 'the leader has no space left on its disk and looks for another one to lead')
}

function writeRefusal(replica: ReplicaState, nowMs: number): Failure | undefined {
  const { enginePressureSinceMs } = replica
  if (replica.isClosed) return STOPPING
  if (isDiskFull(replica)) {
    return failure('disk-full', 'this server has no space left on its disk: writes are refused until there is')
  }
  if (enginePressureSinceMs !== undefined && nowMs - enginePressureSinceMs >= ENGINE_PRESSURE_GRACE_MS) {
    return failure('disk-full', 'the storage engine of this server can write nothing to its disk: writes are refused')
  }
  return isLeaderless(replica, nowMs) ? noLeader(replica) : undefined
}

/**
 * Servers build these commands themselves, so nobody has decoded them yet. A command that cannot be decoded would end
 * every server of the group when it is applied, so it is checked here.
 */
const CHECKED: ReadonlySet<CommandKind> = new Set(['space', 'auth'])

export function propose(replica: ReplicaState, request: ProposalRequest, done: (result: Result<Answer>) => void): void {
  const { proposals, options, world, environment } = replica
  const refusal = writeRefusal(replica, world.clock.monotonicMs()) ?? proposals.admit(request.bytes.length)
  if (refusal !== undefined) return done(err(refusal))
  const level = COMMAND_LEVELS[request.kind] ?? 0
  // Callers must call `Levels.need` first, because an older member could no longer read its log. Only the configuration
  // of the home group has a level, so other groups are not checked here.
  const isKnown = environment.levels === undefined || level <= replica.applier.members.membership.level
  invariant(isKnown, 'command-has-level', () => `${request.kind}: ${level}`)
  const unsound = CHECKED.has(request.kind) ? operationOf({ kind: request.kind, body: request.bytes }) : undefined
  if (unsound?.ok === false) return done(unsound)
  // This is read before the new number is drawn. A number that is drawn but not yet kept would count as answered, and
  // the replicas would then take the new write for one that they have applied.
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
    body: request.bytes,
  })
  proposals.add({ sequence, command, deadlineMs: request.deadlineMs, done })
  replica.schedule()
}

/** Calls `done` once the local state contains every write that was acknowledged before this call. */
export function confirmRead(
  replica: ReplicaState,
  deadlineMs: number,
  done: (result: Result<void>) => void,
  trustsClocks = false,
): void {
  const { environment, raft, reads, world } = replica
  const mayTrust = trustsClocks && environment.mayAskPromises?.() === true
  // The clock is read after the request has arrived. So if this server still led then, nothing can be missing.
  const index = mayTrust ? raft.indexByClock(world.clock.monotonicMs()) : undefined
  if (index !== undefined) world.probe?.('read-by-clock')
  const refusal = readRefusal(replica) ?? reads.add({ deadlineMs, done }, index)
  if (refusal !== undefined) done(err(refusal))
  else replica.schedule()
}

/**
 * Does the same as `confirmRead`, but also waits if no server leads. The question came from another member while this
 * server led, so after the deadline "refused" is the right answer.
 */
export function confirmLeadership(
  replica: ReplicaState,
  deadlineMs: number,
  done: (result: Result<void>) => void,
): void {
  const refusal = replica.isClosed ? STOPPING : replica.reads.add({ deadlineMs, done })
  if (refusal !== undefined) done(err(refusal))
  else replica.schedule()
}

export function readRefusal(replica: ReplicaState): Failure | undefined {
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
