/** Adds listener, object storage, process and disk metrics to the member's. */
import type { Labels } from '../platform/base/index.ts'
import { Metrics } from '../platform/base/index.ts'
import type { MethodStats, PortStats } from '../api/listener/index.ts'
import type { Vitals } from '../platform/world/index.ts'
import type { RequestMetrics } from '../objects/s3/index.ts'
import type { Spaces } from '../cluster/spaces/index.ts'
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

export function addPort(to: Metrics, stats: PortStats): void {
  const received = 'Bytes received from gRPC clients, framing included.'
  const sent = 'Bytes sent to gRPC clients, framing included.'
  to.counter('etcd_network_client_grpc_received_bytes_total', received, stats.grpcReceivedBytes)
  to.counter('etcd_network_client_grpc_sent_bytes_total', sent, stats.grpcSentBytes)
  to.gauge('skein_port_connections', 'Connections of clients.', stats.connections)
  to.counter('skein_port_accepted_total', 'Connections accepted, members’ included.', stats.accepted)
  to.counter('skein_port_refused_total', 'Connections that were sent away.', stats.refused)
  to.gauge('skein_port_open_calls', 'gRPC calls under way, watches included.', stats.openCalls)
  to.gauge('skein_port_unread_bytes', 'Answers that clients have not taken yet.', stats.unreadBytes)
  const { methods } = stats
  for (const method of methods)
    to.counter('grpc_server_started_total', 'Calls begun.', method.started, labelsOf(method))
  for (const method of methods) {
    for (const [code, name] of CODES.entries()) {
      const count = method.handled[code] ?? 0
      // Omit zero counters: most methods never return most codes, and they would dominate the output.
      if (count > 0 || code === 0)
        to.counter('grpc_server_handled_total', 'Calls ended, by how.', count, { grpc_code: name, ...labelsOf(method) })
    }
  }
  for (const method of methods)
    to.counter('grpc_server_msg_received_total', 'Messages received.', method.received, labelsOf(method))
  for (const method of methods)
    to.counter('grpc_server_msg_sent_total', 'Messages sent.', method.sent, labelsOf(method))
  for (const method of methods) {
    if (method.type !== 'unary' || method.started === 0) continue
    const help = 'From the arrival of a unary call to its answer.'
    to.histogram('grpc_server_handling_seconds', help, method.seconds, labelsOf(method))
  }
}

function labelsOf({ path, type }: MethodStats): Labels {
  const [, service = '', method = ''] = path.split('/')
  return { grpc_service: service, grpc_method: method, grpc_type: type }
}

/**
 * Adds certificate lifetimes in seconds. The alert uses remaining over total, as validity ranges from hours to years.
 */
export function addValidities(to: Metrics, validities: PortStats['validities'], wallMs: number): void {
  const left = 'Until the certificate, or the authority that issued it, ends.'
  for (const { of, untilMs } of validities) to.gauge('skein_tls_left_seconds', left, (untilMs - wallMs) / 1000, { of })
  const whole = 'From the beginning to the end of its validity.'
  for (const { of, fromMs, untilMs } of validities)
    to.gauge('skein_tls_lifetime_seconds', whole, (untilMs - fromMs) / 1000, { of })
}

export function addStorage(to: Metrics, files: ObjectStorageMetrics, margins: ReturnType<Spaces['margins']>): void {
  addFiles(to, files)
  addFileRequests(to, files.requests)
  addMargins(to, margins, files.weakest)
}

