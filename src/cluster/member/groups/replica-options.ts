/** Builds the replica options that are common to all groups on this server. */
import type { ReplicaOptions } from '../../../replication/replica/index.ts'
import { LIMITS } from '../limits.ts'
import type { MemberContext } from '../member.ts'

type Group = Pick<ReplicaOptions, 'group' | 'space' | 'self' | 'incarnation' | 'bootstrap' | 'rootPasswordHash'>

export function replicaOptions(
  { options, settings }: Pick<MemberContext, 'options' | 'settings'>,
  of: Group,
): ReplicaOptions {
  const { tuning, corruptCheckMs } = options
  const { electionTimeoutMs, heartbeatIntervalMs, spareCopyDelayMs } = settings
  return {
    ...of,
    raft: { electionTimeoutMs, heartbeatIntervalMs, ...LIMITS.raft },
    spareCopyDelayMs,
    ...LIMITS.replica,
    keepEntries: tuning?.keepEntries ?? LIMITS.replica.keepEntries,
    maxHeldLogBytes: tuning?.maxHeldLogBytes ?? LIMITS.replica.maxHeldLogBytes,
    snapshotTimeoutMs: tuning?.snapshotTimeoutMs ?? LIMITS.replica.snapshotTimeoutMs,
    ...(corruptCheckMs !== undefined && { compareIntervalMs: corruptCheckMs }),
    ...(tuning?.stepsPerSlice !== undefined && { stepsPerSlice: tuning.stepsPerSlice }),
  }
}
