/**
 * Pure rules for which membership changes a leader accepts and the configuration each produces. They match etcd 3.4's
 * strict reconfiguration check, with two differences that protect the quorum: a new member is `joining` (non-voting)
 * until it has caught up, and a replacement takes over its predecessor's vote atomically through joint consensus.
 *
 * The replaced member leaves in the same step if it holds no replicas or objects. Otherwise it stays as a non-voter
 * until they have moved, because only their groups know whether they can spare them.
 */
import type { Failure, MemberId, Result } from '../../../platform/base/index.ts'
import { equalBytes, err, failure, FLOOR_LEVEL, LEVELS, needsUpgrade, ok } from '../../../platform/base/index.ts'
import { membersOf, type Config, type ConfigChange, type PeerProgress } from '../../../raft/index.ts'
import type { MemberChange, MemberRecord } from '../../../protocol/wire/index.ts'
import { allows, isDataServer, isInConfig, isLeaving, isMember, stateOf, type KnownMembers } from './member-states.ts'

/** Limits on permanent learners (as in etcd 3.4), concurrently joining members, and home servers. */
export const MAX_LEARNERS = 1
export const MAX_JOINING = 4
export const MAX_MEMBERS = 32
/** The limit on home and data servers together. */
export const MAX_SERVERS = 1_000
/** Fraction of the leader's durable log that a learner needs for promotion: etcd's `readyPercent`. */
const READY_FRACTION = 0.9

/** The leader's current view of the Raft configuration and of each member's health. */
export type Health = {
  readonly self: MemberId
  readonly config: Config
  /** The leader's last durable log index. */
  readonly durableIndex: number
  /** Whether the member answered within an election timeout, or is the leader itself. */
  readonly isActive: (id: MemberId) => boolean
  readonly progressOf: (id: MemberId) => PeerProgress | undefined
  /** The highest feature level that the member supports; undefined if this leader has not heard from it. */
  readonly levelOf: (id: MemberId) => number | undefined
  /** Whether the members are replicas of a space rather than servers of the cluster. */
  readonly isSpaceGroup: boolean
  /** Whether the server may hold replicas of spaces or blobs. It must stay a member while it does. */
  readonly holdsData: (server: MemberId) => boolean
  /** Whether a joining member must not be promoted yet, although its log has caught up. See `newcomers.ts`. */
  readonly isVoteHeld?: (id: MemberId) => boolean
  /** Whether it is a newcomer that a platform has probably discarded. It must not keep others from joining. */
  readonly isAbandoned?: (id: MemberId) => boolean
}

const hex = (id: MemberId): string => id.toString(16)
const majorityOf = (count: number): number => Math.floor(count / 2) + 1
const without = (ids: readonly MemberId[], id: MemberId | undefined): readonly MemberId[] =>
  ids.filter((memberId) => memberId !== id)

/**
 * Validates a membership change and returns the resulting Raft configuration. Error codes: platform/base/failure.ts.
 */
