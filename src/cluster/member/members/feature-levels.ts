/**
 * Cluster feature levels: which features a mixed-version cluster may use. platform/base/feature-levels.ts lists them;
 * CONTRIBUTING.md, "Feature levels", explains the rule.
 */
import type { Failure, GroupId, GatedFeature, MemberId, Result } from '../../../platform/base/index.ts'
import {
  describeLevel,
  err,
  failure,
  FLOOR_LEVEL,
  MAX_SUPPORTED_LEVEL,
  levelOf,
  LEVELS,
  needsUpgrade,
  ok,
  PHRASE,
  protocolOf,
  versionAtLevel,
} from '../../../platform/base/index.ts'
import type { Links, LinksOptions } from '../../../replication/transport/index.ts'
import { HOME_GROUP } from '../groups/home-group.ts'
import type { Directory } from './directory.ts'
import type { IdentityStore } from './identity-store.ts'
import { memberWithId, type GroupLevels } from '../../../replication/replica/index.ts'
import type { Metadata } from '../metadata/metadata.ts'
import { encodeMemberChange } from '../../../protocol/wire/index.ts'

export interface Levels {
  /** The cluster feature level in the locally applied home group state. */
  readonly current: number
  /** The highest feature level that every member has reported, at least `current`. */
  readonly common: number
  /** Whether this server has applied the floor level. Until then it proposes only changes of membership. */
  hasFloor(): boolean
  /** The retryable error for any other write until then. */
  floorRefusal(): Failure | undefined
  /** The level that the cluster reaches without an operator: the floor, or a new cluster's once all its members have started. */
  due(): number
  /** Raises the cluster feature level permanently. Errors: `unimplemented`, naming the servers to upgrade, and those of any write. */
  readonly raise: (level: number, deadlineMs: number, done: (result: Result<void>) => void) => void
  /**
   * Succeeds if the cluster uses a feature, at once if this server knows so. Never raises the level. Clients do not fail
   * over after `unimplemented`, so that error follows a read barrier. All others are retryable.
   */
  readonly confirm: (name: GatedFeature, deadlineMs: number, done: (result: Result<void>) => void) => void
  /**
   * A retryable error if this server knows that its level may be stale for this feature: it has not applied its own
   * join, or a raise that it knows of. Clients take `unimplemented` as final.
   */
  readonly staleLevelError: (name: GatedFeature) => Failure | undefined
  /** Whether this server has bootstrapped a cluster that has yet to reach its initial level, which needs no operator. */
  isClusterNew(): boolean
  /** Like `isClusterNew`, but also on a server that has joined such a cluster. */
  awaitsInitialLevel(): boolean
  /** The names of the members that have never reported their level to this server. */
  unreported(): readonly string[]
  /** Records a peer's handshake protocol, which implies its feature level. */
  onHandshake(member: MemberId, protocol: number): void
  onVersion(member: MemberId, version: string): void
  /** A peer's reported version, or the one implied by its feature level. Undefined if it has never connected. */
  versionOf(member: MemberId): string | undefined
  readonly ofGroup: (group: GroupId) => GroupLevels
}

export type LevelsContext = {
  readonly self: MemberId
  readonly links: Pick<Links, 'requireProtocol' | 'isUp'>
  readonly identity: Pick<IdentityStore, 'current' | 'change'>
  readonly home: () => Metadata | undefined
  readonly directory: Pick<Directory, 'perMember' | 'isRemoved'>
  /** Only tests lower it. */
  readonly floorLevel: number
  readonly requestTimeoutMs: number
  readonly electionTimeoutMs: number
  readonly nowMs: () => number
}

/**
 * Each feature level has its own protocol number, so the handshake reveals a peer's level. `level` is the last
 * persisted cluster level.
 */
export function protocols(level: number): Pick<LinksOptions, 'lowestProtocol' | 'highestProtocol'> {
  return { lowestProtocol: lowestProtocol(level), highestProtocol: protocolOf(MAX_SUPPORTED_LEVEL) }
}

/** Servers use every feature of the floor without a test, so they admit no older peer, whatever the cluster's level. */
const lowestProtocol = (level: number): number => protocolOf(Math.max(level, FLOOR_LEVEL))

const STOPPING = failure('stopping', 'cannot check the feature level: this server is shutting down')
const BELOW_FLOOR = failure(
  'no-leader',
  `cannot write before a quorum of servers has raised the cluster to ${describeLevel(FLOOR_LEVEL)}; the write has no effect`,
)

function notStarted(level: number, absent: readonly string[]): Failure {
  const who = `${absent.join(', ')} ${absent.length === 1 ? 'has' : 'have'} not`
  return failure(
    'unimplemented',
    `${PHRASE.newCluster} ${describeLevel(level)} once every server has started, and ${who}`,
  )
}

