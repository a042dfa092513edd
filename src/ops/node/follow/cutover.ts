/**
 * The cutover from etcd: compares it with Skein while it receives no writes, then lets Skein serve clients. Leases may
 * still expire in etcd and delete keys, in which case the comparison is repeated.
 */
import { compareKeys, compareLeases, compareUsers, type Side } from './comparison.ts'
import { follow, retry, transition, type Sides } from '../../follow/index.ts'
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
export async function cutOver(sides: Sides, etcd: Side, skein: Side, known: FollowState): Promise<Compared> {
  const { pause } = sides
  let last = known
  for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
    const { revision } = await follow(sides, (at) => at.revision >= at.etcd)
    const now = await retry(sides, async () => sides.skein.maintenance.follow({ type: 'look' }))
    // Compare keys, users and leases in parallel, to shorten the time in which clients cannot write to etcd.
    const [hash, users, leases] = await Promise.all([
      compareKeys(etcd, skein, revision, now),
      compareUsers(etcd, skein),
      compareLeases(sides.etcd, now),
    ])
    // Make Skein stop accepting replicated changes. The cutover completes only if etcd's revision has not advanced
    // since the comparison.
    last = await transition(sides, { ...last, revision }, { phase: 'equal' })
    const { header } = await retry(sides, async () => sides.etcd.range({ key: 'x', countOnly: true }))
    if (hash !== undefined && leases !== undefined && header?.revision === revision) {
      await transition(sides, last, { phase: 'open' })
      return { revision, hash, leases, users }
    }
    last = await transition(sides, last, { phase: 'following' })
    await pause(PAUSE_MS)
  }
  return refuse(
    'invalid-request',
    'a client still writes to the etcd',
    'Stop everything that writes there, and try again.',
  )
}