export function planChange(change: MemberChange, known: KnownMembers, health: Health): Result<ConfigChange> {
  const { voters, learners } = health.config
  const unchanged: ConfigChange = { voters, learners }
  if (change.type === 'bootstrap')
    return err(failure('protocol-error', 'cannot bootstrap the cluster: it is already running'))
  if (change.type === 'voters' || change.type === 'emptied')
    return err(
      failure('protocol-error', `the membership change "${change.type}" cannot be proposed as a Raft configuration`),
    )
  if (change.type === 'join')
    return planChange({ ...change, type: 'add', isLearner: false, replaces: undefined }, known, health)
  const unlessUrlTaken = (urls: readonly string[], owner: MemberId): Result<ConfigChange> => {
    const taken = checkPeerUrls(urls, owner, known, health.config)
    return taken === undefined ? ok(unchanged) : err(taken)
  }
  if (change.type === 'add') {
    const refused = checkAdd(change, known, health)
    return refused ?? ok({ voters, learners: [...learners, change.id] })
  }
  if (change.type === 'raise') {
    return checkLevelRaise(change.level, known, health) ?? ok({ ...unchanged, level: change.level })
  }
  const { id } = change
  const record = known.records.get(id)
  const state = stateOf(id, known, health.config)
  // Removal of a replica that was never added. Record its id as removed: a delayed proposal to add it may still arrive.
  if (change.type === 'remove' && state === 'new' && health.isSpaceGroup) return ok(unchanged)
  if (record === undefined || !isMember(state)) return err(failure('member-not-found', `there is no member ${hex(id)}`))
  switch (change.type) {
    case 'remove':
      return (
        checkPredecessorLeft(id, known, health.config) ??
        checkRemove(id, known, health) ??
        ok({ voters: without(voters, id), learners: without(learners, id) })
      )
    case 'update':
      return unlessUrlTaken(change.peerUrls, id)
    case 'promote':
      return promote(id, record, known, health)
    case 'enlist':
      if (!allows('enlist', state))
        return err(
          failure(
            'member-exists',
            `cannot make member ${hex(id)} a standby: it is a home server already, or is leaving`,
          ),
        )
      if (membersOf(health.config).length >= MAX_MEMBERS)
        return err(failure('too-many-learners', `the cluster has ${MAX_MEMBERS} home servers, which is the limit`))
      return ok({ voters, learners: [...learners, id] })
    case 'seat':
      return seat(change, record, known, health)
    case 'unseat':
      if (!allows('unseat', state) || id === health.self || voters.length <= (known.wantedVoters ?? MAX_MEMBERS))
        return err(
          failure(
            'not-a-learner',
            `cannot make member ${hex(id)} a standby: it is the leader, has no vote, or its vote is needed`,
          ),
        )
      return checkRemove(id, known, health) ?? ok({ voters: without(voters, id), learners: [...learners, id] })
    case 'publish':
    case 'advertise':
      if (record.instance !== undefined && !equalBytes(record.instance, change.instance))
        return err(failure('wrong-instance', `member ${hex(id)} has another instance id than before`))
      return unlessUrlTaken(change.peerUrls, id)
    default:
      return change satisfies never
  }
}

/** The voters, and the joining members that will add a vote. */
export function countVoting(
  { records }: KnownMembers,
  { config, isAbandoned }: Pick<Health, 'config' | 'isAbandoned'>,
): number {
  const { voters, learners } = config
  const adding = learners.filter((id) => records.get(id)?.joining === true && records.get(id)?.replaces === undefined)
  return voters.length + adding.filter((id) => isAbandoned?.(id) !== true).length
}

/**
 * Gives a standby a vote. One that it takes over moves in a single joint change, so the quorum is never weaker than
 * before. The proposal may be old, so it is checked against the present voters.
 */
function seat(
  { id, replaces, voters: wanted }: Extract<MemberChange, { type: 'seat' }>,
  record: MemberRecord,
  known: KnownMembers,
  health: Health,
): Result<ConfigChange> {
  const { config, self } = health
  // An announced member may never start, and the proposer has waited for it.
  const isAbandoned = (other: MemberId): boolean =>
    health.isAbandoned?.(other) === true ||
    (known.records.get(other)?.instance === undefined && !health.isActive(other))
  const isNeeded =
    replaces === undefined
      ? countVoting(known, { config, isAbandoned }) < (known.wantedVoters ?? wanted)
      : config.voters.includes(replaces) &&
        replaces !== self &&
        [...known.records].every(
          ([memberId, other]) =>
            (other.replaces !== replaces || isAbandoned(memberId)) && (memberId !== replaces || !other.joining),
        )
  if (!allows('seat', stateOf(id, known, config)) || !isNeeded)
    return err(
      failure('not-a-learner', `cannot give member ${hex(id)} a vote: it is not a standby, or the vote is not needed`),
    )
  const rejection = checkPromotable(id, { ...record, replaces }, health)
  if (rejection !== undefined) return err(rejection)
  const { voters, learners } = afterPromotion(id, { ...record, replaces }, config)
  return ok({ voters, learners: replaces === undefined ? learners : [...learners, replaces] })
}

/** The ids of all servers, which must all support the cluster's feature level. */
export function serversOf({ records }: Pick<KnownMembers, 'records'>, config: Config): readonly MemberId[] {
  return [...membersOf(config), ...[...records].flatMap(([id, { kind }]) => (kind === 'data' ? [id] : []))]
}

/** A membership change that the leader makes automatically for a joining or leaving member. */
export type MemberStep =
  | { readonly type: 'propose'; readonly change: Extract<MemberChange, { type: 'promote' | 'remove' }> }
  /** Changes only the Raft voters, not the member list. */
  | { readonly type: 'takeVote'; readonly change: ConfigChange }

