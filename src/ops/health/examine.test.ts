/** Tests the health checks on API responses alone, as the console runs them. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Member, StatusResponse } from '../../protocol/etcd/index.ts'
import { examineResponses, parseMetrics, type ClusterResponses, type Health } from './index.ts'

const MEMBERS = [1, 2, 3].map((i) => ({
  id: BigInt(i),
  name: `S${i}`,
  isLearner: false,
  peerUrls: [`http://10.0.0.${i}:7701`],
  clientUrls: [`http://10.0.0.${i}:7701`],
})) satisfies readonly Member[]

const COMMANDS: ClusterResponses['commands'] = {
  name: 'skein',
  line: (words) => `skein ${words}`,
  place: 'at 10.0.0.1:7701',
  howToReach: () => 'Start it there.',
}

const statusOf = (i: number, leader = 1): StatusResponse => ({
  header: { clusterId: 7n, memberId: BigInt(i), revision: 10, raftTerm: 3 },
  version: '3.4.0',
  dbSize: 1,
  leader: BigInt(leader),
  raftIndex: 100,
  raftTerm: 3,
  raftAppliedIndex: 100,
  errors: [],
  dbSizeInUse: 1,
  isLearner: false,
})

/** Runs the health checks with only these servers responding. */
function examine(up: readonly number[], more: Partial<ClusterResponses> = {}): Health {
  const responses = new Map(up.map((i) => [BigInt(i), { status: statusOf(i, up.length > 1 ? 1 : 0) }]))
  return examineResponses({ members: MEMBERS, responses, spaces: [], commands: COMMANDS, ...more }, 0)
}

const told = ({ findings }: Health): readonly string[] => findings.map(({ code, what }) => `${code}: ${what}`)

test('reports the leader, the findings and the failure margin', () => {
  const well = examine([1, 2, 3])
  assert.deepEqual([told(well), well.margin.servers, well.cluster.leader], [[], 1, 0])
  const two = examine([1, 2])
  assert.deepEqual([told(two), two.margin.servers], [['server-down: S3 does not answer at 10.0.0.3:7701.'], 0])
  const one = examine([1])
  assert.deepEqual(
    [one.findings.map(({ code }) => code), one.margin.servers],
    [['server-down', 'server-down', 'no-leader'], -1],
  )
  assert.deepEqual(told(examine([])), ['unreachable: No server answers at 10.0.0.1:7701.'])
})

test('a server whose metrics could not be read is a finding', () => {
  const read = [1n, 2n, 3n].map((id) => [id, parseMetrics('skein_files_parts 3\n')] as const)
  assert.deepEqual(told(examine([1, 2, 3], { metrics: new Map(read) })), [])
  const [first, ...more] = told(examine([1, 2, 3], { metrics: new Map(read.slice(0, 2)) }))
  assert.match(first ?? '', /^metrics-unread: The metrics of S3 could not be read/)
  assert.deepEqual(more, [])
})

test('reports lost objects, and under-replication unless a down server explains it', () => {
  const codes = (up: readonly number[], metrics: string): readonly string[] => {
    const figures = new Map(up.map((id) => [BigInt(id), parseMetrics(metrics)]))
    return examine(up, { metrics: figures }).findings.map(({ code }) => code)
  }
  assert.deepEqual(codes([1, 2, 3], 'skein_files_thin_parts 4\n'), ['files-thin'])
  assert.deepEqual(codes([1, 2, 3], 'skein_files_unchecked_shards 256\n'), ['files-thin'])
  assert.deepEqual(codes([1, 2], 'skein_files_thin_parts 4\n'), ['server-down'])
  assert.deepEqual(codes([1, 2], 'skein_files_lost_parts 4\n').toSorted(), ['files-lost', 'server-down'])
})

test('warns about a stale backup if the cluster was ever backed up', () => {
  const DAY_S = 86_400
  /** Servers may report different backup times after a partition. */
  const codes = (...daysAgo: readonly number[]): readonly string[] => {
    const nowS = 1_800_000_000
    const texts = daysAgo.map((days) => `skein_backup_last_success_timestamp_seconds ${nowS - days * DAY_S}\n`)
    const metrics = new Map(MEMBERS.map(({ id }, at) => [id, parseMetrics(texts[at] ?? '')]))
    const responses = new Map(MEMBERS.map(({ id }) => [id, { status: statusOf(Number(id)) }]))
    const probes = { members: MEMBERS, responses, spaces: [], commands: COMMANDS, metrics }
    return told(examineResponses(probes, nowS * 1000))
  }
  assert.deepEqual([codes(), codes(1.9), codes(9, 1.9)], [[], [], []])
  assert.deepEqual(codes(9, 3.5), ['backup-old: The last full backup is 3 days old.'])
})

