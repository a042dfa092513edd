/** Maintenance requests: disk usage, defragmentation, backups, hashes, readiness and feature levels. */
import { err, failure, LEVELS, NEWEST_FEATURE, ok, type Done } from '../../../platform/base/index.ts'
import {
  NOTE_EVERY_MS,
  openBackup,
  openEtcdSnapshot,
  readTime,
  settingsOf,
} from '../../../replication/replica/index.ts'
import type { FollowRecord } from '../../../protocol/wire/index.ts'
import type { MemberState } from '../member.ts'
import { identify } from '../members/cluster-identity.ts'
import type { Readiness } from '../members/readiness.ts'
import type { Requests } from '../requests.ts'
import type { ServedSpace } from '../served-space.ts'
import { keyFingerprint, proveKey } from '../../../replication/transport/index.ts'
import { whenCompactedHistoryRemoved } from '../storage/compacted-history.ts'

export type MaintenanceRequests = Pick<
  Requests,
  | 'alarms'
  | 'whenOldVersionsRemoved'
  | 'backup'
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
  | 'commonLevel'
  | 'hasFeature'
  | 'confirmFeature'
  | 'staleLevelError'
  | 'finishUpgrade'
  | 'identify'
  | 'knownIdentity'
  | 'proveKeys'
  | 'keyFingerprints'
  | 'agreedMs'
>

const MAX_SKEW_MS = 2_000
const UNFINISHED_RESTORE = failure('invalid-request', 'the cluster cannot be backed up until its restore is complete')

/** The maintenance requests that concern the server, not a replica. */
export function createServerMaintenance(member: MemberState): ServerMaintenance {
  const { world, storage, levels, keys, identity } = member
  return {
    storage: () => storage.sizes(),
    isDiskFull: () => storage.isFull(),
    commonLevel: () => levels.common,
    hasFeature: (name) => levels.current >= LEVELS[name],
    confirmFeature: levels.confirm,
    staleLevelError: levels.staleLevelError,
    finishUpgrade: (deadlineMs, done) => levels.need(NEWEST_FEATURE, deadlineMs, done),
    identify: (deadlineMs, done) => identify(member, deadlineMs, done),
    knownIdentity: () => member.metadata()?.clusterIdentity()?.id,
    proveKeys: (nonce) => keys.all.map((key) => proveKey(key, nonce, identity.current.cluster)),
    keyFingerprints: () => keys.all.map(keyFingerprint),
    agreedMs() {
      // Of two clocks that disagree, either may be the wrong one.
      const [lower = 0, upper = lower] = member.clocks.readings()
      return upper - lower < MAX_SKEW_MS ? member.clocks.agreedMs() : undefined
    },
    defragment(done) {
      // A full disk takes no checkpoint.
      if (storage.isFull()) return defragmentNow(member, done)
      const replicas = member.groups.all().map(({ replica }) => replica)
      return whenCompactedHistoryRemoved(world.clock, replicas, () => defragmentNow(member, done))
    },
  }
}

function defragmentNow({ world, storage: { engine }, isClosed }: MemberState, done: Done<void>): void {
  if (isClosed) return done(err(failure('stopping', 'the server is stopping')))
  const beforeBytes = engine.stats().diskBytes
  engine.defragment((result) => {
    const errorFields = result.ok ? {} : { code: result.error.code, message: result.error.message }
    world.diagnostics.log('info', 'defragmented', {
      before: beforeBytes,
      after: engine.stats().diskBytes,
      ...errorFields,
    })
    done(result)
  })
}

export function createMaintenanceRequests(
  { world, settings, storage, self, levels, metadata }: MemberState,
  { clusterId, space: number, replica }: ServedSpace,
  readiness: Readiness,
): MaintenanceRequests {
  const { engine } = storage
  const undatedMs = (): number => {
    const loggedMs = readTime(engine, number)
    // An older leader does not log the time ahead of a write.
    const isBounded = loggedMs > 0 && levels.current >= LEVELS.historyPins
    return isBounded ? loggedMs + NOTE_EVERY_MS : Number.POSITIVE_INFINITY
  }
  return {
    alarms: () => replica.alarms(),
    whenOldVersionsRemoved: (revision, callback) => replica.whenOldVersionsRemoved(revision, callback),
    hashKeys: (kind, revision, done) => replica.hashKeys(kind, revision, done),
    problem: (condition) => readiness.problem(condition),
    refusalOfClients: () => replica.refusalOfClients(),
    catchUp: (deadlineMs, done) =>
      replica.linearizable(Math.min(deadlineMs, world.clock.monotonicMs() + settings.requestTimeoutMs), done),
    clusterRestore: () => replica.clusterRestore(),
    following: () => followingOf(replica.following(), () => replica.timeMs()),
    timeOfChanges: () => ok({ nowMs: replica.timeMs(), undatedMs }),
    backup(format, done) {
      // Wait for partly applied writes to finish, or the backup would restore them half done.
      const open = (): void =>
        replica.whenWhole((whole) => {
          // Reject a backup while the space is being restored: the partial data would look like a complete backup.
          const refusal = replica.refusalOfClients()
          if (refusal?.code === 'restoring') return done(err(refusal))
          const { done: stepsDone = 0, steps = 0 } = replica.clusterRestore() ?? {}
          if (stepsDone < steps) return done(err(UNFINISHED_RESTORE))
          const listed = metadata()
            ?.spaces()
            .find((space) => space.number === replica.group)
          return done(
            format === 'etcd'
              ? openEtcdSnapshot(world, whole, number, self)
              : openBackup(
                  world,
                  whole,
                  { group: replica.group, space: number, self },
                  clusterId,
                  listed && settingsOf(listed),
                ),
          )
        })
      // Try a linearizable barrier, so that the backup has all acknowledged writes. Proceed even if it fails: after
      // permanent quorum loss, this replica may be all that is left.
      replica.linearizable(world.clock.monotonicMs() + settings.requestTimeoutMs, open)
    },
  }
}

export function followingOf(record: FollowRecord | undefined, timeMs: () => number): ReturnType<Requests['following']> {
  if (record === undefined || record.phase === 'open') return undefined
  const ageMs = (ms: number): number => (ms === 0 ? 0 : Math.max(0, Math.round(timeMs() - ms)))
  return { record, lastsMs: ageMs(record.sinceMs), silentMs: ageMs(record.heardMs) }
}
