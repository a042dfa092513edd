/** docs/reference/limits.md: the limits that users can reach, with values from the constants that enforce them. */
import { SERVER_DEFAULTS } from '../../../src/platform/base/index.ts'
import { LIMITS } from '../../../src/cluster/member/limits.ts'
import { memoryBudgetOf } from '../../../src/cluster/member/memory-budget.ts'
import {
  CROSS_PARTITION_LIMITS,
  MAX_COMPARED_ENTRIES,
  MAX_PAGE_RECORDS,
  SELECT_LIMITS,
} from '../../../src/protocol/wire/index.ts'
import { page, table } from './markdown.ts'
import { constant } from './source.ts'

const count = (value: number): string => value.toLocaleString('en-US')

function bytes(value: number): string {
  const units = [['GiB', 2 ** 30] as const, ['MiB', 2 ** 20] as const, ['KiB', 2 ** 10] as const]
  const unit = units.find(([, size]) => value >= size && value % (size / 2) === 0)
  return unit === undefined ? `${count(value)} bytes` : `${value / unit[1]} ${unit[0]}`
}

const days = (ms: number): string => (ms === 86_400_000 ? '1 day' : `${count(ms / 86_400_000)} days`)

const LEAST_MEMORY = memoryBudgetOf({ memoryBytes: 0 }, {})
const PART_BYTES = constant('client/objects/', 'PART_BYTES')
const MAX_STREAM_BYTES = PART_BYTES * constant('client/objects/', 'MAX_PARTS')