/** Returns the next automatic step: promoting a caught-up member, or removing a drained, replaced one. */
export function nextMemberStep(known: KnownMembers, health: Health): MemberStep | undefined {
  for (const [id, record] of known.records) {
    if (record.leaves && !health.holdsData(id)) return { type: 'propose', change: { type: 'remove', id } }
    if (!record.joining || health.isVoteHeld?.(id) === true) continue
    if (promote(id, record, known, health).ok) return { type: 'propose', change: { type: 'promote', id } }
    const change = takeVote(id, record, health)
    if (change !== undefined) return { type: 'takeVote', change }
  }
  return undefined
}

/** Whether removing this member would endanger the quorum. A follower can evaluate this too, from its own view. */
export function isRemovalRejected(
  id: MemberId,
  members: readonly { readonly id: MemberId; readonly name: string }[],
  health: Pick<Health, 'config' | 'isActive'>,
): boolean {
  const records = new Map(members.map((member) => [member.id, member]))
  return checkRemove(id, { records }, { ...health, isSpaceGroup: false }) !== undefined
}

function checkAdd(
  change: Extract<MemberChange, { type: 'add' }>,
  known: KnownMembers,
  health: Health,
): Result<never> | undefined {
  const { id, isLearner, replaces, peerUrls } = change
  const { records } = known
  if (!allows('add', stateOf(id, known, health.config)))
    return err(failure('member-exists', `cannot add member ${hex(id)}: a current or removed member has that id`))
  // A server may take over the address of the member that it replaces.
  const taken = checkPeerUrls(peerUrls, replaces ?? id, known, health.config)
  if (taken !== undefined) return err(taken)
  const allRecords = [...records.values()]
  const isSuperseded = (other: MemberId): boolean =>
    other === replaces || allRecords.some((record) => record.replaces === other) || health.isAbandoned?.(other) === true
  const joining = [...records].filter(([other, record]) => record.joining && !isSuperseded(other)).length
  const learners = health.config.learners.filter((learner) => stateOf(learner, known, health.config) === 'learner')
  if (isLearner && learners.length >= MAX_LEARNERS)
    return err(
      failure('too-many-learners', `cannot add a learner: the cluster has ${MAX_LEARNERS} learner, which is the limit`),
    )
  const isFull =
    allRecords.filter(({ kind }) => kind !== 'data').length >= MAX_MEMBERS ||
    (replaces === undefined && records.size >= MAX_SERVERS)
  if ((!isLearner && joining >= MAX_JOINING) || isFull)
    return err(
      failure(
        'too-many-learners',
        `at most ${MAX_JOINING} members may join at a time, and a cluster has at most ${MAX_MEMBERS} home servers and ${MAX_SERVERS} servers in all`,
      ),
    )
  if (isLearner) return undefined
  if (replaces !== undefined) {
    if (!isInConfig(health.config, replaces))
      return err(failure('member-not-found', `there is no member ${hex(replaces)}`))
    if (isLeaving(replaces, known, health.config))
      return err(
        failure('member-exists', `${hex(replaces)} has been replaced already, and leaves once its replicas have moved`),
      )
    if (allRecords.some((record) => record.replaces === replaces))
      return err(failure('member-exists', `another member is about to take the place of ${hex(replaces)}`))
    return checkReplaceable(replaces, known, health.config)
  }
  return checkGrowth(known, health)
}

/** A member that is still replacing another cannot itself be replaced, or the original would stay a voter for ever. */
function checkReplaceable(successor: MemberId, known: KnownMembers, config: Config): Result<never> | undefined {
  const predecessor = known.records.get(successor)?.replaces
  if (predecessor === undefined) return undefined
  if (config.voters.includes(successor)) return checkPredecessorLeft(successor, known, config)
  const text = `member ${hex(successor)} has not taken the place of ${hex(predecessor)} yet: remove ${hex(successor)}, then replace ${hex(predecessor)}`
  return err({
    ...failure('member-exists', text),
    hint: `skein member remove ${hex(successor)}, then skein member replace ${hex(predecessor)}`,
  })
}

/**
 * Before the feature level `replacedMembers`, a replaced member is marked as leaving only in its replacement's record, so the
 * replacement must stay until that member is gone.
 */
