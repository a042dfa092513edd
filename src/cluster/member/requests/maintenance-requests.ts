/** Maintenance requests: disk usage, defragmentation, backups, hashes, readiness and feature levels. */
import { err, failure, LEVELS, MAX_SUPPORTED_LEVEL, ok, type Done } from '../../../platform/base/index.ts'
import { NOTE_EVERY_MS, readTime } from '../../../replication/replica/index.ts'
import type { Erasure, FollowRecord } from '../../../protocol/wire/index.ts'
import type { MemberState } from '../member.ts'
import { identify } from '../members/cluster-identity.ts'
import { OWNER_LEASE_EXPIRED, type Readiness } from '../members/readiness.ts'
import type { Requests } from '../requests.ts'
import type { ServedSpace } from '../served-space.ts'
import { createBackupRequests } from './backup-requests.ts'
import { keyFingerprint, proveKey } from '../../../replication/transport/index.ts'
import { replicaErasures, whenCompactedHistoryRemoved } from '../storage/compacted-history.ts'
import { compactObjectHistory } from '../storage/object-history.ts'

export type MaintenanceRequests = Pick<
  Requests,
  | 'alarms'
  | 'whenOldVersionsRemoved'
  | 'backup'
  | 'captureBackup'
  | 'holdWrites'
  | 'hashKeys'
  | 'problem'
  | 'timeOfChanges'
  | 'refusalOfClients'
  | 'catchUp'
  | 'clusterRestore'
  | 'following'
>

type ServerMaintenance = Pick<
  Requests,
  | 'storage'
  | 'isDiskFull'
  | 'defragment'
  | 'confirmFeature'
  | 'usesFeature'
  | 'finishUpgrade'
  | 'identify'
  | 'knownIdentity'
  | 'proveKeys'
  | 'keyFingerprints'
  | 'agreedMs'
>

const MAX_SKEW_MS = 2_000

/** The maintenance requests that concern the server, not a replica. */
export function createServerMaintenance(member: MemberState): ServerMaintenance {
  const { world, storage, levels, keys, identity } = member
  return {
    storage: () => storage.sizes(),
    isDiskFull: () => storage.isFull() || member.groups.lackRoomForSnapshot(),
    confirmFeature: levels.confirm,
    finishUpgrade: (deadlineMs, done) => levels.raise(MAX_SUPPORTED_LEVEL, deadlineMs, done),
    usesFeature: (name) => levels.current >= LEVELS[name],
    identify: (deadlineMs, done) => identify(member, deadlineMs, done),
    knownIdentity: () => member.metadata()?.clusterIdentity()?.id,
    proveKeys: (nonce) => keys.all.map((key) => proveKey(key, nonce, identity.current.cluster)),
    keyFingerprints: () => keys.all.map(keyFingerprint),
    agreedMs(clusterMs) {
      const agreedMs = member.clocks.agreedMs()
      const [lower = 0, upper = lower] = member.clocks.readings()
      if (agreedMs === undefined || upper - lower < MAX_SKEW_MS) return agreedMs
      // Of two clocks that disagree, either may be the wrong one.
      return [lower, upper].find((clockMs) => clusterMs !== undefined && Math.abs(clockMs - clusterMs) < MAX_SKEW_MS)
    },
    defragment({ erasesObjects }, done) {
      // A full disk takes no checkpoint.
      if (storage.isFull()) return defragmentNow(member, { isLogPurged: false, replicas: [], objectRevision: 0 }, done)
      const erase = (objectRevision: number): void => {
        if (member.isClosed) return done(err(STOPPING))
        const replicas = member.groups.all().map(({ replica }) => replica)
        return whenCompactedHistoryRemoved(world.clock, replicas, () =>
          purgeAndDefragment(member, objectRevision, done),
        )
      }
      return erasesObjects ? compactObjectHistory(member, erase) : erase(0)
    },
  }
}

const STOPPING = failure('stopping', 'the server is stopping')

/** The WAL has the compacted values too. It goes first, which leaves more room for the copy of the database. */
function purgeAndDefragment(member: MemberState, objectRevision: number, done: Done<Erasure>): void {
  if (member.isClosed) return done(err(STOPPING))
  // What a replica removes from now on may stay in the WAL or in the new file.
  const erasure = { isLogPurged: true, replicas: replicaErasures(member), objectRevision }
  return member.storage.purgeLog((purged) => (purged.ok ? defragmentNow(member, erasure, done) : done(purged)))
}

function defragmentNow({ storageGuard, isClosed }: MemberState, erasure: Erasure, done: Done<Erasure>): void {
  if (isClosed) return done(err(STOPPING))
  return storageGuard.defragmenter.run('request', (result) => done(result.ok ? ok(erasure) : result))
}

export function createMaintenanceRequests(
  member: MemberState,
  served: ServedSpace,
  readiness: Readiness,
): MaintenanceRequests {
  const { world, settings, storage, levels } = member
  const { space: number, replica } = served
  const { engine } = storage
  const undatedMs = (): number => {
    const loggedMs = readTime(engine, number)
    // Writes below the floor may have been logged without the time ahead of them.
    return loggedMs > 0 && levels.hasFloor() ? loggedMs + NOTE_EVERY_MS : Number.POSITIVE_INFINITY
  }
  return {
    alarms: () => replica.alarms(),
    whenOldVersionsRemoved: (revision, callback) => replica.whenOldVersionsRemoved(revision, callback),
    hashKeys: (kind, revision, done) => replica.hashKeys(kind, revision, done),
    problem(condition) {
      if (condition === 'vote') return readiness.problem(condition)
      if (!member.discovery.mayVote()) return member.discovery.problem()
      if ((member.options.archiveHooks?.ownerLease?.remainingMs() ?? Infinity) <= 0) return OWNER_LEASE_EXPIRED
      return member.storageGuard.whyApplyingIsStuck() ?? readiness.problem(condition) ?? member.discovery.problem()
    },
    refusalOfClients: () => replica.refusalOfClients(),
    catchUp: (deadlineMs, done) =>
      replica.linearizable(Math.min(deadlineMs, world.clock.monotonicMs() + settings.requestTimeoutMs), done),
    clusterRestore: () => replica.clusterRestore(),
    following: () => followingOf(replica.following(), () => replica.timeMs()),
    timeOfChanges: () => ok({ nowMs: replica.timeMs(), undatedMs }),
    ...createBackupRequests(member, served),
  }
}

export function followingOf(record: FollowRecord | undefined, timeMs: () => number): ReturnType<Requests['following']> {
  if (record === undefined || record.phase === 'open') return undefined
  const ageMs = (ms: number): number => (ms === 0 ? 0 : Math.max(0, Math.round(timeMs() - ms)))
  return { record, lastsMs: ageMs(record.sinceMs), silentMs: ageMs(record.heardMs) }
}
