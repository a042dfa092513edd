/** The restore planner for a whole cluster: pure functions that say why it cannot take a backup, if there is a reason. */
import type { Failure } from '../../platform/base/index.ts'
import type { ClusterRestoreStatus, StatusResponse } from '../../protocol/etcd/index.ts'
import { count } from '../health/index.ts'
import { refusal } from './plan.ts'
import type { RestoreProbe } from './revisions.ts'
import type { CommandLine } from './settings.ts'

/** What a cluster has in which no restore has begun. */
export type ClusterContents = {
  readonly status: StatusResponse
  /** The number of spaces, buckets and so on, by their noun. */
  readonly counts: Readonly<Record<string, number>>
}

export function refusalOfContents({ status, counts }: ClusterContents): Failure | undefined {
  if (status.following !== undefined) return notEmpty('it follows an etcd')
  const revision = status.header?.revision ?? 1
  if (revision > 1) return notEmpty(`the space default has been written to, and is at revision ${revision}`)
  const found = Object.entries(counts).flatMap(([what, number]) => (number === 0 ? [] : [count(number, what)]))
  return found.length === 0 ? undefined : notEmpty(`it has ${found.join(', ')}`)
}

export const notEmpty = (reason: string): Failure =>
  refusal(
    'already-exists',
    `the cluster is not empty: ${reason}`,
    'Nothing was changed. Start new servers with empty data directories, or add to this cluster with --space or --bucket.',
  )

export const RESTORED_BEFORE = 'it was restored before, and is in use'

export type ClusterRequest = {
  /** The snapshot's name. Empty for a backup in plain files. */
  readonly snapshot: string
  readonly steps: number
  /** The backup of the space `default`. */
  readonly home: { readonly isOfDefault: boolean; readonly hasAuth: boolean; readonly revision: number }
  /** Whether the client can log in once the backup's users are in place. */
  readonly hasCredentials: boolean
  readonly bumpRevision: number
  readonly commandLine: CommandLine
}

/** A restore that has begun in the cluster, and how it relates to this backup. */
export type EarlierRestore = ClusterRestoreStatus & { readonly probe: RestoreProbe }

export function refusalOfCluster(request: ClusterRequest, earlier: EarlierRestore | undefined): Failure | undefined {
  const { home, bumpRevision } = request
  if (!home.isOfDefault)
    return refusal('invalid-request', 'this is a backup of one space, not of default', 'Restore it with --space NAME.')
  if (home.hasAuth && !request.hasCredentials)
    return refusal(
      'usage',
      'the backup has authentication enabled: add --user root, with its password in the old cluster',
    )
  if (earlier === undefined) return undefined
  const { probe } = earlier
  const isSameFile = probe.type === 'begun' || probe.type === 'restored'
  const isSame = isSameFile && earlier.snapshot === request.snapshot && earlier.steps === request.steps
  const isFinished = earlier.done === earlier.steps
  if (!isSame) return isFinished ? notEmpty(RESTORED_BEFORE) : otherRestore(earlier.snapshot, request.commandLine)
  if (probe.type !== 'restored') return undefined
  const earlierBump = probe.progress.cluster?.bumpRevision ?? 0
  const isWrittenSince = probe.progress.revision !== home.revision + earlierBump
  if (isFinished && isWrittenSince) return notEmpty(RESTORED_BEFORE)
  return refusalOfOtherBump(bumpRevision, earlierBump)
}

export function refusalOfOtherBump(bumpRevision: number, earlierBump: number): Failure | undefined {
  if (bumpRevision > 0 === earlierBump > 0) return undefined
  return refusal('usage', `the restore began ${earlierBump > 0 ? 'without' : 'with'} --keep-revisions: repeat it so`)
}

export const otherRestore = (snapshot: string, commandLine: CommandLine): Failure =>
  refusal(
    'already-exists',
    `the cluster has an unfinished restore of another backup${snapshot === '' ? '' : `, the snapshot ${snapshot}`}`,
    `Repeat it with that backup, and with --no-pause-queues only if it had that. Or start again with empty servers. To keep the cluster as it is: ${commandLine('restore --whole-cluster --abandon')}`,
  )
