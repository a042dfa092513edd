/** Tests what `skein doctor` finds in the answers and metrics of the servers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { StatusResponse } from '../../protocol/etcd/index.ts'
import { examineCluster, type LiveState } from '../../ops/health/cluster.ts'
import { mergeFindings, type Finding } from '../../ops/health/findings.ts'
import { CLIENT_OPTIONS } from '../client-session.ts'
import { clusterOptions } from '../follow-up.ts'
import { parseOptions } from '../options.ts'
import { commandsFor } from './doctor-commands.ts'
import type { Endpoints } from '../endpoints.ts'
import { quantileOf, parseMetrics } from '../../ops/health/prometheus.ts'
import { clusterStateOf, type ServerProbe } from '../../ops/health/cluster-state.ts'

const NOW_MS = 1_800_000_000_000

function statusOf(i: number, extra: Partial<StatusResponse> & { readonly cluster?: bigint } = {}): StatusResponse {
  const { cluster = 7n, ...rest } = extra
  return {
    header: { clusterId: cluster, memberId: BigInt(i), revision: 10, raftTerm: 3 },
    version: '3.4.0',
    dbSize: 1,
    leader: 1n,
    raftIndex: 100,
    raftTerm: 3,
    raftAppliedIndex: 100,
    errors: [],
    dbSizeInUse: 1,
    isLearner: false,
    ...rest,
  }
}

const asked = (i: number, status: StatusResponse | undefined, extra: Partial<ServerProbe> = {}): ServerProbe => ({
  name: `S${i}`,
  address: `127.0.0.1:770${i}`,
  status,
  latencyMs: 1,
  problem: status === undefined ? 'nothing listens there' : undefined,
  process: undefined,
  ...extra,
})

const healthy = (): ServerProbe[] => [1, 2, 3].map((i) => asked(i, statusOf(i)))

const NOWHERE: Endpoints = { addresses: ['127.0.0.1:7701', '127.0.0.1:7702'], from: 'default', directory: undefined }

function examine(servers: readonly ServerProbe[], extra: Partial<LiveState> = {}): readonly Finding[] {
  const live = {
    cluster: clusterStateOf(servers),
    scrapes: [],
    foreignEndpoints: [],
    commands: commandsFor(NOWHERE, false),
  }
  return examineCluster({ ...live, ...extra }, NOW_MS)
}

function codesOf(servers: readonly ServerProbe[], extra: Partial<LiveState> = {}): string[] {
  return examine(servers, extra).map(({ code, server }) => (server === undefined ? code : `${code} ${server}`))
}

const withMetrics = (text: string): string[] => codesOf(healthy(), { scrapes: [parseMetrics(text)] })

test('reports servers that are down or do not follow the leader', () => {
  const [one, two, three] = healthy() as [ServerProbe, ServerProbe, ServerProbe]
  assert.deepEqual(codesOf([one, two, three]), [])
  assert.deepEqual(codesOf([one, two, asked(3, undefined)]), ['server-down S3'])
  assert.deepEqual(codesOf([one, two, asked(3, undefined, { process: 'paused' })]), ['server-paused S3'])
  assert.deepEqual(codesOf([one, two, asked(3, undefined, { isNew: true })]), ['not-started-yet S3'])
  const alone = asked(1, statusOf(1, { leader: 0n }))
  assert.deepEqual(codesOf([alone, asked(2, undefined), asked(3, undefined)]), [
    'server-down S2',
    'server-down S3',
    'no-leader',
  ])
  assert.deepEqual(codesOf([one, two, asked(3, statusOf(3, { leader: 0n, raftTerm: 2 }))]), ['cut-off S3'])
  assert.deepEqual(codesOf([asked(1, statusOf(1, { raftAppliedIndex: 20_000 })), two, two]), [
    'lagging S2',
    'lagging S2',
  ])
})

test('an unreachable cluster is one finding, with how to start or select one', () => {
  const nobody = [1, 2].map((i) => asked(i, undefined))
  const told = (from: Endpoints['from'], directory?: string): string[] =>
    examine(nobody, { commands: commandsFor({ ...NOWHERE, from, directory }, false) }).map(
      ({ what, fix }) => `${what} ${fix}`,
    )
  const [said, ...extra] = told('default')
  assert.deepEqual(extra, [])
  assert.match(
    said ?? '',
    /^No server answers at any of 127.0.0.1:7701, 127.0.0.1:7702\. .* up ; or name .*--endpoints/,
  )
  assert.match(told('data', './one').join(), /up --data \.\/one$/)
  assert.match(told('option').join(), /Start it there, name other servers/)
  const [{ evidence } = { evidence: [] }] = examine([asked(1, undefined), asked(2, undefined, { problem: 'silence' })])
  assert.deepEqual(evidence, ['127.0.0.1:7701: nothing listens there', '127.0.0.1:7702: silence'])
  // If a supervisor knows the servers, there is a finding for each, because it can bring each of them back.
  assert.equal(examine([1, 2].map((i) => asked(i, undefined, { process: 'down' }))).length, 2)
})

test('slow servers are not reported as down, and no restart is advised', () => {
  const late = { isSilent: true, problem: 'no answer within 5 s' }
  const [one, two] = healthy() as [ServerProbe, ServerProbe, ServerProbe]
  assert.deepEqual(codesOf([asked(1, undefined, late), asked(2, undefined, late)]), ['servers-busy'])
  assert.deepEqual(codesOf([one, two, asked(3, undefined, { ...late, seenBy: 'S1' })]), ['server-busy S3'])
  assert.deepEqual(codesOf([one, two, asked(3, undefined, late)]), ['server-down S3'])
  const [finding] = examine([asked(1, undefined, late)])
  assert.match(`${finding?.what} ${finding?.fix}`, /^S1 did not answer in time\. Do not restart them/)
})

test('certificates are reported days before they expire', () => {
  const leftS = (days: number): string =>
    `skein_tls_left_seconds{of="certificate"} ${days * 86_400}\nskein_tls_lifetime_seconds{of="certificate"} ${365 * 86_400}\n`
  assert.deepEqual(withMetrics(leftS(30)), [])
  assert.deepEqual(withMetrics(leftS(5.5)), ['certificate-ends S1'])
  assert.deepEqual(withMetrics(leftS(-1)), ['certificate-ends S1'])
})

test('reports mismatched clusters, mixed versions and alarms', () => {
  const [one, two, three] = healthy() as [ServerProbe, ServerProbe, ServerProbe]
  assert.deepEqual(codesOf([one, two, three], { foreignEndpoints: [asked(9, statusOf(9, { cluster: 8n }))] }), [
    'cluster-mismatch',
  ])
  assert.deepEqual(codesOf([one, two, asked(3, statusOf(3, { version: '3.3.0' }))]), ['mixed-versions'])
  const nospace = ['memberID:1 alarm:NOSPACE ']
  assert.deepEqual(
    codesOf([asked(1, statusOf(1, { errors: nospace })), asked(2, statusOf(2, { errors: nospace })), three]),
    ['alarm'],
  )
})

test('reports problems in one server’s metrics', () => {
  assert.deepEqual(withMetrics('skein_disk_free_bytes 50\nskein_disk_size_bytes 100\n'), [])
  assert.deepEqual(withMetrics('skein_disk_free_inodes 21\nskein_disk_inodes 100\n'), [])
  assert.match(withMetrics('skein_disk_free_inodes 20\nskein_disk_inodes 100\n').join(), /^few-inodes/)
  assert.deepEqual(withMetrics('skein_disk_free_bytes 5\nskein_disk_size_bytes 100\n'), ['disk-nearly-full S1'])
  assert.deepEqual(withMetrics('skein_log_full 1\nskein_disk_free_bytes 0\nskein_disk_size_bytes 100\n'), [
    'disk-full S1',
  ])
  assert.deepEqual(withMetrics('skein_snapshot_too_large 1\n'), ['disk-full S1'])
  assert.deepEqual(withMetrics('skein_files_parts 3\nskein_files_room_bytes 0\n'), ['no-room-for-files S1'])
  assert.deepEqual(withMetrics('skein_files_parts 3\nskein_files_room_bytes 9\n'), [])
  assert.deepEqual(withMetrics('skein_files_parts 0\nskein_files_room_bytes 0\n'), [])
  const objectsAt = (sizeBytes: number): string =>
    `skein_space_size_bytes{space=".files"} ${sizeBytes}\nskein_space_quota_bytes{space=".files"} 100\n`
  assert.deepEqual(withMetrics(objectsAt(79)), [])
  assert.deepEqual(withMetrics(objectsAt(80)), ['object-quota'])
  assert.deepEqual(withMetrics('process_open_fds 900\nprocess_max_fds 1024\n'), ['few-files S1'])
  assert.deepEqual(withMetrics('process_open_fds 30\nprocess_max_fds 1024\n'), ['few-files S1'])
  assert.deepEqual(withMetrics('process_open_fds 30\nprocess_max_fds 65536\n'), [])
  assert.deepEqual(withMetrics('skein_clock_jumps_total 2\n'), ['clock-jumps S1'])
  assert.deepEqual(withMetrics('skein_clock_jumps_total 2\nskein_wall_clock_seconds 1\n'), [])
  assert.deepEqual(withMetrics('skein_peer_refused{peer="S2",code="wrong-instance"} 1\n'), ['lost-disk S1'])
  const sync = (slow: number): string =>
    ['0.064', '0.128', '+Inf']
      .map((le, i) => `etcd_disk_wal_fsync_duration_seconds_bucket{le="${le}"} ${i === 0 ? 1_000 - slow : 1_000}`)
      .join('\n')
  assert.deepEqual(withMetrics(sync(9)), [])
  assert.deepEqual(withMetrics(sync(11)), ['slow-disk S1'])
  const changes = (count: number, hours: number): string =>
    `etcd_server_leader_changes_seen_total ${count}\nprocess_start_time_seconds ${NOW_MS / 1000 - hours * 3600}\n`
  assert.deepEqual(withMetrics(changes(30, 10)), [])
  assert.deepEqual(withMetrics(changes(30, 1)), ['leader-changes S1'])
  assert.deepEqual(withMetrics('skein_link_up{peer="S2",lane="control"} 0\n'), ['peer-unreachable S1'])
  // A server that is down already has a finding, so its missing connections are not reported as well.
  assert.deepEqual(withMetrics('skein_link_up{peer="S9",lane="control"} 0\n'), [])
})

test('the same problem on several servers is merged into one finding', () => {
  const slow = (count: number): string =>
    `etcd_disk_wal_fsync_duration_seconds_bucket{le="0.1"} 0\netcd_disk_wal_fsync_duration_seconds_bucket{le="+Inf"} ${count}`
  const scrapes = [500, 600, 700].map((count, i) => parseMetrics(`${slow(count)}\nskein_log_full ${i === 1 ? 1 : 0}\n`))
  const findings = examine(healthy(), { scrapes })
  assert.equal(findings.length, 4)
  const [disks, full] = mergeFindings(findings)
  assert.equal(disks?.what, 'The disk of each of S1, S2 and S3 is slow: every write waits for it.')
  assert.deepEqual(
    disks?.evidence.map((seen) => seen.replace(/p99.*of /, '')),
    ['S1: 500 since its start)', 'S2: 600 since its start)', 'S3: 700 since its start)'],
  )
  assert.equal(full?.what, 'The disk of S2 is full: it writes nothing.')
  assert.equal(mergeFindings(findings).length, 2)
})

test('every finding has evidence and one fix', () => {
  const servers = [
    asked(1, statusOf(1, { errors: ['memberID:1 alarm:CORRUPT '] })),
    asked(2, undefined),
    asked(3, statusOf(3, { leader: 0n, raftTerm: 1 })),
  ]
  const metrics = 'skein_log_full 1\nprocess_open_fds 9\nprocess_max_fds 9\nskein_clock_jumps_total 1\n'
  const findings = examine(servers, { scrapes: [parseMetrics(metrics)] })
  assert.ok(findings.length >= 5)
  for (const { what, evidence, fix } of findings) {
    assert.match(what, /[.]$/)
    assert.ok(evidence.length > 0 && evidence.every((text) => text !== ''), what)
    assert.ok(fix.length > 10, what)
  }
})

test('the metrics parser handles escaped labels, and sums histograms over labels', () => {
  const text =
    '# HELP x y\nx{a="q\\"}\\\\,\\n"} 1\nh_bucket{m="a",le="1"} 1\nh_bucket{m="a",le="+Inf"} 2\nh_bucket{m="b",le="1"} 8\nh_bucket{m="b",le="+Inf"} 8\ngarbage\n'
  const samples = parseMetrics(text)
  assert.deepEqual(samples.get('x'), [{ labels: { a: 'q"}\\,\n' }, value: 1 }])
  assert.deepEqual(quantileOf(samples, 'h', 0.9), { bound: 1, count: 10 })
  assert.deepEqual(quantileOf(samples, 'h', 0.95), { bound: Number.POSITIVE_INFINITY, count: 10 })
})

test('full disks count as servers that cannot store', () => {
  const full = { errors: ['skein: the disk is full'] }
  const of = (...extra: Partial<StatusResponse>[]): readonly string[] =>
    codesOf(extra.map((one, i) => asked(i + 1, statusOf(i + 1, one))))
  assert.deepEqual(of({}, {}, {}, {}, full), [])
  assert.deepEqual(of({}, {}, full), ['none-to-spare'])
  assert.deepEqual(of({}, full, full), ['too-few-store'])
})

test('a fix keeps the endpoints, TLS options and user, but not the password', () => {
  const given = ['--endpoints', 'a:1', '--tls-ca', 'my ca.pem', '--user', 'root:secret']
  const connection = clusterOptions(parseOptions('doctor', given, CLIENT_OPTIONS))
  const commands = commandsFor({ ...NOWHERE, from: 'option' }, true, connection)
  const [finding] = examine(healthy(), { commands, scrapes: [parseMetrics('skein_files_lost_parts 1')] })
  assert.match(finding?.fix ?? '', /skein bucket verify --endpoints a:1 --tls-ca 'my ca.pem' --user root$/)
})
