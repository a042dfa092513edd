/**
 * Membership changes on the leader. A change shares one log entry with its Raft configuration, so the member list and
 * the voters never differ. The leader validates it against exactly the state it will be applied to, so no other change
 * may be pending. Only the changes of data servers do not wait for each other: see `member-entries.ts`. The leader also promotes joining members that have caught up and removes replaced ones once drained.
 *
 * A removal may take effect long after validation, so it relies only on stable facts: the server accepts no new
 * replicas, and the catalogue lists none on it. A replica leaves the catalogue only after its group has removed it, so
 * no group loses a voter this way, whichever servers are reachable.
 */
import type { Failure, MemberId, Result } from '../../../platform/base/index.ts'
import { err, failure, LEVELS, MAX_SUPPORTED_LEVEL, memoize } from '../../../platform/base/index.ts'
import type { Proposed, Raft, RaftInput, RaftStatus } from '../../../raft/index.ts'
import type { Command, MemberChange, SpaceChange, SpaceReplica } from '../../../protocol/wire/index.ts'
import {
  decodeCommand,
  decodeMemberChange,
  decodeSpaceChange,
  encodeMemberChange,
} from '../../../protocol/wire/index.ts'
import type { Applier } from '../apply/applier.ts'
import { countVoting, MAX_MEMBERS, nextMemberStep, planChange, serversOf, type Health } from './member-rules.ts'
import { isMemberEntry, mayHoldBlobs } from './member-entries.ts'
import { NewcomerTracker } from './newcomers.ts'
import type { Membership } from './members.ts'
import { spacesOn } from '../spaces/space-records.ts'
import type { ReplicaEnvironment, ReplicaOptions } from '../types.ts'
import type { PendingRequests } from '../proposals/pending-requests.ts'

/** Interval for checking whether a joining member has caught up, as a fraction of the election timeout. */
const JOIN_CHECK_FRACTION = 1 / 4
/** A waiting membership change is forgotten after this many election timeouts. */
const FORGET_TIMEOUTS = 10
/** Election timeouts for which raising the feature level waits for members that have not connected yet. */
const LEVEL_REPORT_TIMEOUTS = 5

export type MemberChangesContext = {
  readonly self: MemberId
  readonly electionTimeoutMs: number
  readonly raft: Pick<Raft, 'status'>
  readonly applier: Pick<Applier, 'members' | 'catalogue' | 'isKnown' | 'appliedIndex' | 'appliedTerm'>
  readonly nowMs: () => number
  readonly levelOf: Health['levelOf']
  /** Whether the member has reported its feature level since this server started. */
  readonly hasReportedLevel: (member: MemberId) => boolean
  /** Whether the group's members are replicas of a space rather than servers of the cluster. */
  readonly isSpaceGroup: boolean
  readonly isSpareVoter?: ReplicaOptions['isSpareVoter']
  readonly isOnNewcomer?: ReplicaOptions['isOnNewcomer']
  readonly mayHaveBlobs: NonNullable<ReplicaEnvironment['mayHaveBlobs']>
  readonly step: (input: RaftInput) => Result<Proposed | undefined>
  /** Proposes a membership change initiated by the leader itself. `done` is called on success or failure. */
  readonly proposeOwn: (change: Uint8Array, deadlineMs: number, done: () => void) => void
}

/** The leader's membership logic. `nextDeadline` is the next check for a joining member to promote. */
export interface MemberChanges extends PendingRequests {
  /**
   * Validates and proposes a membership change. It may be retried after `config-change-refused` or a leadership error.
   */
  propose(command: Uint8Array): Result<Proposed | undefined>
  onLeadership(isLeader: boolean, nowMs: number): void
  /** Rejects a catalogue change that places a new replica on a departing server. The sender must choose again. */
  checkNewReplicas(command: Uint8Array): Failure | undefined
  /** Records the log index at which this leader appended a catalogue change. */
  onCatalogueAppended(index: number): void
}

const replicasIn = (change: SpaceChange): readonly SpaceReplica[] => {
  if (change.type === 'createWide') return change.parts.flatMap(({ copies }) => copies)
  return 'copies' in change ? change.copies : []
}

const inTransit = memoize(({ members }: Membership) => members.filter(({ joining, leaves }) => joining || leaves))

