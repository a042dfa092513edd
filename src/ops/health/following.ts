/** Says how far a cluster is that follows an etcd to take its place, and whether its follower is still there. */
import type { Following } from '../../protocol/etcd/index.ts'
import type { Commands } from './commands.ts'
import type { Finding } from './findings.ts'
import { spanOf } from './spans.ts'
import type { Standing } from './standing.ts'

/** A follower is heard every few seconds. On a busy machine it may stand still for some. */
const SILENT_MS = 30_000
const DISARM = 'etcdctl --endpoints=ADDRESS alarm disarm'

type Follows = Following & { readonly revision: number }

/** What the server says that has the newest of it. Undefined if the cluster follows no etcd. */
export function followingIn({ asked }: Standing): Follows | undefined {
  const told = asked.flatMap(({ status }) =>
    status?.following === undefined
      ? []
      : [{ applied: status.raftAppliedIndex, it: { ...status.following, revision: status.header?.revision ?? 0 } }],
  )
  return told.toSorted((a, b) => b.applied - a.applied)[0]?.it
}

const isSilent = ({ silentMs }: Follows): boolean => silentMs > SILENT_MS

const distance = ({ seen, revision }: Follows): string =>
  `at revision ${revision}, ${seen > revision ? `${seen - revision} behind` : 'nothing behind'}`

/** Returns sentences for people, or none if the cluster answers clients. `line` makes a command for this cluster. */
export function aboutFollowing(standing: Standing, line: Commands['line']): readonly string[] {
  const told = followingIn(standing)
  if (told === undefined) return []
  const [finding] = examineFollowing(standing, line)
  const trouble = finding === undefined ? [] : [`${finding.what} ${finding.fix}`]
  if (told.phase === 'cancelled')
    return ['This cluster was to take the place of an etcd, and was given up. It refuses clients.', ...trouble]
  if (told.etcd === 0n) return ['This cluster is to follow an etcd. Until then it refuses clients.', ...trouble]
  const etcd = told.etcd.toString(16)
  const is = told.phase === 'equal' ? `is equal to the etcd ${etcd}` : `follows the etcd ${etcd}`
  const heard = isSilent(told) ? '' : ` Its follower was heard ${spanOf(told.silentMs)} ago.`
  return [
    `This cluster ${is}, and has refused clients for ${spanOf(told.lastsMs)}: ${distance(told)}.${heard}`,
    ...trouble,
  ]
}

/** Reports an etcd that was left without writes, and a follower that has ended. */
export function examineFollowing(standing: Standing, line: Commands['line']): readonly Finding[] {
  const told = followingIn(standing)
  if (told === undefined) return []
  const evidence = [
    `${told.phase}, ${distance(told)}`,
    `nothing was heard of the follower for ${spanOf(told.silentMs)}`,
  ]
  if (told.alarm !== 0n && (isSilent(told) || told.phase === 'cancelled'))
    return [
      {
        code: 'etcd-stopped',
        severity: 'error',
        what: 'The etcd that this cluster follows may take no writes, because skein follow finish has ended on its way.',
        evidence,
        fix: `Give the etcd its writes back: ${line('follow cancel ADDRESS')}, or ${DISARM}`,
      },
    ]
  if (told.phase === 'cancelled' || (told.etcd !== 0n && !isSilent(told))) return []
  const begun = told.etcd !== 0n
  return [
    {
      code: 'follower-missing',
      severity: 'warning',
      what: begun
        ? `The follower of the etcd has not been heard for ${spanOf(told.silentMs)}.`
        : 'Nobody follows the etcd yet.',
      evidence,
      fix: `Start it${begun ? ' again' : ''}: ${line('follow ADDRESS')}`,
    },
  ]
}
