/** The line of `skein status` on how far back each strong space's history reaches, and so `skein undo`. */
import type { HistoryBounds, SpaceInfo } from '../../client/index.ts'
import { formatDuration } from '../../ops/health/index.ts'
import type { CommandSession } from '../client-session.ts'

const REQUEST_TIMEOUT_MS = 1_000
/** Each space costs a connection, so only the first few are asked. */
const MAX_SPACES = 8

const LIMITS: Readonly<Record<NonNullable<HistoryBounds['limitedBy']>, string>> = {
  retention: 'the retention',
  quota: 'the quota',
  disk: 'a disk',
  snapshot: 'the disk of a follower that needed a snapshot',
  garbage: 'deleted data',
  changes: 'the number of changes',
}

export type Retention = HistoryBounds & { readonly space: string }

/** Omits spaces that do not answer: an etcd, an older server, a space without a leader or without permission. */
export async function surveyRetention(
  { connect, options, endpoints }: CommandSession,
  spaces: readonly SpaceInfo[],
): Promise<readonly Retention[]> {
  const client = connect({ ...options, endpoints: endpoints.addresses })
  const strong = spaces.filter(
    ({ name, kind, shard, leader }) =>
      kind === 'strong' && shard === undefined && leader !== undefined && !name.startsWith('.'),
  )
  const results = await Promise.allSettled(
    ['default', ...strong.map(({ name }) => name)].slice(0, MAX_SPACES).map(async (space) => {
      const spaceClient = space === 'default' ? client : client.space(space)
      return Object.assign({ space }, await spaceClient.historyBounds({ timeoutMs: REQUEST_TIMEOUT_MS }))
    }),
  )
  return results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []))
}

export function retentionLines(retention: readonly Retention[], nowMs: number): readonly string[] {
  const reaches = retention.flatMap(({ space, oldestMs, oldestRevision, limitedBy }) => {
    if (oldestMs === undefined) return []
    const why = limitedBy === undefined ? '' : `, limited by ${LIMITS[limitedBy]}`
    return [`${formatDuration(Math.max(0, nowMs - oldestMs))} in ${space} (revision ${oldestRevision}${why})`]
  })
  return reaches.length === 0 ? [] : [`History reaches back ${reaches.join(', ')}.`]
}