const SECTIONS: Readonly<Record<string, readonly (readonly [what: string, limit: string])[]>> = {
  'Keys and transactions': [
    ['Key (a zero byte counts twice; etcd has no limit)', bytes(constant('storage/mvcc/', 'MAX_KEY_BYTES'))],
    ['Largest request, and so largest value or transaction', bytes(LIMITS.maxRequestBytes)],
    ['What a transaction may hold beside one value of that size', bytes(LIMITS.maxEnvelopeBytes)],
    ['Response to an etcd client’s range in key order', bytes(constant('storage/mvcc/', 'MAX_RANGE_BYTES'))],
    ['Any other response (`scan` paginates larger ranges)', bytes(constant('storage/mvcc/', 'MAX_RESPONSE_BYTES'))],
    [
      'Comparisons, or operations in one branch, of a transaction',
      count(constant('storage/mvcc/', 'MAX_LARGE_TXN_OPS')),
    ],
    ['The same in total, including nested transactions', count(constant('storage/mvcc/', 'MAX_TOTAL_LARGE_TXN_OPS'))],
    ['The first for etcd’s clients', count(constant('protocol/etcd/', 'MAX_TXN_OPS'))],
    ['The second for them', count(constant('protocol/etcd/', 'MAX_TOTAL_TXN_OPS'))],
    [
      'A transaction beyond these two, with its index entries',
      bytes(constant('api/etcd/', 'MAX_LARGE_TXN_COST_BYTES')),
    ],
    ['Keys that one write may read', count(constant('storage/mvcc/', 'MAX_PAIRS_PER_WRITE'))],
    ['Keys held to sort a range other than by ascending key', count(constant('storage/mvcc/', 'MAX_SORTED_PAIRS'))],
    ['Leases per space', count(constant('storage/mvcc/', 'MAX_LEASES'))],
    ['Lease TTL', `${count(constant('storage/mvcc/', 'MAX_LEASE_TTL'))} seconds`],
    ['Watches per replica', count(constant('storage/mvcc/', 'MAX_WATCHERS'))],
    ['Storage per space, by default (`--quota-bytes`)', bytes(SERVER_DEFAULTS.quotaBytes)],
  ],
  Tables: [
    ['Tables per space (`perTenant` counts once)', count(constant('storage/mvcc/tables/', 'MAX_TABLES'))],
    ['Migrations per table', count(constant('client/tables/', 'MAX_MIGRATIONS'))],
    ['Name of a table or tenant', bytes(constant('client/tables/', 'MAX_NAME_BYTES'))],
    ['Id of a record', bytes(constant('client/tables/', 'MAX_ID_BYTES'))],
    ['Record, as JSON with its key', bytes(LIMITS.maxRequestBytes)],
    ['Conditions of a query, or fields of an order or of an aggregate’s list', count(SELECT_LIMITS.fields)],
    ['Values of a `oneOf`', count(SELECT_LIMITS.values)],
    ['Page', `${count(MAX_PAGE_RECORDS)} records and ${bytes(SELECT_LIMITS.pageBytes)}`],
    ['Aggregate', `${count(SELECT_LIMITS.groups)} groups and ${bytes(SELECT_LIMITS.groupBytes)}`],
    ['Memory of one query', `3/16 of \`memoryBytes\`, and at least ${bytes(LEAST_MEMORY.maxSelectBytes)}`],
    [
      'Cached columns of a server',
      '1/16 of `memoryBytes`, and without that option at most 250 MiB. An embedding thread has a quarter as much',
    ],
    ['Records that a query in a transaction examines', count(MAX_COMPARED_ENTRIES)],
  ],
  'Clusters and spaces': [
    ['Servers', count(constant('replication/replica/', 'MAX_SERVERS'))],
    ['Home servers', count(constant('replication/replica/', 'MAX_MEMBERS'))],
    ['Permanent learners', count(constant('replication/replica/', 'MAX_LEARNERS'))],
    [
      'New home servers catching up at once (data servers: no limit)',
      count(constant('replication/replica/', 'MAX_JOINING')),
    ],
    ['Spaces', count(constant('replication/replica/', 'MAX_SPACES'))],
    ['Replicas per space', count(constant('protocol/wire/', 'MAX_REPLICATION_FACTOR'))],
    ['Space name', bytes(constant('protocol/wire/', 'MAX_SPACE_NAME_BYTES'))],
    ['Shards of all sharded spaces together', count(constant('replication/replica/', 'MAX_SHARDS'))],
    ['Initial shards of a space', count(constant('protocol/wire/', 'MAX_INITIAL_SHARDS'))],
    ['Concurrent splits', count(constant('replication/replica/', 'MAX_CONCURRENT_SPLITS'))],
  ],
  'Transactions across shards': [
    ['Keys', count(CROSS_PARTITION_LIMITS.keys)],
    ['Partition keys', count(CROSS_PARTITION_LIMITS.partitionKeys)],
    ['Size', bytes(CROSS_PARTITION_LIMITS.bytes)],
  ],
  'Available spaces and offline clients': [
    ['Names of a value, its map and its element together', bytes(constant('replication/crdt/', 'MAX_ENTRY_KEY_BYTES'))],
    ['Operations per write', count(constant('api/etcd/', 'MAX_OPERATIONS'))],
    ['Watches per client and space', count(constant('client/available/', 'MAX_WATCHES'))],
    ['Writes per batch of an offline client', count(constant('client/offline/', 'MAX_BATCH_WRITES'))],
    ['Lifetime of an offline client’s token', days(constant('api/etcd/', 'MAX_TTL_SECONDS') * 1000)],
  ],
  Queues: [
    ['Delay of a job', days(constant('client/queue/producer/push-options.ts', 'MAX_DELAY_MS'))],
    ['`timeLimit` of a job', days(constant('protocol/wire/queue-flow.ts', 'MAX_TIME_LIMIT_MS'))],
    ['Result of a job, as JSON', bytes(constant('client/queue/results.ts', 'MAX_RESULT_BYTES'))],
    [
      '`every` of a schedule (at least a second)',
      days(constant('client/queue/schedules/schedule.ts', 'MAX_INTERVAL_MS')),
    ],
    ['Steps of a job', count(constant('client/queue/steps/call-checks.ts', 'MAX_STEPS'))],
    ['Unfinished steps of a job at once', count(constant('client/queue/steps/', 'MAX_PARALLEL_STEPS'))],
    ['Result of a step or a `map`, as JSON', bytes(constant('client/queue/results.ts', 'MAX_RESULT_BYTES'))],
    ['All steps of a job, as JSON', bytes(constant('client/queue/steps/', 'MAX_RUN_BYTES'))],
    ['Bytes in the name of a step', count(constant('client/queue/steps/', 'MAX_NAME_BYTES'))],
    ['Children of a `map`', count(constant('client/queue/steps/map.ts', 'MAX_CHILDREN'))],
    ['Keys that a job waits for at once', count(constant('client/queue/steps/', 'MAX_GUARDS'))],
    ['Value of a stored schedule', bytes(constant('client/queue/schedules/stored.ts', 'MAX_VALUE_BYTES'))],
    ['Bytes in the name of a group', count(constant('protocol/wire/queue-flow.ts', 'MAX_GROUP_BYTES'))],
    ['Window of a queue’s or a group’s rate', days(constant('protocol/wire/queue-flow.ts', 'MAX_WINDOW_MS'))],
    ['Backoff between attempts, by default (`maxBackoff`)', days(constant('client/queue/', 'MAX_BACKOFF_MS'))],
    ['`priority` of a job', count(constant('protocol/wire/', 'MAX_PRIORITY'))],
    ['`concurrency` of a worker', count(constant('client/queue/', 'MAX_CONCURRENCY'))],
    ['Queues per space that have metrics', count(constant('storage/mvcc/', 'MAX_QUEUES'))],
  ],
  'Object storage': [
    ['Object key', bytes(constant('objects/s3/', 'MAX_KEY_BYTES'))],
    ['Stored headers and user metadata of an object', bytes(constant('objects/s3/', 'MAX_METADATA_BYTES'))],
    ['Single upload, or one part of a multipart upload', bytes(constant('objects/s3/', 'MAX_PART_BYTES'))],
    ['Parts per multipart upload', count(constant('objects/s3/', 'MAX_PARTS'))],
    ['Stream in `client.bucket`', `${Math.floor(MAX_STREAM_BYTES / 2 ** 30)} GiB`],
    ['Buffer of each streaming `bucket.put`', bytes(PART_BYTES)],
    [
      'Concurrent requests of a client’s buckets (further ones wait)',
      count(constant('client/objects/', 'MAX_CONCURRENT_REQUESTS')),
    ],
    ['Lifecycle rules per bucket', count(constant('objects/s3/', 'MAX_RULES'))],
    ['Bucket policy', bytes(constant('objects/s3/', 'MAX_POLICY_BYTES'))],
    ['Form of a POST upload, without its file', bytes(constant('objects/s3/', 'MAX_FORM_BYTES'))],
    ['POST uploads in progress per server', count(constant('objects/s3/', 'MAX_OPEN_FORMS'))],
    ['Received blobs that wait for one disk', count(constant('storage/blobs/', 'MAX_BACKLOG_BLOBS'))],
    ['Lifetime of a presigned URL', days(constant('objects/s3/', 'MAX_EXPIRES_S') * 1000)],
    ['Clock skew of a signed request', `${constant('objects/s3/', 'MAX_SKEW_MS') / 60_000} minutes`],
  ],
  Authentication: [
    ['User or role name', bytes(constant('replication/replica/auth/', 'MAX_NAME_BYTES'))],
    ['Password (bcrypt)', bytes(constant('cluster/member/', 'MAX_PASSWORD_BYTES'))],
    ['All users and roles of a space', bytes(constant('replication/replica/auth/', 'MAX_BYTES'))],
  ],
  'Load on one server': [
    ['Client connections', count(LIMITS.maxConnections)],
    ['Concurrent gRPC calls per connection', count(LIMITS.grpc.maxConcurrentCalls)],
    ['Pending writes per replica', count(LIMITS.replica.maxPendingProposals)],
    ['Size of the pending writes per replica', bytes(LIMITS.replica.maxPendingBytes)],
    ['Pending linearizable reads per replica', count(LIMITS.replica.maxPendingReads)],
    ['Unread responses, before the slowest client is disconnected', bytes(LIMITS.maxUnreadBytes)],
    ['Concurrent backups', count(constant('api/etcd/', 'MAX_BACKUPS'))],
  ],
}