function checkPredecessorLeft(
  successor: MemberId,
  { records }: KnownMembers,
  config: Config,
): Result<never> | undefined {
  const predecessor = records.get(successor)?.replaces
  if (predecessor === undefined || !config.voters.includes(successor) || !isInConfig(config, predecessor))
    return undefined
  const text = `member ${hex(predecessor)} has to leave first, because ${hex(successor)} has replaced it`
  return err(failure('config-change-refused', text))
}

/**
 * Whether a voter may be added, by etcd's IsReadyToAddVotingMember and isConnectedFullySince. Joining members count as
 * voters.
 */
function checkGrowth({ records }: KnownMembers, health: Health): Result<never> | undefined {
  const { config, isActive, isSpaceGroup, isAbandoned, isVoteHeld } = health
  const voting = [...records].filter(
    ([id, record]) => (record.joining && isAbandoned?.(id) !== true) || config.voters.includes(id),
  )
  // A newcomer has no name while it copies, and the next one must not wait for its vote.
  const isCopying = (id: MemberId): boolean => isVoteHeld?.(id) === true && isActive(id)
  const started = voting.filter(
    ([id, { name }]) => name !== '' || isCopying(id) || (isSpaceGroup && config.voters.includes(id)),
  ).length
  const isAlone = started === 1 && voting.length === 1
  if (!isAlone && started < majorityOf(voting.length + 1))
    return err(
      failure(
        'not-enough-started',
        `cannot add a voter: only ${started} of ${voting.length} members have started, which would not be a quorum`,
      ),
    )
  const inactive = config.voters.filter((id) => !isActive(id))
  // A space's group may add a replica while another is unreachable: that is how it gets replaced. Promotion still needs
  // a quorum.
  if (inactive.length === 0 || isSpaceGroup) return undefined
  return err(
    failure(
      'unhealthy-cluster',
      `cannot add a voter: ${inactive.map(hex).join(', ')} does not answer: replace it rather than add`,
    ),
  )
}

/**
 * Whether a voter may be removed, by etcd's IsReadyToRemoveVotingMember. Also, most remaining voters must be healthy.
 */
function checkRemove(
  id: MemberId,
  { records }: { readonly records: ReadonlyMap<MemberId, Pick<MemberRecord, 'name'>> },
  health: Pick<Health, 'config' | 'isActive' | 'isSpaceGroup'>,
): Result<never> | undefined {
  const { config, isActive } = health
  if (!config.voters.includes(id)) return undefined
  const staying = without(config.voters, id)
  // Servers publish a name once started; a space's replicas do not. A voting replica counts as started: it had to catch
  // up.
  const started = health.isSpaceGroup
    ? staying.length
    : staying.filter((memberId) => records.get(memberId)?.name !== '').length
  if (staying.length === 0) return err(failure('not-enough-started', 'the last voter cannot be removed'))
  if (started < majorityOf(staying.length))
    return err(
      failure(
        'not-enough-started',
        `cannot remove the voter: only ${started} of the ${staying.length} voters that stay have started`,
      ),
    )
  const active = staying.filter(isActive).length
  if (active >= majorityOf(staying.length)) return undefined
  return err(
    failure(
      'unhealthy-cluster',
      `cannot remove the voter: only ${active} of the ${staying.length} voters that stay answer: that is not a quorum`,
    ),
  )
}

/**
 * Every member must support a level above the floor, even learners and members that are down: otherwise a server could no
 * longer read its own log. Up to the floor a quorum suffices, because the handshake admits no server that lacks it.
 */
function checkLevelRaise(level: number, known: KnownMembers, { config, levelOf }: Health): Result<never> | undefined {
  if (level <= FLOOR_LEVEL) return undefined
  const outdated = serversOf(known, config).filter((id) => (levelOf(id) ?? -1) < level)
  if (outdated.length === 0) return undefined
  const servers = outdated.map((id) => ({
    name: known.records.get(id)?.name || hex(id),
    level: levelOf(id),
    leavesAs: isLeaving(id, known, config) ? hex(id) : undefined,
  }))
  return err(needsUpgrade(level, servers))
}

