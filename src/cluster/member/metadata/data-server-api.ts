/**
 * The API of the space `default` on a data server. It answers what concerns the server or the metadata; calls that need
 * the space's keys are forwarded before they get here. Once the server has a home replica, that replica's API takes over.
 */
import { err, failure, InvariantViolation, type Done, type Result } from '../../../platform/base/index.ts'
import { createApi, type SpaceApi } from '../api.ts'
import { openUsers } from '../users/open-users.ts'
import type { MemberState } from '../member.ts'
import { createMemberRequests } from '../members/member-requests.ts'
import { createReadiness } from '../members/readiness.ts'
import { dataServerMetrics, measureServer } from '../metrics.ts'
import type { Requests } from '../requests.ts'
import { createServerMaintenance, followingOf } from '../requests/maintenance-requests.ts'
import type { ServedSpace } from '../served-space.ts'
import type { ServerStatus } from '../types.ts'
import type { Metadata } from './metadata.ts'

const NO_REPLICA: Result<never> = err(failure('space-elsewhere', 'a data server has no replica of the space default'))

/** Creates the API of the space `default`, on a home server or a data server. */
export function createDefaultApi(
  member: MemberState,
  metadata: Metadata,
  sizeBytes: ServedSpace['sizeBytes'],
): SpaceApi {
  const home = member.homeReplica()
  if (home !== undefined) return createApi(member, home, sizeBytes)
  let current = createDataServerApi(member, metadata)
  member.dataServer?.onHome((replica) => (current = createApi(member, replica, sizeBytes)))
  return {
    requests: delegate(() => current.requests),
    onLeader: () => current.onLeader(),
    close: () => current.close(),
  }
}

/** An object that reads each property from, and sends each call to, the current target. */
function delegate<T extends object>(current: () => T): T {
  const delegated = {}
  for (const [key, initialValue] of Object.entries(current())) {
    const get = (): unknown => current()[key as keyof T]
    const call = (...args: unknown[]): unknown => (get() as (...args: unknown[]) => unknown)(...args)
    Object.defineProperty(delegated, key, typeof initialValue === 'function' ? { value: call } : { get })
  }
  return delegated as T
}

function createDataServerApi(member: MemberState, metadata: Metadata): SpaceApi {
  const { world, settings, self, identity, levels, leaderless } = member
  const { cluster } = identity.current
  const users = openUsers(member, metadata, cluster)
  const readiness = createReadiness(world, settings, () => false, metadata)
  const status = (): ServerStatus => {
    const { leader, term, appliedIndex, revision } = metadata.status()
    const indexes = { lastIndex: appliedIndex, durableIndex: appliedIndex, commitIndex: appliedIndex, appliedIndex }
    const role = { role: 'data', isLearner: false }
    return { name: settings.name, memberId: self, leader, ...role, term, ...indexes, revision, level: levels.current }
  }
  const requests: Requests = {
    clusterId: cluster,
    memberId: self,
    contact: member.contact,
    users,
    clusterUsers: users,
    onLeaderless: (lost) => leaderless.on(lost),
    ...createMemberRequests(member, metadata),
    ...createServerMaintenance(member),
    problem: (condition) =>
      (condition === 'vote' ? undefined : member.storageGuard.whyApplyingIsStuck()) ?? readiness.problem(condition),
    status,
    tasks: member.tasks.status,
    term: () => metadata.status().term,
    metrics: () => dataServerMetrics(measureServer(member, status(), leaderless)),
    alarms: () => [],
    refusalOfClients: () => metadata.refusalOfClients(),
    catchUp: (deadlineMs, done) =>
      metadata.linearizable(Math.min(deadlineMs, member.world.clock.monotonicMs() + settings.requestTimeoutMs), done),
    clusterRestore: () => metadata.clusterRestore(),
    following: () => followingOf(metadata.following(), () => member.clocks.agreed.clock.wallMs()),
    ...WITHOUT_KEYS,
  }
  return { requests, onLeader: () => readiness.recheck(), close: () => undefined }
}

const refuse = (...args: unknown[]): void => (args.at(-1) as Done<never>)(NO_REPLICA)
const failNotForwarded = (): never => {
  throw new InvariantViolation('default-is-forwarded', 'a stream of the space default reached a data server')
}

const WITHOUT_KEYS = {
  write: refuse,
  read: refuse,
  backup: refuse,
  captureBackup: refuse,
  holdWrites: refuse,
  hashKeys: refuse,
  moveLeader: refuse,
  leases: { keepAlive: refuse, timeToLive: refuse, list: refuse },
  minLeaseTtl: 0,
  timeOfChanges: () => NO_REPLICA,
  sizeOfEntries: () => 0,
  compactionReason: failNotForwarded,
  forecastQuota: failNotForwarded,
  queueWithPackedOptions: failNotForwarded,
  watch: failNotForwarded,
  awaitJob: failNotForwarded,
  whenOldVersionsRemoved: failNotForwarded,
} satisfies Partial<Requests>