const retryLater = (why: string): Result<never> => err(failure('config-change-refused', why))

/** No requests are queued here: membership commands wait with the other proposals. */
const NO_REQUESTS = {
  needLeader: () => 0,
  failWithoutLeader: () => undefined,
  failAll: () => undefined,
  hasPaused: () => false,
  resume: () => undefined,
} as const

const supportsMemberEntries = ({ applier }: MemberChangesContext): boolean =>
  (applier.members.config.level ?? 0) >= LEVELS.dataServers

function hasBlobs(context: MemberChangesContext, server: MemberId): boolean {
  const { members, catalogue } = context.applier
  return supportsMemberEntries(context)
    ? mayHoldBlobs(members.records.get(server), catalogue.spaces)
    : context.mayHaveBlobs(server)
}

export function createMemberChanges(context: MemberChangesContext): MemberChanges {
  const { applier, electionTimeoutMs, nowMs: now, raft, self, step } = context
  let leadsSinceMs: number | undefined
  let joinCheckedMs = Number.NEGATIVE_INFINITY
  let isChanging = false
  /** Log index of this leader's last catalogue change. */
  let lastCatalogueIndex = 0
  /** Log index of this leader's last membership change without a configuration. */
  let lastEntryIndex = 0
  /** Until then such changes are held back, because a stream of them would starve a change of the configuration. */
  let heldUntilMs = Number.NEGATIVE_INFINITY

  const firstRequestTimeOf = trackFirstRequests(context)
  const newcomers = new NewcomerTracker(() => applier.members.membership, now, electionTimeoutMs)

  /** The leader's view of member health. A member that has not responded since `sinceMs` counts as down. */
  const healthOf = (status: RaftStatus, sinceMs = now() - electionTimeoutMs): Health => {
    const progress = new Map(status.progress.map((peer) => [peer.id, peer]))
    return {
      self,
      config: status.config,
      durableIndex: status.persisted,
      progressOf: (id) => progress.get(id),
      levelOf: (id) => (id === self ? MAX_SUPPORTED_LEVEL : context.levelOf(id)),
      isSpaceGroup: context.isSpaceGroup,
      holdsData: hasReplicas,
      ...newcomerHealth(context, newcomers, status),
      isActive: (id) => id === self || (progress.get(id)?.heardMs ?? Number.NEGATIVE_INFINITY) > sinceMs,
    }
  }

  const isSettled = ({ configIndex, commit, config }: RaftStatus): boolean =>
    configIndex <= commit && configIndex <= applier.appliedIndex && config.votersOutgoing.length === 0

  /** Whether this leader has applied every catalogue change in its log, and so knows where all replicas are placed. */
  const knowsCatalogue = (): boolean =>
    applier.appliedTerm === raft.status().term && applier.appliedIndex >= lastCatalogueIndex

  const hasReplicas = (server: MemberId): boolean =>
    !context.isSpaceGroup && (spacesOn(applier.catalogue.spaces, server).length > 0 || hasBlobs(context, server))

  const nextJoinCheck = (): number =>
    leadsSinceMs === undefined || isChanging || inTransit(applier.members.membership).length === 0
      ? Number.POSITIVE_INFINITY
      : joinCheckedMs + electionTimeoutMs * JOIN_CHECK_FRACTION

  const proposeEntry = (bytes: Uint8Array, change: MemberChange): Result<Proposed | undefined> => {
    if (now() < heldUntilMs)
      return retryLater('the membership change has to wait for a pending change of the home servers')
    // The proposal is retried while this holds. Whether the removal is safe is decided when it is applied.
    if (change.type === 'remove' && hasReplicas(change.id))
      return retryLater('replicas on this member have to move first')
    const proposed = step({ type: 'propose', data: [bytes] })
    if (proposed.ok && proposed.value !== undefined) lastEntryIndex = proposed.value.firstIndex
    return proposed
  }

  const proposeConfig = (
    bytes: Uint8Array,
    command: Command,
    change: MemberChange,
    leaderForMs: number,
  ): Result<Proposed | undefined> => {
    const status = raft.status()
    if (!isSettled(status)) return retryLater('another membership change is under way')
    // An earlier attempt of the same command has been applied. The command goes into the log without a configuration,
    // so that its caller gets the first attempt's result.
    if (applier.isKnown(command)) return step({ type: 'propose', data: [bytes] })
    // A configuration entry cannot fail when applied. It could otherwise promote a server that was just removed.
    const knowsMembers =
      !supportsMemberEntries(context) || (applier.appliedTerm === status.term && applier.appliedIndex >= lastEntryIndex)
    heldUntilMs = knowsMembers ? Number.NEGATIVE_INFINITY : now() + electionTimeoutMs
    // One of three servers may have just died; removing another would then lose the quorum, permanently if the dead
    // one lost its disk. So a removal waits, up to an election timeout, for fresh responses from the remaining
    // members.
    const requestedMs = change.type === 'remove' || change.type === 'unseat' ? firstRequestTimeOf(command) : undefined
    // Check a departing server for replicas only after applying every change that may have placed some there.
    const mayRemove = !context.isSpaceGroup && (change.type === 'remove' || change.type === 'promote')
    // A scaling policy in the log would decide whether a server may join.
    if (!knowsMembers || ((mayRemove || change.type === 'join') && !knowsCatalogue()))
      return retryLater('the leader cannot validate the membership change before it has applied its log')
    // A replica that was a learner when its removal was proposed may have taken another's vote since.
    if (
      change.type === 'remove' &&
      status.config.voters.includes(change.id) &&
      context.isSpareVoter?.(change.id) === false
    )
      return err(failure('not-enough-started', 'cannot remove the voter before its successor has caught up'))
    const plan = planChange(change, applier.members, healthOf(status, requestedMs))
    if (plan.ok && change.type === 'remove' && hasReplicas(change.id))
      return retryLater('replicas on this member have to move first')
    if (plan.ok) return step({ type: 'changeConfig', change: plan.value, context: bytes })
    const { code } = plan.error
    const isTransient = code === 'unhealthy-cluster' || code === 'learner-not-ready' || code === 'not-enough-started'
    // A new leader has not heard from all live members yet and would count them as down.
    if (isTransient && leaderForMs < electionTimeoutMs)
      return retryLater('the leader was just elected, and does not know yet which members are healthy')
    // While a voter is silent the server joins as a data server, unless all servers are to vote, and is promoted later.
    if (code === 'unhealthy-cluster' && change.type === 'join' && change.voters < MAX_MEMBERS)
      return proposeEntry(bytes, change)
    if (code === 'unhealthy-cluster' && requestedMs !== undefined && now() - requestedMs < electionTimeoutMs)
      return retryLater('the remaining voters have not responded since the removal was requested')
    if (
      change.type === 'raise' &&
      awaitsLevelReports(context, status, change.level) &&
      now() - firstRequestTimeOf(command) < LEVEL_REPORT_TIMEOUTS * electionTimeoutMs
    )
      return retryLater('cannot raise the feature level yet: not every member has reported the level that it supports')
    return plan
  }

  return {
    propose(bytes) {
      if (leadsSinceMs === undefined || raft.status().role !== 'leader')
        return err(failure('not-leader', 'cannot change the membership: this server is not the leader'))
      const command = decodeCommand(bytes)
      if (!command.ok) return command
      const decoded = decodeMemberChange(command.value.body)
      if (!decoded.ok) return decoded
      const change = decoded.value
      const health = healthOf(raft.status())
      if (isVoteRequest(command.value, change)) {
        newcomers.onRequest(command.value.server)
        if (health.isVoteHeld?.(command.value.server) === true)
          return err(failure('learner-not-ready', 'cannot promote yet: another new member is still copying'))
      }
      const hasPolicy = applier.catalogue.scaling.current.slots !== undefined
      if (hasPolicy && change.type === 'add' && change.replaces === undefined)
        return err(failure('no-slot', 'cannot add a member: under a scaling policy, servers join by themselves'))
      const isEntry = needsNoConfig(context, change, health)
      if (isEntry && supportsMemberEntries(context)) return proposeEntry(bytes, change)
      // The proposer has seen the feature level, and this leader is about to apply it.
      if (isEntry) return retryLater('the leader cannot validate the membership change before it has applied its log')
      return proposeConfig(bytes, command.value, change, now() - leadsSinceMs)
    },
    checkNewReplicas: (command) => checkNewReplicas(context, command),
    onCatalogueAppended(index) {
      lastCatalogueIndex = index
    },
    onLeadership(isLeader, nowMs) {
      if (!isLeader) newcomers.clear()
      leadsSinceMs = isLeader ? (leadsSinceMs ?? nowMs) : undefined
    },
    nextDeadline: nextJoinCheck,
    expire(nowMs) {
      if (nowMs < nextJoinCheck()) return
      joinCheckedMs = nowMs
      const status = raft.status()
      if (!isSettled(status) || !knowsCatalogue()) return
      const next = nextMemberStep(applier.members, healthOf(status))
      if (next === undefined) return
      if (next.type === 'takeVote') {
        step({ type: 'changeConfig', change: next.change })
        return
      }
      isChanging = true
      context.proposeOwn(encodeMemberChange(next.change), nowMs + electionTimeoutMs, () => {
        isChanging = false
      })
    },
    ...NO_REQUESTS,
  }
}

