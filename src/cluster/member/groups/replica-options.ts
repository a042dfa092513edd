/** Builds the replica options that are common to all groups on this server. */
import type { ReplicaOptions } from '../../../replication/replica/index.ts'
import { LIMITS } from '../limits.ts'
import { memoryBudgetOf } from '../memory-budget.ts'
import { dirtyBudgetBytes } from '../storage/disk-budget.ts'
import { admitExpiry } from '../storage/admission.ts'
import type { MemberState } from '../member.ts'

type GroupOptions = Pick<ReplicaOptions, 'group' | 'space' | 'self' | 'incarnation' | 'bootstrap' | 'rootPasswordHash'>

/**
 * The stagger between followers' elections after the leader's connection closes, in election timeouts. It must exceed
 * a round trip plus an fsync, or the next follower would campaign too and split the vote. Operators size the election
 * timeout for both.
 */
const LEADER_LOST_STEP = 1 / 2

export function replicaOptions(
  member: Pick<
    MemberState,
    'world' | 'options' | 'settings' | 'storage' | 'logAllowances' | 'storageGuard' | 'levels' | 'tableCache'
  >,
  group: GroupOptions,
): ReplicaOptions {
  const { world, options, settings, storage, logAllowances } = member
  const { tuning, corruptCheckMs } = options
  const { electionTimeoutMs, heartbeatIntervalMs, spareCopyDelayMs } = settings
  const { maxTailBytes, cacheBytes } = memoryBudgetOf(options, world)
  return {
    ...group,
    raft: { electionTimeoutMs, heartbeatIntervalMs, ...LIMITS.raft, maxTailBytes },
    cacheBytes,
    tableCacheBudget: member.tableCache.budget,
    spareCopyDelayMs,
    leaderLostStepMs: electionTimeoutMs * LEADER_LOST_STEP,
    ...LIMITS.replica,
    keepEntries: tuning?.keepEntries ?? LIMITS.replica.keepEntries,
    maxHeldLogBytes: tuning?.maxHeldLogBytes ?? LIMITS.replica.maxHeldLogBytes,
    freeDiskBytes: () => world.diskSpace?.(options.dataDirectory)?.freeBytes,
    logAllowances,
    maxSliceBytes: () => dirtyBudgetBytes(storage.diskUsage()),
    admitExpiry: (store, expiry, done) => admitExpiry(member, store, expiry, done),
    snapshotTimeoutMs: tuning?.snapshotTimeoutMs ?? LIMITS.replica.snapshotTimeoutMs,
    ...(corruptCheckMs !== undefined && { compareIntervalMs: corruptCheckMs }),
    ...(tuning?.stepsPerSlice !== undefined && { stepsPerSlice: tuning.stepsPerSlice }),
  }
}
