/** Adds listener, object storage, process and disk metrics to the cluster member's own metrics for `/metrics`. */
import type { ServerOptions } from '../cluster/member/index.ts'
import { Metrics, VERSION, type Labels } from '../platform/base/index.ts'
import type { MethodStats, PortStats } from '../api/listener/index.ts'
import type { Vitals } from '../platform/world/index.ts'
import type { RequestMetrics } from '../objects/s3/index.ts'
import type { Scaling, Spaces } from '../cluster/spaces/index.ts'
import { OBJECT_METADATA_SPACE } from '../protocol/wire/index.ts'
import type { ObjectStorageMetrics } from './object-storage.ts'

/** The names of the gRPC status codes, as go-grpc-prometheus writes them. */
const CODES: readonly string[] = [
  'OK',
  'Canceled',
  'Unknown',
  'InvalidArgument',
  'DeadlineExceeded',
  'NotFound',
  'AlreadyExists',
  'PermissionDenied',
  'ResourceExhausted',
  'FailedPrecondition',
  'Aborted',
  'OutOfRange',
  'Unimplemented',
  'Internal',
  'Unavailable',
  'DataLoss',
  'Unauthenticated',
]

export function addPort(metrics: Metrics, stats: PortStats): void {
  const receivedHelp = 'Bytes received from gRPC clients, framing included.'
  const sentHelp = 'Bytes sent to gRPC clients, framing included.'
  metrics.counter('etcd_network_client_grpc_received_bytes_total', receivedHelp, stats.grpcReceivedBytes)
  metrics.counter('etcd_network_client_grpc_sent_bytes_total', sentHelp, stats.grpcSentBytes)
  metrics.gauge('skein_port_connections', 'Open client connections.', stats.connections)
  metrics.counter('skein_port_accepted_total', 'Connections accepted, including those of members.', stats.accepted)
  metrics.counter('skein_port_refused_total', 'Connections rejected.', stats.refused)
  metrics.gauge('skein_port_open_calls', 'gRPC calls in progress, including watches.', stats.openCalls)
  metrics.gauge('skein_port_unread_bytes', 'Response bytes that clients have not read yet.', stats.unreadBytes)
  const { methods } = stats
  for (const method of methods)
    metrics.counter('grpc_server_started_total', 'gRPC calls started.', method.started, labelsOf(method))
  for (const method of methods) {
    for (const [code, name] of CODES.entries()) {
      const count = method.handled[code] ?? 0
      // Omit gRPC status codes with a count of zero: most methods never return most codes, and they would dominate the
      // output.
      if (count > 0 || code === 0)
        metrics.counter('grpc_server_handled_total', 'gRPC calls completed, by status code.', count, {
          grpc_code: name,
          ...labelsOf(method),
        })
    }
  }
  for (const method of methods)
    metrics.counter('grpc_server_msg_received_total', 'gRPC messages received.', method.received, labelsOf(method))
  for (const method of methods)
    metrics.counter('grpc_server_msg_sent_total', 'gRPC messages sent.', method.sent, labelsOf(method))
  for (const method of methods) {
    if (method.type !== 'unary' || method.started === 0) continue
    const help = 'Server-side latency of unary gRPC calls.'
    metrics.histogram('grpc_server_handling_seconds', help, method.seconds, labelsOf(method))
  }
}

function labelsOf({ path, type }: MethodStats): Labels {
  const [, service = '', method = ''] = path.split('/')
  return { grpc_service: service, grpc_method: method, grpc_type: type }
}

/**
 * Adds each TLS certificate's remaining and total lifetime in seconds. The expiry alert uses their ratio, as lifetimes
 * range from hours to years.
 */
