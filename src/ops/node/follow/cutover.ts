/**
 * The cutover from etcd: compares it with Skein while it receives no writes, then lets Skein serve clients. Leases may
 * still expire in etcd and delete keys, in which case the comparison is repeated.
 */
import { compareKeys, compareLeases, compareUsers, type Side } from './comparison.ts'
import { follow, retry, transition, type MigrationClusters } from '../../follow/index.ts'
import { refuse } from '../../../platform/base/index.ts'
import type { FollowState } from '../../../protocol/wire/index.ts'

export type Compared = {
  readonly revision: number
  readonly hash: number
  readonly leases: number
  readonly users: number
}

const ATTEMPTS = 60
const PAUSE_MS = 500

/**
 * Resolves once Skein serves clients. Until then it is safe to interrupt and rerun. `known` is the migration's state
 * when etcd's writes were blocked.
 */
export async function cutOver(
  clusters: MigrationClusters,
  etcd: Side,
  skein: Side,
  state: FollowState,
): Promise<Compared> {
  const { pause } = clusters
  let last = state
  for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
    const { revision } = await follow(clusters, (progress) => progress.revision >= progress.etcd)
    const current = await retry(clusters, async () => clusters.skein.maintenance.follow({ type: 'look' }))
    // Compare keys, users and leases in parallel, to shorten the time in which clients cannot write to etcd.
    const [hash, users, leases] = await Promise.all([
      retry(clusters, async () => compareKeys(etcd, skein, revision, current)),
      retry(clusters, async () => compareUsers(etcd, skein)),
      retry(clusters, async () => compareLeases(clusters.etcd, current)),
    ])
    // Make Skein stop accepting replicated changes. The cutover completes only if etcd's revision has not advanced
    // since the comparison.
    last = await transition(clusters, { ...last, revision }, { phase: 'equal' })
    const { header } = await retry(clusters, async () => clusters.etcd.range({ key: 'x', countOnly: true }))
    if (hash !== undefined && leases !== undefined && header?.revision === revision) {
      await transition(clusters, last, { phase: 'open' })
      return { revision, hash, leases, users }
    }
    last = await transition(clusters, last, { phase: 'following' })
    await pause(PAUSE_MS)
  }
  return refuse(
    'invalid-request',
    'cannot finish the cutover: a client still writes to the etcd',
    'Stop everything that writes there, and try again.',
  )
}