test('names a server whose archive lags, has stopped or is missing, and takes a healthy one for a backup', () => {
  const findings = (...texts: readonly string[]): readonly string[] => {
    const metrics = new Map(MEMBERS.map(({ id }, at) => [id, parseMetrics(texts[at] ?? '')]))
    return told(examine([1, 2, 3], { metrics }))
  }
  const archive = (lagS: number, stopped = 0): string =>
    `skein_backup_expected 1\nskein_archive_lag_seconds ${lagS}\nskein_archive_stopped ${stopped}\n`
  const missing = 'backup-missing: No server knows of a successful backup.'
  assert.deepEqual(findings(archive(0), archive(1.2), archive(30)), [])
  assert.deepEqual(findings(archive(0), archive(0), `${archive(320)}skein_archive_interval_seconds 300\n`), [])
  assert.deepEqual(findings(archive(0), archive(45), archive(0)), [
    missing,
    'archive-behind: The archive of S2 lacks the last 45\u00A0s of writes.',
  ])
  assert.deepEqual(findings(archive(0, 1), archive(0), archive(0)), [
    missing,
    'archive-stopped: S1 is no longer backed up.',
  ])
  assert.match(findings(archive(0), archive(0), '').join(), /^archive-partial: S3 /)
})

test('warns that no backup has succeeded only if a server expects backups', () => {
  const codes = (...texts: readonly string[]): readonly string[] => {
    const metrics = new Map(MEMBERS.map(({ id }, at) => [id, parseMetrics(texts[at] ?? '')]))
    return examine([1, 2, 3], { metrics }).findings.map(({ code }) => code)
  }
  assert.deepEqual(codes('skein_backup_expected 0\n'), [])
  assert.deepEqual(codes('skein_backup_expected 1\n'), ['backup-missing'])
  assert.deepEqual(codes('skein_backup_expected 1\n', 'skein_backup_last_success_timestamp_seconds 1\n'), [])
})

test('reports an unfinished restore, and a cluster that follows an etcd', () => {
  const findingsWith = (more: Partial<StatusResponse>): readonly string[] =>
    told(
      examine([], { responses: new Map([1, 2, 3].map((i) => [BigInt(i), { status: { ...statusOf(i), ...more } }])) }),
    )
  assert.deepEqual(findingsWith({ restore: { snapshot: '', steps: 4, done: 4 } }), [])
  assert.deepEqual(findingsWith({ restore: { snapshot: '', steps: 4, done: 2 } }), [
    'restore-unfinished: The restore of this cluster is unfinished, at step 3 of 4: spaces or objects are missing.',
  ])
  const restoring = (...values: readonly number[]): readonly string[] => {
    const scrapeOf = (at: number) => parseMetrics(`skein_space_restoring{space="orders"} ${values[at]}\n`)
    return told(examine([1, 2, 3], { metrics: new Map(MEMBERS.map(({ id }, at) => [id, scrapeOf(at)])) }))
  }
  assert.deepEqual(restoring(0, 1, 0), [])
  assert.deepEqual(restoring(1, 1, 1), [
    'restore-unfinished: The restore of the space orders is unfinished, so it rejects clients.',
  ])
  const following = { phase: 'following', etcd: 0xa1n, seen: 10, lastsMs: 0, silentMs: 900, alarm: 0n }
  assert.deepEqual(findingsWith({ following }), [
    'follows-etcd: This cluster rejects clients, because it follows the etcd a1.',
  ])
})

test('a server that a peer reaches is not reported as down', () => {
  const metrics = new Map([
    [1n, parseMetrics('etcd_network_active_peers{Remote="3"} 1\n')],
    [2n, parseMetrics('')],
  ])
  const { findings, cluster, margin } = examine([1, 2], { metrics })
  assert.deepEqual([findings.map(({ code }) => code), margin.servers], [['not-reachable-from-here'], 1])
  assert.equal(cluster.probes[2]?.seenBy, 'S1')
  const responses: ClusterResponses['responses'] = new Map([1n, 2n].map((id) => [id, { status: statusOf(Number(id)) }]))
  const witnessed = new Map([...responses, [3n, { seenBy: 'S2' }]])
  assert.deepEqual(
    examine([], { responses: witnessed }).findings.map(({ code }) => code),
    ['not-reachable-from-here'],
  )
})

test('spaces are checked too', () => {
  const replicas = [{ memberId: 1n, name: 'S1' }]
  const space = { name: 'orders', clusterId: 1n, wanted: 1, leader: undefined, kind: 'strong', replicas } as const
  assert.deepEqual(
    examine([1, 2, 3], { spaces: [space] }).findings.map(({ code, fix }) => [code, fix]),
    [['space-without-leader', 'Bring back the servers that have them: skein space list']],
  )
})