function addFiles(to: Metrics, { stored, damage, refused, roomBytes, lastBackupMs }: ObjectStorageMetrics): void {
  to.gauge('skein_files_parts', 'Parts of large files that belong on this server.', stored.blobs)
  to.gauge('skein_files_bytes', 'Their bytes.', stored.bytes)
  to.gauge('skein_files_late_parts', 'Parts that this server should have and has not whole yet.', stored.late)
  to.gauge('skein_files_thin_parts', 'Parts here of which another server lacks its copy, or is away.', stored.thin)
  const unchecked = 'Groups of parts that this server has not compared with their records since it started.'
  to.gauge('skein_files_unchecked_shards', unchecked, stored.uncheckedShards)
  to.gauge('skein_files_lost_parts', 'Parts here of which no server has all bytes.', stored.lost)
  if (Number.isFinite(roomBytes))
    to.gauge(
      'skein_files_room_bytes',
      'What the disk still takes of files. They leave a part to the database.',
      roomBytes,
    )
  const found = 'Pieces of files that this disk has returned damaged.'
  to.counter('skein_files_damaged_total', found, damage.found)
  to.counter('skein_files_mended_total', 'The same, made again from other copies.', damage.mended)
  const help = 'Uploads that were refused although nothing was wrong with them, by S3’s code.'
  for (const [code, count] of refused) to.counter('skein_files_refused_uploads_total', help, count, { code })
  const last = 'When the last backup of everything was made, since 1970-01-01 UTC.'
  if (lastBackupMs !== undefined) to.gauge('skein_backup_last_success_timestamp_seconds', last, lastBackupMs / 1000)
}

/** Adds failure margins: one per space, and one for the weakest placement group. */
function addMargins(
  to: Metrics,
  spaces: ReturnType<Spaces['margins']>,
  weakest: ObjectStorageMetrics['weakest'],
): void {
  const help = 'How many more servers the group can lose, as this server sees it. Negative if it is unavailable.'
  for (const { space, margin } of spaces) to.gauge('skein_failure_margin', help, margin, { space })
  if (weakest === undefined) return
  to.gauge('skein_failure_margin', help, weakest.margin, {
    space: OBJECT_METADATA_SPACE,
    placement_group: `${weakest.number}`,
  })
}

/** Adds S3 request metrics, omitting unused operations. */
function addFileRequests(to: Metrics, { operations, open, receivedBytes, sentBytes }: RequestMetrics): void {
  const ended = 'Answered requests for files. The code is that of S3, or OK.'
  for (const [operation, figures] of operations)
    for (const [code, count] of figures.ended)
      to.counter('skein_files_requests_total', ended, count, { operation, code })
  const time = 'From the end of a request for files to the beginning of its answer.'
  for (const [operation, { seconds }] of operations)
    to.histogram('skein_files_request_seconds', time, seconds, { operation })
  to.counter('skein_files_received_bytes_total', 'Bytes of requests for files, without headers.', receivedBytes)
  to.counter('skein_files_sent_bytes_total', 'Bytes of their answers, without headers.', sentBytes)
  to.gauge('skein_files_open_requests', 'Requests for files that have no answer yet.', open)
}

export function addVitals(to: Metrics, vitals: Vitals): void {
  const known = (name: string, help: string, value: number | undefined): void => {
    if (value !== undefined) to.gauge(name, help, value)
  }
  to.counter('process_cpu_seconds_total', 'Processor time of all threads.', vitals.cpuSeconds)
  to.gauge('process_start_time_seconds', 'When the process began, since 1970-01-01 UTC.', vitals.startSeconds)
  to.gauge('process_resident_memory_bytes', 'Memory in use.', vitals.residentBytes)
  known('process_virtual_memory_bytes', 'Address space in use.', vitals.virtualBytes)
  known('process_open_fds', 'Open files and sockets.', vitals.openFiles)
  known('process_max_fds', 'How many may be open.', vitals.maxFiles)
  to.gauge('nodejs_heap_size_used_bytes', 'Heap in use.', vitals.heapUsedBytes)
  to.gauge('nodejs_heap_size_total_bytes', 'Heap reserved.', vitals.heapTotalBytes)
  to.gauge('nodejs_external_memory_bytes', 'Memory outside the heap that objects on it own.', vitals.externalBytes)
  known('skein_disk_free_bytes', 'Free space of the file system with the data.', vitals.diskFreeBytes)
  known('skein_disk_size_bytes', 'Size of the file system with the data.', vitals.diskSizeBytes)
  to.histogram('skein_loop_delay_seconds', 'How late the event loop looks at what is due.', vitals.loopDelaySeconds)
  to.counter('skein_loop_busy_seconds_total', 'How long the event loop was not waiting.', vitals.loopBusySeconds)
  to.histogram('skein_turn_seconds', 'Work between two returns to the event loop.', vitals.turnSeconds)
  to.counter('skein_clock_jumps_total', 'How often the wall clock was set.', vitals.clockJumps)
}
