/** What the user may do with a bucket. */
import { PHRASE, SkeinError } from '../../src/platform/base/index.ts'
import { HOME } from './cluster.ts'
import { usePage } from './page.tsx'
import { type PollState, usePolledRequest } from './poll.ts'

export type BucketAccess = { readonly mayWrite: boolean; readonly mayUndelete: boolean }

const PACE = { everyMs: 30_000 }

/** Only root may read a bucket's settings, but a dry run of one undeletion needs both the permission and versions. */
export function useBucketAccess(bucket: string): PollState<BucketAccess> {
  const { cluster, logins } = usePage()
  return usePolledRequest(
    async (signal) => {
      try {
        await cluster.client(HOME).buckets.undelete(bucket, 0, { key: 'any', dryRun: true, allowPublic: true, signal })
        return { mayWrite: true, mayUndelete: true }
      } catch (error) {
        if (!(error instanceof SkeinError) || !['permission-denied', 'invalid-request'].includes(error.code))
          throw error
        const isRefused = error.code === 'permission-denied' || error.message.includes(PHRASE.noGrant)
        return { mayWrite: !isRefused, mayUndelete: false }
      }
    },
    [bucket, logins],
    PACE,
  )
}