/** What a server keeps about things that come and go. */
const KEPT: readonly (readonly [what: string, bound: string])[] = [
  ['A member’s instance id, version, clock, zone, reports, downtime and drain mark', 'Until it is removed'],
  ['The id of a removed member, so that it never returns', 'For ever, under 100 bytes on each server'],
  [
    'The id and last request number of a replica that has left a space',
    'For ever, about 400 bytes on each replica of that space',
  ],
  ['A space’s data, users, permissions and statistics', 'Until it is deleted'],
  ['A user’s permissions and numeric id', 'Until the user is deleted'],
  [
    'Client sessions, for exactly-once writes',
    `The last ${count(constant('replication/replica/', 'MAX_SESSIONS'))} of each space`,
  ],
  [
    'A session’s last 16 responses, of up to 16 KiB each',
    'Until ten minutes after a compaction, and from 64 sessions on for at most two days. About two minutes beyond half the quota, or on a filling disk',
  ],
  ['The index of a queue without keys', 'Until a minute after a compaction'],
  [
    'When auth tokens were last used',
    `The last ${count(constant('cluster/member/users/', 'MAX_CACHED'))} of each space`,
  ],
  ['An offline client’s last batch number', 'A year after its last write'],
  [
    'An available space’s version vector',
    'For ever, 16 bytes for each start of a server that writes to it: 18 kB a year with three servers and a daily deploy',
  ],
  ['Event history', `${bytes(constant('cluster/member/history/events-file.ts', 'MAX_BYTES'))} on disk`],
  ['Metrics, downtime and job history', 'Files of a fixed size'],
]

export function limitsPage(): string {
  return page('Limits', [
    'Only the quotas have flags. A request that exceeds a size limit fails with `request-too-large` or `invalid-request`, and changes nothing. An overloaded server returns `too-many-requests`. See [Errors](errors.md).',
    ...Object.entries(SECTIONS).flatMap(([title, rows]) => [`## ${title}`, table(['What', 'Maximum'], rows)]),
    '## What a server remembers',
    table(['What', 'Kept'], KEPT),
  ])
}
