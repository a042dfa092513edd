/** Object storage health checks: lost data, under-replication, a full quota, and disks too full for more objects. */
import { OBJECT_METADATA_SPACE } from '../../protocol/wire/index.ts'
import { formatSize } from './format.ts'
import type { Commands } from './commands.ts'
import { singleSample, type Scrape } from './prometheus.ts'
import type { Finding } from './findings.ts'
import { isUp, type ClusterState } from './cluster-state.ts'

type ObjectStorageInput = {
  readonly cluster: ClusterState
  readonly scrapes: readonly (Scrape | undefined)[]
  readonly line: Commands['line']
}

const NEARLY_FULL_FRACTION = 0.8
/** Uploads are rejected from 15/16 of the quota, and the broadcast size may be 5% behind. */
const FULL_FRACTION = 0.89

/** Such as `1.2 GiB of 2 GiB (60%)`. */
export function formatQuotaUse(sizeBytes: number, quotaBytes: number | undefined): string {
  if (quotaBytes === undefined) return `${formatSize(sizeBytes)}, no quota`
  return `${formatSize(sizeBytes)} of ${formatSize(quotaBytes)} (${Math.floor((100 * sizeBytes) / quotaBytes)}%)`
}

export function examineObjectStorage(input: ObjectStorageInput): readonly Finding[] {
  return [...lostObjects(input), ...underReplicated(input), ...nearQuota(input), ...withoutCapacity(input)]
}

/**
 * Returns a line `SERVER: METRIC VALUE` for each of the given metrics that is above 0 on a server, as a finding's
 * evidence.
 */
function nonZeroSamples({ cluster, scrapes }: ObjectStorageInput, metrics: readonly string[]): readonly string[] {
  return cluster.probes.flatMap(({ name }, i) =>
    metrics.flatMap((metric) => {
      const value = singleSample(scrapes[i], metric) ?? 0
      return value > 0 ? [`${name}: ${metric} ${value}`] : []
    }),
  )
}

function lostObjects(input: ObjectStorageInput): readonly Finding[] {
  const evidence = nonZeroSamples(input, ['skein_files_lost_parts'])
  if (evidence.length === 0) return []
  const what = 'Some objects have lost data on all servers.'
  const fix = `If an old disk still has them, start its server again. See which: ${input.line('bucket verify')}`
  return [{ code: 'files-lost', severity: 'error', what, evidence, fix }]
}

/** Reports under-replication, unless a down server already explains it. */
function underReplicated(input: ObjectStorageInput): readonly Finding[] {
  if (!input.cluster.probes.every(isUp)) return []
  const evidence = nonZeroSamples(input, [
    'skein_files_thin_parts',
    'skein_files_late_parts',
    'skein_files_unchecked_shards',
  ])
  if (evidence.length === 0) return []
  const what = 'Some objects may be under-replicated.'
  const fix = `Wait: anti-entropy repairs them automatically. For progress, run ${input.line('bucket verify')}`
  return [{ code: 'files-thin', severity: 'warning', what, evidence, fix }]
}

/** The object metadata raises no NOSPACE alarm. If the servers' quotas differ, the smallest rejects uploads first. */
function nearQuota({ cluster, scrapes }: ObjectStorageInput): readonly Finding[] {
  const replicas = cluster.probes.flatMap(({ name }, i) => {
    const valueOf = (metric: string): number | undefined =>
      scrapes[i]?.get(metric)?.find(({ labels }) => labels['space'] === OBJECT_METADATA_SPACE)?.value
    const sizeBytes = valueOf('skein_space_size_bytes') ?? 0
    const quotaBytes = valueOf('skein_space_quota_bytes')
    return quotaBytes === undefined ? [] : [{ name, sizeBytes, quotaBytes, fraction: sizeBytes / quotaBytes }]
  })
  const fullest = Math.max(0, ...replicas.map(({ fraction }) => fraction))
  if (fullest < NEARLY_FULL_FRACTION) return []
  const evidence = replicas.map(
    ({ name, sizeBytes, quotaBytes }) => `${name}: ${formatQuotaUse(sizeBytes, quotaBytes)}`,
  )
  const fix = 'Delete objects or old versions, or restart every server with a larger --object-quota-bytes.'
  const isFull = fullest >= FULL_FRACTION
  const what = isFull
    ? 'The object metadata is at its quota: uploads are rejected, or soon will be.'
    : 'The object metadata has nearly reached its quota.'
  return [{ code: 'object-quota', severity: isFull ? 'error' : 'warning', what, evidence, fix }]
}

/** Reports disks too full for more objects, if the cluster has any objects. Key-value writes still work there. */
function withoutCapacity({ cluster, scrapes }: ObjectStorageInput): readonly Finding[] {
  if (scrapes.every((metrics) => (singleSample(metrics, 'skein_files_parts') ?? 0) === 0)) return []
  return cluster.probes.flatMap(({ name: server }, i) => {
    const isFull =
      singleSample(scrapes[i], 'skein_files_room_bytes') === 0 && singleSample(scrapes[i], 'skein_log_full') !== 1
    if (!isFull) return []
    const missingReplicas = singleSample(scrapes[i], 'skein_files_late_parts') ?? 0
    const lacksInodes = singleSample(scrapes[i], 'skein_files_free_inodes') === 0
    const evidence = [
      lacksInodes ? 'skein_files_free_inodes 0' : 'skein_files_room_bytes 0',
      ...(missingReplicas > 0 ? [`skein_files_late_parts ${missingReplicas}`] : []),
    ]
    const rest = lacksInodes ? 'its last inodes are' : 'the rest is'
    const what = `The disk of ${server} accepts no more objects: ${rest} reserved for the database.`
    const fix = 'Free space there, make the disk larger, or add a server, to which objects then move automatically.'
    return [{ code: 'no-room-for-files', severity: 'warning' as const, server, what, evidence, fix }]
  })
}