/**
 * A call that arrives just before a new cluster's raise is retried. The wait is bounded, because a member may never
 * start: `quietMs` is the time since this server started, or last met a new peer.
 */
function newClusterError(
  context: LevelsContext,
  name: GatedFeature,
  absent: readonly string[],
  quietMs: number,
): Failure {
  if (absent.length > 0 && quietMs >= context.requestTimeoutMs) return notStarted(LEVELS[name], absent)
  return failure(
    'too-many-requests',
    `${PHRASE.newCluster} ${describeLevel(LEVELS[name])} as soon as every server has started`,
  )
}

/** A read barrier on the home group. It gives up after about one election, so that the client has time to fail over. */
function catchUp(context: LevelsContext, deadlineMs: number, done: (result: Result<void>) => void): void {
  const home = context.home()
  if (home === undefined) return done(err(STOPPING))
  const untilMs = Math.min(deadlineMs, context.nowMs() + 2 * context.electionTimeoutMs)
  // Not the barrier's own error: after `timed-out` a client must assume that its write may have been applied.
  const message = 'no leader has confirmed the cluster’s feature level'
  return home.linearizable(untilMs, (barrier) => done(barrier.ok ? ok() : err(failure('no-leader', message))))
}

export function createLevels(context: LevelsContext): Levels {
  const { self, links, identity, home, directory, floorLevel, requestTimeoutMs, nowMs } = context
  /** When this server started, or last heard a peer for the first time. */
  let newestPeerMs = nowMs()
  /** The feature level that each peer has reported since this server started. */
  const handshakeLevels = directory.perMember(new Map<MemberId, number>())
  const versions = directory.perMember(new Map<MemberId, string>())
  /** Cached, because every write asks. */
  let hasFloor = false
  const requiredByGroup = new Map<GroupId, number>()
  /** Callbacks waiting for an in-flight proposal to raise the cluster feature level, keyed by target level. */
  const raising = new Map<number, (() => void)[]>()

  const recordOf = (member: MemberId) => {
    const membership = home()?.status().membership
    return membership && memberWithId(membership, member)
  }
  /** A data server may have been upgraded since its last link to this server, so its record counts unless one is up. */
  const reportedLevel = (member: MemberId): number | undefined => {
    const { kind, level } = recordOf(member) ?? {}
    return kind === 'data' && !links.isUp(member, 'control')
      ? (level ?? handshakeLevels.get(member))
      : (handshakeLevels.get(member) ?? level)
  }

  /** The members that reported a feature level below `level`. */
  const outdatedMembers = (level: number): Parameters<typeof needsUpgrade>[1] =>
    (home()?.status().membership.members ?? [])
      .filter(({ id }) => id !== self && (reportedLevel(id) ?? level) < level)
      .map(({ id, name, leaves }) => ({
        name: name || id.toString(16),
        level: reportedLevel(id),
        version: versions.get(id),
        leavesAs: leaves ? id.toString(16) : undefined,
      }))

  /**
   * A peer's last reported feature level. It is persisted, so that after a restart a member that is down does not block
   * every feature.
   */
  const lastReportedLevel = (member: MemberId): number | undefined =>
    reportedLevel(member) ?? identity.current.peerLevels.get(member)

  const current = (): number => home()?.status().membership.level ?? identity.current.level

  const isClusterNew = (): boolean => current() < (identity.current.foundedLevel ?? 0)
  const unreported = (): readonly string[] =>
    (home()?.status().membership.members ?? [])
      .filter(({ id }) => id !== self && lastReportedLevel(id) === undefined)
      .map(({ id, name }) => name || id.toString(16))

  // A server that joined has no record of the founding, but sees a founder that has never started.
  const awaitsInitialLevel = (): boolean =>
    isClusterNew() || (identity.current.awaitsFounders === true && identity.current.joined && unreported().length > 0)

  const staleLevelError: Levels['staleLevelError'] = (name) => {
    if (current() >= LEVELS[name]) return undefined
    const isJoinUnapplied = identity.current.joined && recordOf(self) === undefined
    // A data server has no log of the home group, and learns of a raise from announcements.
    const knownLevel = Math.max(requiredByGroup.get(HOME_GROUP) ?? 0, identity.current.appliedLevel ?? 0)
    const isRaiseUnapplied = knownLevel >= LEVELS[name]
    if (!isJoinUnapplied && !isRaiseUnapplied) return undefined
    const code = home()?.status().leader === undefined ? 'no-leader' : 'too-many-requests'
    return failure(code, `cannot use ${name}: this server has not caught up with the cluster’s feature level`)
  }

  /** The `unimplemented` error for a feature above the cluster's level, with the remedy, unless the cluster is about to reach it. */
  const missingFeatureError = (name: GatedFeature): Failure => {
    const outdated = outdatedMembers(LEVELS[name])
    if (outdated.length > 0) return needsUpgrade(LEVELS[name], outdated)
    const stale = staleLevelError(name)
    if (stale !== undefined) return stale
    if (awaitsInitialLevel()) return newClusterError(context, name, unreported(), nowMs() - newestPeerMs)
    const text = `the cluster does not use ${describeLevel(LEVELS[name])} before its upgrade is finished: run \`skein upgrade finish\``
    return failure('unimplemented', text)
  }

  const levels: Levels = {
    staleLevelError,
    isClusterNew,
    awaitsInitialLevel,
    unreported,
    get current() {
      return current()
    },
    get common() {
      const peers = (home()?.status().membership.members ?? []).filter(({ id }) => id !== self)
      return Math.max(current(), Math.min(MAX_SUPPORTED_LEVEL, ...peers.map(({ id }) => reportedLevel(id) ?? 0)))
    },
    hasFloor: () => (hasFloor ||= current() >= floorLevel && home() !== undefined),
    floorRefusal: () => (levels.hasFloor() ? undefined : BELOW_FLOOR),
    due() {
      const { foundedLevel = 0 } = identity.current
      return Math.max(floorLevel, levels.common >= foundedLevel ? foundedLevel : 0)
    },
    raise(level, deadlineMs, done) {
      const replica = home()
      if (replica === undefined) return done(err(STOPPING))
      if (replica.status().membership.level >= level) return done(ok())
      // An absent member may have reported less than the floor, but can only return with a version that has it.
      if (level > FLOOR_LEVEL && outdatedMembers(level).length > 0)
        return catchUp(context, deadlineMs, (barrier) => {
          if (!barrier.ok || current() >= level) return done(barrier)
          const outdated = outdatedMembers(level)
          return outdated.length > 0 ? done(err(needsUpgrade(level, outdated))) : levels.raise(level, deadlineMs, done)
        })
      const waiters = raising.get(level)
      // Raft allows one configuration change at a time, so concurrent requests for the same feature level wait for the
      // first.
      if (waiters !== undefined) return void waiters.push(() => levels.raise(level, deadlineMs, done))
      const waiting: (() => void)[] = []
      raising.set(level, waiting)
      const request = {
        ...({ kind: 'member', bytes: encodeMemberChange({ type: 'raise', level }), session: undefined } as const),
        deadlineMs: Math.min(deadlineMs, nowMs() + requestTimeoutMs),
      }
      return replica.propose(request, (result) => {
        raising.delete(level)
        done(result.ok ? ok() : result)
        for (const retry of waiting) retry()
      })
    },
    confirm(name, deadlineMs, done) {
      if (current() >= LEVELS[name]) return done(ok())
      return catchUp(context, deadlineMs, (barrier) => {
        if (current() >= LEVELS[name]) return done(ok())
        return done(barrier.ok ? err(missingFeatureError(name)) : barrier)
      })
    },
    onHandshake(member, protocol) {
      const level = levelOf(protocol)
      if (!handshakeLevels.has(member)) newestPeerMs = nowMs()
      handshakeLevels.set(member, level)
      // The peer may run another version now, which it reports next.
      versions.delete(member)
      // The cluster now needs an upgrade, whose end is the operator's decision.
      if (level < (identity.current.foundedLevel ?? 0)) identity.change({ foundedLevel: undefined }, () => undefined)
      if (identity.current.peerLevels.get(member) === level || recordOf(member)?.kind === 'data') return
      if (directory.isRemoved(member)) return
      // Persist the peer's feature level, best effort: if the save fails (logged), the peer must report it again after
      // a restart.
      identity.change({ peerLevels: new Map([...identity.current.peerLevels, [member, level]]) }, () => undefined)
    },
    onVersion: (member, version) => void versions.set(member, version),
    versionOf(member) {
      const level = lastReportedLevel(member)
      return versions.get(member) ?? (level === undefined ? undefined : versionAtLevel(level))
    },
    ofGroup: (group) => ({
      of: lastReportedLevel,
      hasReported: (member) => reportedLevel(member) !== undefined,
      inForce(level) {
        requiredByGroup.set(group, level)
        const highest = Math.max(...requiredByGroup.values())
        links.requireProtocol(lowestProtocol(highest))
        // Persist the feature level, best effort: if the save fails (logged), an older version rejects the WAL instead
        // of the identity file.
        if (highest !== identity.current.level) identity.change({ level: highest }, () => undefined)
      },
    }),
  }
  return levels
}