/** If clients and peers have different certificates, reports the one of each kind that expires first. */
export function addValidities(metrics: Metrics, certificates: PortStats['validities'], wallMs: number): void {
  const kinds = [...new Set(certificates.map(({ of }) => of))]
  const validities = kinds.map((kind) =>
    certificates
      .filter(({ of }) => of === kind)
      .reduce((first, validity) => (validity.untilMs < first.untilMs ? validity : first)),
  )
  const remainingHelp = 'Time until the certificate or its CA expires.'
  for (const { of, untilMs } of validities)
    metrics.gauge('skein_tls_left_seconds', remainingHelp, (untilMs - wallMs) / 1000, { of })
  const lifetimeHelp = 'Total validity period of the certificate.'
  for (const { of, fromMs, untilMs } of validities)
    metrics.gauge('skein_tls_lifetime_seconds', lifetimeHelp, (untilMs - fromMs) / 1000, { of })
}

export function addStorage(
  metrics: Metrics,
  objects: ObjectStorageMetrics,
  margins: ReturnType<Spaces['margins']>,
): void {
  addBlobs(metrics, objects)
  addS3Requests(metrics, objects.requests)
  addMargins(metrics, margins, objects.weakest)
}

function addBlobs(metrics: Metrics, objects: ObjectStorageMetrics): void {
  const { stored, damage, refused, roomBytes, freeInodes, lastBackup } = objects
  metrics.gauge('skein_files_parts', 'Blobs (data of large objects) placed on this server.', stored.blobs)
  metrics.gauge('skein_files_bytes', 'Size of the blobs placed on this server.', stored.bytes)
  metrics.gauge(
    'skein_files_late_parts',
    'Blobs placed on this server that are still missing or incomplete.',
    stored.late,
  )
  metrics.gauge(
    'skein_files_thin_parts',
    'Under-replicated blobs: another replica is missing or unreachable.',
    stored.underReplicated,
  )
  const uncheckedHelp = 'Placement groups not yet reconciled with their metadata since this server started.'
  metrics.gauge('skein_files_unchecked_shards', uncheckedHelp, stored.uncheckedGroups)
  metrics.gauge('skein_files_lost_parts', 'Blobs on this server of which no complete replica exists.', stored.lost)
  if (Number.isFinite(roomBytes))
    metrics.gauge(
      'skein_files_room_bytes',
      'Disk space left for blobs, excluding the reserve for the database.',
      roomBytes,
    )
  const inodesHelp = 'Inodes left for blobs, excluding the reserve. Absent if the file system has no fixed number.'
  if (Number.isFinite(freeInodes)) metrics.gauge('skein_files_free_inodes', inodesHelp, freeInodes)
  const corruptHelp = 'Corrupt chunks read from this disk.'
  metrics.counter('skein_files_damaged_total', corruptHelp, damage.found)
  metrics.counter('skein_files_mended_total', 'Corrupt chunks repaired from other replicas.', damage.repaired)
  const help = 'Valid uploads that the server had to reject, by S3 error code.'
  for (const [code, count] of refused) metrics.counter('skein_files_refused_uploads_total', help, count, { code })
  const backupHelp = 'Unix time of the last complete backup.'
  if (lastBackup === undefined) return
  metrics.gauge('skein_backup_last_success_timestamp_seconds', backupHelp, lastBackup.madeMs / 1000)
  const instantHelp = '1 if the last complete backup has no common instant.'
  metrics.gauge('skein_backup_last_without_instant', instantHelp, lastBackup.lacksInstant ? 1 : 0)
}

/**
 * Adds the failure margin metric (how many more servers can be lost) for each space and for the weakest placement
 * group.
 */
function addMargins(
  metrics: Metrics,
  spaces: ReturnType<Spaces['margins']>,
  weakest: ObjectStorageMetrics['weakest'],
): void {
  const help = 'How many more servers the group can lose, as this server sees it. Negative if it is unavailable.'
  for (const { space, margin } of spaces) metrics.gauge('skein_failure_margin', help, margin, { space })
  if (weakest === undefined) return
  metrics.gauge('skein_failure_margin', help, weakest.margin, {
    space: OBJECT_METADATA_SPACE,
    placement_group: `${weakest.number}`,
  })
}