/** An operator's `member promote` has a session, or comes through another server, and waits for no copy. */
const isVoteRequest = ({ server, session }: Command, change: MemberChange): boolean =>
  change.type === 'promote' && change.id === server && session === undefined

function newcomerHealth(
  { isOnNewcomer, isSpaceGroup }: MemberChangesContext,
  newcomers: NewcomerTracker,
  { progress }: RaftStatus,
): Pick<Health, 'isVoteHeld' | 'isAbandoned'> {
  if (isOnNewcomer !== undefined) return { isVoteHeld: isOnNewcomer }
  if (isSpaceGroup) return {}
  newcomers.observe(progress)
  return { isVoteHeld: (id) => newcomers.isVoteHeld(id), isAbandoned: (id) => newcomers.isAbandoned(id) }
}

/** Whether the change leaves the Raft configuration as it is. */
function needsNoConfig({ applier }: MemberChangesContext, change: MemberChange, health: Health): boolean {
  const { members, catalogue } = applier
  if (change.type !== 'join') return isMemberEntry(change, members)
  if (catalogue.scaling.current.slots !== undefined || change.replaces !== undefined) return true
  return countVoting(members, { ...health, config: members.config }) >= (members.wantedVoters ?? change.voters)
}

function checkNewReplicas(context: MemberChangesContext, command: Uint8Array): Failure | undefined {
  const { raft, applier } = context
  if (context.isSpaceGroup) return undefined
  const decoded = decodeCommand(command)
  const change = decoded.ok ? decodeSpaceChange(decoded.value.body) : decoded
  if (!change.ok) return undefined
  // Exclude outgoing voters of a joint configuration: they stop being members when it completes.
  const { voters, learners, learnersNext } = raft.status().config
  const staying = new Set([...voters, ...learners, ...learnersNext])
  const isListed = ({ id, server }: SpaceReplica): boolean =>
    spacesOn(applier.catalogue.spaces, server).some(({ copies }) => copies.some((replica) => replica.id === id))
  const isData = (server: MemberId): boolean => applier.members.records.get(server)?.kind === 'data'
  const misplaced = replicasIn(change.value).find(
    (replica) => !staying.has(replica.server) && !isData(replica.server) && !isListed(replica),
  )
  if (misplaced === undefined) return undefined
  return failure(
    'member-not-found',
    `cannot place a replica on member ${misplaced.server.toString(16)}: it has just left the cluster`,
  )
}

/** Returns a function that tells when a membership command that is waiting on other members was first requested. */
function trackFirstRequests({ electionTimeoutMs, nowMs: now }: MemberChangesContext): (command: Command) => number {
  const waiting = new Map<string, number>()
  return ({ server, incarnation, sequence }: Command): number => {
    const nowMs = now()
    for (const [oldKey, atMs] of waiting) if (nowMs - atMs > FORGET_TIMEOUTS * electionTimeoutMs) waiting.delete(oldKey)
    const key = `${server}/${incarnation}/${sequence}`
    const requestedMs = waiting.get(key) ?? nowMs
    waiting.set(key, requestedMs)
    return requestedMs
  }
}

/**
 * Whether a feature level raise should wait: every member supports `level` or has not reported yet, as after cluster
 * start.
 */
const awaitsLevelReports = (context: MemberChangesContext, { config }: RaftStatus, level: number): boolean =>
  serversOf(context.applier.members, config).every(
    (id) => id === context.self || (context.levelOf(id) ?? 0) >= level || !context.hasReportedLevel(id),
  )