/** Rejects peer URLs that another member uses, unless that member is leaving. */
export function checkPeerUrls(
  urls: readonly string[],
  id: MemberId,
  known: KnownMembers,
  config: Config,
): Failure | undefined {
  if (urls.length === 0) return undefined
  for (const [other, { peerUrls }] of known.records) {
    const taken = other === id ? undefined : urls.find((url) => peerUrls.includes(url))
    if (taken !== undefined && !isLeaving(other, known, config))
      return failure('peer-url-exists', `${taken} is the address of member ${hex(other)}`)
  }
  return undefined
}

/** Promotes a member to voter. A member that it replaces leaves, or becomes a non-voter if it still has replicas. */
function promote(id: MemberId, record: MemberRecord, known: KnownMembers, health: Health): Result<ConfigChange> {
  const { config } = health
  const { replaces } = record
  if (isLeaving(id, known, config)) {
    const text = `cannot promote member ${hex(id)}: it has been replaced, and leaves once its replicas have moved`
    return err(failure('config-change-refused', text))
  }
  const state = stateOf(id, known, config)
  if (isDataServer(state))
    return err(
      failure('not-a-learner', `member ${hex(id)} is a data server: the leader promotes one when a voter is missing`),
    )
  const hasVote = state === 'taking-over'
  if (!allows('promote', state)) return err(failure('not-a-learner', `cannot promote: member ${hex(id)} votes already`))
  const rejection = hasVote ? undefined : checkPromotable(id, record, health)
  if (rejection !== undefined) return err(rejection)
  const next = afterPromotion(id, record, config)
  if (replaces === undefined || !isInConfig(config, replaces) || !health.holdsData(replaces)) return ok(next)
  if (isOnlyVoter(replaces, config))
    return err(
      failure(
        'config-change-refused',
        `cannot promote member ${hex(id)} yet: ${hex(replaces)} stays the only voter until its replicas have moved`,
      ),
    )
  if (canMarkLeaving(config)) return ok({ ...next, learners: [...next.learners, replaces] })
  if (hasVote) return err(failure('not-a-learner', `cannot promote: member ${hex(id)} votes already`))
  return err(
    failure('config-change-refused', `cannot promote: ${hex(id)} is about to get the vote of ${hex(replaces)}`),
  )
}

/**
 * Before the feature level `replacedMembers`, a member record cannot be marked as leaving. So only the Raft voters change, and
 * the replacement stays `joining` until the replaced member has left.
 */
function takeVote(id: MemberId, record: MemberRecord, health: Health): ConfigChange | undefined {
  const { config } = health
  const { replaces } = record
  if (replaces === undefined || config.voters.includes(id) || !isInConfig(config, replaces)) return undefined
  if (canMarkLeaving(config) || isOnlyVoter(replaces, config) || checkPromotable(id, record, health) !== undefined)
    return undefined
  const { voters, learners } = afterPromotion(id, record, config)
  return { voters, learners: [...learners, replaces] }
}

const canMarkLeaving = ({ level = 0 }: Config): boolean => level >= LEVELS.replacedMembers

/**
 * A sole voter that is being replaced keeps its vote until drained: otherwise the cluster would depend on two servers
 * for no gain.
 */
const isOnlyVoter = (id: MemberId, { voters }: Config): boolean => voters.length === 1 && voters[0] === id

function afterPromotion(id: MemberId, { replaces }: MemberRecord, { voters, learners }: Config): ConfigChange {
  return {
    voters: voters.includes(id) ? voters : [...without(voters, replaces), id],
    learners: without(without(learners, id), replaces),
  }
}

/** Why the member cannot be promoted yet, or undefined if it can. */
function checkPromotable(id: MemberId, record: MemberRecord, health: Health): Failure | undefined {
  const { config, durableIndex, isActive, progressOf } = health
  const progress = progressOf(id)
  const match = progress?.match ?? 0
  if (progress?.state !== 'replicate' || !isActive(id) || match < durableIndex * READY_FRACTION)
    return failure(
      'learner-not-ready',
      `cannot promote yet: member ${hex(id)} has ${match} of the leader's ${durableIndex} entries`,
    )
  const { voters } = afterPromotion(id, record, config)
  const active = voters.filter(isActive).length
  if (active >= majorityOf(voters.length)) return undefined
  return failure(
    'not-enough-started',
    `cannot promote member ${hex(id)}: only ${active} of the ${voters.length} voters would be reachable, which is not a quorum`,
  )
}