/** Adds S3 request metrics, omitting unused operations. */
function addS3Requests(metrics: Metrics, { operations, open, receivedBytes, sentBytes }: RequestMetrics): void {
  const completedHelp = 'Completed S3 requests. The code is an S3 error code, or OK.'
  for (const [operation, counts] of operations)
    for (const [code, count] of counts.ended)
      metrics.counter('skein_files_requests_total', completedHelp, count, { operation, code })
  const latencyHelp = 'Time from the end of an S3 request to the first byte of its response.'
  for (const [operation, { seconds }] of operations)
    metrics.histogram('skein_files_request_seconds', latencyHelp, seconds, { operation })
  metrics.counter('skein_files_received_bytes_total', 'Bytes of S3 request bodies.', receivedBytes)
  metrics.counter('skein_files_sent_bytes_total', 'Bytes of S3 response bodies.', sentBytes)
  metrics.gauge('skein_files_open_requests', 'S3 requests in progress.', open)
}

export function addVitals(metrics: Metrics, vitals: Vitals): void {
  const gaugeIfKnown = (name: string, help: string, value: number | undefined): void => {
    if (value !== undefined) metrics.gauge(name, help, value)
  }
  metrics.counter('process_cpu_seconds_total', 'CPU time of all threads.', vitals.cpuSeconds)
  metrics.gauge('process_start_time_seconds', 'Unix time at which the process started.', vitals.startSeconds)
  metrics.gauge('process_resident_memory_bytes', 'Resident set size.', vitals.residentBytes)
  gaugeIfKnown('process_virtual_memory_bytes', 'Virtual memory size.', vitals.virtualBytes)
  gaugeIfKnown('process_open_fds', 'Open file descriptors.', vitals.openFiles)
  gaugeIfKnown('process_max_fds', 'Limit on open file descriptors.', vitals.maxFiles)
  metrics.gauge('nodejs_heap_size_used_bytes', 'V8 heap in use.', vitals.heapUsedBytes)
  metrics.gauge('nodejs_heap_size_total_bytes', 'V8 heap reserved.', vitals.heapTotalBytes)
  metrics.gauge('nodejs_external_memory_bytes', 'Off-heap memory owned by JavaScript objects.', vitals.externalBytes)
  gaugeIfKnown('skein_disk_free_bytes', 'Free space on the file system of the data directory.', vitals.diskFreeBytes)
  gaugeIfKnown('skein_disk_size_bytes', 'Size of the file system of the data directory.', vitals.diskSizeBytes)
  gaugeIfKnown('skein_disk_free_inodes', 'Free inodes on that file system.', vitals.diskInodes?.free)
  gaugeIfKnown(
    'skein_disk_inodes',
    'Inodes of that file system. Absent if it has no fixed number.',
    vitals.diskInodes?.total,
  )
  metrics.histogram('skein_loop_delay_seconds', 'Event loop delay.', vitals.loopDelaySeconds)
  metrics.counter(
    'skein_loop_busy_seconds_total',
    'Time during which the event loop was not idle.',
    vitals.loopBusySeconds,
  )
  metrics.histogram(
    'skein_turn_seconds',
    'Duration of one turn: the work between two returns to the event loop.',
    vitals.turnSeconds,
  )
  metrics.counter('skein_clock_jumps_total', 'Wall clock jumps detected.', vitals.clockJumps)
}

export function addScaling(metrics: Metrics, status: ReturnType<Scaling['current']>): void {
  const help = 'Servers that shall run: by the scaling policy, or without one as advice.'
  if (status.ok) metrics.gauge('skein_servers_wanted', help, status.value.wanted)
}

export function addInfo(
  metrics: Metrics,
  { name, expectBackups }: Pick<ServerOptions, 'name' | 'expectBackups'>,
): void {
  metrics.gauge('skein_info', 'This server’s version and name, as labels.', 1, { version: VERSION, name })
  metrics.gauge('skein_backup_expected', '1 if the server has --expect-backups.', expectBackups === true ? 1 : 0)
}
