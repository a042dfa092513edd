/** Gives a restored cluster the number of voters and the scaling policy of the old one. */
import type { Client } from '../../client/index.ts'
import { SkeinError } from '../../platform/base/index.ts'
import type { ScalingPolicy } from '../../protocol/wire/index.ts'
import type { ClusterSize } from '../../replication/replica/index.ts'
import { sleep, type BackupContext } from './context.ts'

/** How long the leader may take to reach the number of voters, on which a policy's validity depends. */
const SETTLE_MS = 30_000
const POLL_MS = 500

/** With data servers the number was limited, if only by the servers' option `--voters`, which no backup has. */
const votersOf = ({ wantedVoters, voters, dataServers }: ClusterSize): number | undefined =>
  wantedVoters ?? (dataServers > 0 && voters > 0 ? voters : undefined)

const votersCommand = (voters: number): string => `member voters ${voters}`
const policyCommand = ({ min, max, shrinkAfterMs, targetUtilizationPercent: target }: ScalingPolicy): string =>
  `scale set --min ${min} --max ${max} --shrink-after ${Math.ceil(shrinkAfterMs / 1_000)}s` +
  (target === undefined ? '' : ` --target-utilization ${target}`)

/** The arguments of the commands that do what `restoreSize` does. */
export function sizeCommands(size: ClusterSize): readonly string[] {
  const voters = votersOf(size)
  return [
    ...(voters === undefined ? [] : [votersCommand(voters)]),
    ...(size.policy ? [policyCommand(size.policy)] : []),
  ]
}

export type SizeRestore = {
  readonly world: Pick<BackupContext['world'], 'clock'>
  readonly client: Client
  readonly onRestored: (line: string) => void
  /** The new cluster may be too small for a setting, or its names unfit. `command` sets it later. */
  readonly onSkipped: (reason: string, command: string) => void
}

/** Idempotent. Keeps a policy that the new cluster has already. */
export async function restoreSize(restore: SizeRestore, size: ClusterSize): Promise<void> {
  const { client, onRestored, onSkipped } = restore
  const attempt = async (description: string, command: string, action: () => Promise<string>): Promise<void> => {
    try {
      onRestored(await action())
    } catch (error) {
      const isRejected = error instanceof SkeinError && ['invalid-request', 'not-enough-started'].includes(error.code)
      if (!isRejected) throw error
      onSkipped(`${description} was not restored: ${error.message}`, command)
    }
  }
  const voters = votersOf(size)
  if (voters !== undefined)
    await attempt('the number of voters', votersCommand(voters), async () => {
      await client.maintenance.setVoters(voters)
      return `the number of voters is set to ${voters}; any further voters become learners`
    })
  const { policy } = size
  if (policy === undefined) return
  await attempt('the scaling policy', policyCommand(policy), async () => {
    const currentPolicy = (await client.scaling.status()).policy
    if (currentPolicy !== undefined && (currentPolicy.min !== policy.min || currentPolicy.max !== policy.max))
      return `the cluster keeps its scaling policy of ${currentPolicy.min} to ${currentPolicy.max} servers; the backup has ${policy.min} to ${policy.max}`
    if (voters !== undefined && voters <= policy.max) await untilVotersAtMost(restore, policy.max)
    if (currentPolicy === undefined) await client.scaling.setPolicy(policy)
    return `the scaling policy is ${policy.min} to ${policy.max} servers; it needs its hook, skein scale run`
  })
}

async function untilVotersAtMost({ world, client }: SizeRestore, max: number): Promise<void> {
  for (let waitedMs = 0; waitedMs < SETTLE_MS; waitedMs += POLL_MS) {
    const { members } = await client.memberList({ linearizable: true })
    if (members.filter(({ isLearner, isData }) => !isLearner && isData !== true).length <= max) return
    await sleep(world, POLL_MS)
  }
}
