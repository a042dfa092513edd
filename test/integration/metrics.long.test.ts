/**
 * Tests /metrics of real servers: promtool must accept it, it must fit etcd's own, its numbers must follow the load,
 * and the sample rules and dashboard may only use metrics that exist.
 */
import assert from 'node:assert/strict'
import { execFile, spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { after, before, describe, test, type TestContext } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { labOf } from '../../src/cli/backup/archive/archive.testkit.ts'
import { scrape as scrapeOf } from '../../src/ops/node/doctor/scrape.ts'
import { type Scrape } from '../../src/ops/health/prometheus.ts'
import { connectObjectBackup } from '../../src/client/index.ts'
import { codecs, Skein } from '../../src/index.ts'
import { ALARM_TYPE } from '../../src/protocol/etcd/index.ts'
import { openNodeWorld } from '../../src/platform/world/node/index.ts'
import { createTestCa } from '../support/certificates.testkit.ts'
import { startCluster, type TestCluster } from '../support/cluster.testkit.ts'
import { missing, startEtcd } from '../compatibility/etcd/etcd.testkit.ts'
import { METRICS } from '../docs/reference/metrics.ts'
import { parseExposition, type Family } from '../support/exposition.ts'

const deploy = (path: string): string => fileURLToPath(new URL(`../../../deploy/${path}`, import.meta.url))

async function scrape(endpoint: string): Promise<string> {
  const response = await fetch(`http://${endpoint}/metrics`)
  assert.equal(response.status, 200)
  return response.text()
}

/** Scrapes a TLS server, whose metrics include its certificate's expiry. */
async function scrapeWithTls(t: TestContext): Promise<Scrape> {
  const testCa = createTestCa(t)
  const tls = { files: { ...testCa.issue('server', { days: 3 }), ca: testCa.ca } }
  const secure = await startCluster(1, { tls, peerTls: tls })
  t.after(() => secure.close())
  const samples = await scrapeOf(secure.endpoints[0] as string, { ca: readFileSync(testCa.ca, 'utf8') }, 10_000)
  assert.ok(samples !== undefined)
  const days = (name: string): readonly number[] =>
    (samples.get(name) ?? []).map(({ value }) => Math.round(value / 86_400))
  assert.deepEqual(days('skein_tls_left_seconds'), [3, 9])
  assert.deepEqual(days('skein_tls_lifetime_seconds'), [3, 9])
  return samples
}

type Families = ReadonlyMap<string, Family>

function familiesOf(text: string): Families {
  return new Map(parseExposition(text).map((family) => [family.name, family]))
}

function valueOf(families: Families, name: string, labels: Readonly<Record<string, string>> = {}): number {
  const family = families.get(name.replace(/_(?:count|sum|bucket)$/, '')) ?? families.get(name)
  const wanted = Object.entries(labels)
  const sample = family?.samples.find(
    (one) => one.name === name && wanted.every(([label, value]) => one.labels[label] === value),
  )
  assert.ok(sample !== undefined, `${name} ${JSON.stringify(labels)}`)
  return sample.value
}

/** Creates an available space, and scrapes once its three replicas have synced. */
async function scrapeWithAvailable(endpoint: string): Promise<Families> {
  const client = Skein.connect({ endpoints: [endpoint] })
  await client.spaces.create('carts', { kind: 'available', replicas: 3 })
  const views = client.space('carts', { kind: 'available' }).counter('views')
  for (let i = 0; i < 3; i++) await views.add(1)
  client.close()
  for (;;) {
    const text = await scrape(endpoint)
    const copies = text.match(/^skein_space_behind_seconds\{.*space="carts".*$/gm) ?? []
    if (copies.length === 3 && /^skein_space_writes\{space="carts"\} 3$/m.test(text)) return familiesOf(text)
    await new Promise((resolve) => setTimeout(resolve, 50))
  }
}

/** Creates a queue with a waiting job and an overdue cron tick, and scrapes the server that reports them. */
async function scrapeWithQueue(endpoints: readonly string[]): Promise<Families> {
  const client = Skein.connect({ endpoints })
  const queue = client.queue('mails', codecs.text)
  // This is the key by which instances announce a repeating job's next tick.
  await client.put('mails/next/nightly', String(Date.now() - 600_000).padStart(15, '0'))
  await queue.push('waits')
  try {
    for (;;) {
      // Servers track a queue only after dispatching one of its jobs.
      await (await queue.tryTake())?.requeue()
      for (const endpoint of endpoints) {
        const text = await scrape(endpoint)
        if (/^skein_queue_waits_seconds\{.*queue="mails".*\} (?!0$)/m.test(text)) return familiesOf(text)
      }
      await new Promise((resolve) => setTimeout(resolve, 50))
    }
  } finally {
    await client.deleteRange({ prefix: 'mails/' })
    client.close()
  }
}

/** Records a backup, and scrapes once the metrics show its time. */
async function scrapeWithBackup(endpoint: string): Promise<Families> {
  const world = openNodeWorld({ onFail: (violation) => assert.fail(violation) })
  const calls = connectObjectBackup(world, { endpoints: [endpoint] })
  const beganS = Math.floor(Date.now() / 1000)
  await calls.noteBackup()
  calls.close()
  world.stop()
  for (;;) {
    const families = familiesOf(await scrape(endpoint))
    if (families.has('skein_backup_last_success_timestamp_seconds')) {
      const noted = valueOf(families, 'skein_backup_last_success_timestamp_seconds')
      assert.ok(noted >= beganS && noted <= Date.now() / 1000 + 1, `${noted} s`)
      return families
    }
    await new Promise((resolve) => setTimeout(resolve, 50))
  }
}

/** Puts load on one server: puts, reads, a transaction, a deletion and a watch. */
async function load(endpoint: string): Promise<void> {
  const client = Skein.connect({ endpoints: [endpoint] })
  const key = (i: number): Uint8Array => new TextEncoder().encode(`metrics/${i}`)
  const watch = client.watch({ key: key(0), rangeEnd: key(9) })
  await watch.started
  const told = (async (): Promise<number> => {
    let events = 0
    for await (const batch of watch) {
      events += batch.events.length
      if (events === 6) break
    }
    return events
  })()
  try {
    for (let i = 0; i < 5; i++) await client.put(key(i), 'x')
    await client.get(key(1))
    await client.deleteRange({ key: key(1) })
    await client.revokeLease((await client.grantLease(60)).id)
    assert.equal(await told, 6)
  } finally {
    client.close()
  }
}

describe('/metrics', () => {
  let cluster: TestCluster
  before(async () => {
    // An election in between would make clients repeat calls, which are counted here.
    cluster = await startCluster(3, { electionTimeoutMs: 3_000 })
  })
  after(async () => cluster?.close())

  test('an alarm that is raised is counted until it is disarmed', async () => {
    const [endpoint] = cluster.endpoints as [string]
    const count = async (): Promise<number> => valueOf(familiesOf(await scrape(endpoint)), 'skein_alarms')
    const client = Skein.connect({ endpoints: [endpoint] })
    try {
      const { header } = await client.status(endpoint)
      assert.equal(await count(), 0)
      await client.maintenance.raise({ memberId: header?.memberId ?? 0n, alarm: ALARM_TYPE.nospace })
      assert.equal(await count(), 1)
      await assert.rejects(client.grantLease(60), { code: 'quota-exceeded' })
      await client.maintenance.disarm()
      assert.equal(await count(), 0)
    } finally {
      client.close()
    }
  })

  test('moves with the load', async () => {
    const [endpoint] = cluster.endpoints as [string]
    const earlier = familiesOf(await scrape(endpoint))
    await load(endpoint)
    let later = familiesOf(await scrape(endpoint))
    const grew = (name: string, labels?: Readonly<Record<string, string>>): number =>
      valueOf(later, name, labels) - valueOf(earlier, name, labels)
    // Event-loop lag is sampled by timers, and the load may finish sooner.
    while (grew('skein_loop_delay_seconds_count') < 1) later = familiesOf(await scrape(endpoint))
    const put = { grpc_service: 'etcdserverpb.KV', grpc_method: 'Put', grpc_type: 'unary' }
    assert.equal(grew('etcd_mvcc_put_total'), 5)
    assert.equal(grew('etcd_mvcc_delete_total'), 1)
    assert.equal(grew('etcd_debugging_mvcc_keys_total'), 4)
    assert.equal(grew('etcd_debugging_lease_granted_total'), 1)
    assert.equal(grew('etcd_debugging_lease_revoked_total'), 1)
    assert.equal(grew('etcd_debugging_mvcc_current_revision'), 6)
    assert.equal(grew('etcd_debugging_mvcc_events_total'), 6)
    assert.ok(grew('etcd_mvcc_range_total') >= 1)
    assert.equal(grew('grpc_server_started_total', put), 5)
    assert.equal(grew('grpc_server_handled_total', { ...put, grpc_code: 'OK' }), 5)
    assert.equal(grew('grpc_server_msg_received_total', put), 5)
    assert.equal(grew('grpc_server_msg_sent_total', put), 5)
    assert.equal(valueOf(later, 'grpc_server_handling_seconds_count', put), 5)
    assert.ok(valueOf(later, 'grpc_server_handling_seconds_sum', put) > 0)
    assert.ok(grew('etcd_disk_wal_fsync_duration_seconds_count') >= 5)
    assert.ok(grew('etcd_network_client_grpc_received_bytes_total') > 100)
    assert.ok(grew('etcd_network_client_grpc_sent_bytes_total') > 100)
    assert.ok(grew('skein_turn_seconds_count') >= 5)
    assert.ok(grew('skein_loop_busy_seconds_total') > 0)
    for (const { name, type } of later.values()) {
      // Some of etcd's gauges are called total, and some of its counters are not. Skein keeps their names.
      if (!name.startsWith('etcd_')) assert.equal(name.endsWith('_total'), type === 'counter', name)
    }
  })

  test('operating system metrics are exported', { skip: process.platform !== 'linux' && 'reads /proc' }, async () => {
    const [endpoint] = cluster.endpoints as [string]
    await scrape(endpoint)
    const families = familiesOf(await scrape(endpoint))
    const { pid } = process
    assert.equal(
      valueOf(families, 'process_max_fds'),
      Number(/^Max open files\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/limits`, 'utf8'))?.[1]),
    )
    assert.ok(valueOf(families, 'process_open_fds') > 10)
    assert.ok(valueOf(families, 'process_virtual_memory_bytes') > valueOf(families, 'process_resident_memory_bytes'))
    assert.ok(valueOf(families, 'process_cpu_seconds_total') > 0)
    const startedSeconds = Date.now() / 1000 - process.uptime()
    assert.ok(Math.abs(valueOf(families, 'process_start_time_seconds') - startedSeconds) < 5)
    assert.ok(valueOf(families, 'skein_disk_free_bytes') <= valueOf(families, 'skein_disk_size_bytes'))
  })

  test('promtool accepts the metrics', { skip: missing('promtool') }, async () => {
    const [endpoint] = cluster.endpoints as [string]
    // promtool also lints names, and Skein cannot change those that start with `etcd_`.
    const text = (await scrape(endpoint)).split('\n')
    const own = text.filter((line) => !/^(?:# (?:HELP|TYPE) )?etcd_/.test(line)).join('\n')
    const { stdout, stderr, status } = spawnSync('promtool', ['check', 'metrics'], { input: own, encoding: 'utf8' })
    assert.deepEqual([status, stdout, stderr], [0, '', ''])
    const whole = spawnSync('promtool', ['check', 'metrics'], { input: text.join('\n'), encoding: 'utf8' })
    assert.ok(whole.status === 0 || whole.status === 3, `it does not parse: ${whole.stderr}`)
  })

  test("etcd's names are etcd's, with its types and labels", { skip: missing('etcd') }, async () => {
    const etcd = await startEtcd(3, ['--metrics', 'extensive', '--logger', 'zap'])
    try {
      await load(etcd.endpoints[0] as string)
      const [endpoint] = cluster.endpoints as [string]
      await load(endpoint)
      const labelsOf = (family: Family): string =>
        Object.keys(family.samples[0]?.labels ?? {})
          .sort()
          .join()
      const ours = familiesOf(await scrape(endpoint))
      // etcd's summaries come from Go's own metrics, and Skein has none.
      const theirs = familiesOf(
        (await scrape(etcd.endpoints[0] as string))
          .split('\n')
          .filter((line) => !/^(?:# (?:HELP|TYPE) )?(?:go_|promhttp_)/.test(line))
          .join('\n'),
      )
      let count = 0
      for (const family of ours.values()) {
        if (!/^(?:etcd|grpc|process)_/.test(family.name)) continue
        count++
        const known = theirs.get(family.name)
        assert.ok(known !== undefined, `etcd has no ${family.name}`)
        assert.equal(family.type, known.type, family.name)
        assert.equal(labelsOf(family), labelsOf(known), family.name)
        if (family.type !== 'histogram' || !family.name.startsWith('etcd_')) continue
        const bounds = ({ samples }: Family): (string | undefined)[] => samples.map(({ labels }) => labels['le'])
        assert.deepEqual(bounds(family), bounds(known), `the buckets of ${family.name}`)
      }
      assert.ok(count > 30, `${count} names compared`)
    } finally {
      await etcd.close()
    }
  })

  test('a queue reports job wait time and cron tick delay', async () => {
    const families = await scrapeWithQueue(cluster.endpoints)
    const labels = { space: 'default', queue: 'mails' }
    assert.ok(valueOf(families, 'skein_queue_waits_seconds', labels) < 60)
    const lateSeconds = valueOf(families, 'skein_queue_tick_late_seconds', { ...labels, tick: 'nightly' })
    assert.ok(lateSeconds >= 599 && lateSeconds < 660, `${lateSeconds} s`)
  })

  test('the reference has every served metric, with its type and labels', async () => {
    for (const { name, type, samples } of parseExposition(await scrape(cluster.endpoints[0] as string))) {
      const documented = METRICS.find((family) => family.name === name)
      assert.equal(documented?.type, type, name)
      for (const label of samples.flatMap(({ labels }) => Object.keys(labels)))
        assert.ok(label === 'le' || documented.labels.includes(label), `${name} ${label}`)
    }
  })

  test('the sample rules and dashboard use only existing metrics', { skip: missing('openssl') }, async (t) => {
    const [endpoint] = cluster.endpoints as [string]
    await load(endpoint)
    await scrape(endpoint)
    const families = await scrapeWithAvailable(endpoint)
    for (const copy of ['S1', 'S2', 'S3'])
      assert.ok(valueOf(families, 'skein_space_behind_seconds', { space: 'carts', copy }) < 60)
    const told = new Set([...families.values()].flatMap(({ samples }) => samples.map(({ name }) => name)))
    for (const name of (await scrapeWithTls(t)).keys()) told.add(name)
    for (const name of (await scrapeWithQueue(cluster.endpoints)).keys()) told.add(name)
    for (const { name } of (await scrapeWithBackup(endpoint)).values()) told.add(name)
    const lab = labOf(t)
    await lab.run(['backup', 'init', lab.path('target')])
    const archived = await lab.serve('data', ['--backup-to', lab.path('target')])
    for (const [name] of (await scrape(archived.address)).matchAll(/^skein_archive_\w+/gm)) told.add(name)
    const rules = readFileSync(deploy('prometheus/skein.rules.yml'), 'utf8')
    const expressions = [...rules.matchAll(/^ +expr: (.+)$/gm)].map(([, text]) => text as string)
    const dashboard = JSON.parse(readFileSync(deploy('grafana/skein.json'), 'utf8')) as {
      readonly panels: readonly { readonly title: string; readonly targets?: readonly { readonly expr: string }[] }[]
    }
    const shown = dashboard.panels.flatMap(({ targets = [] }) => targets.map(({ expr }) => expr))
    assert.ok(expressions.length > 15 && shown.length > 30)
    for (const expression of [...expressions, ...shown]) {
      const bare = expression.replaceAll(/\{[^}]*\}|\bby \([^)]*\)/g, '')
      const names = bare.match(/\b(?:etcd|skein|grpc|process|nodejs)_[a-z_]+/g) ?? []
      for (const name of names) assert.ok(told.has(name), `${name} of ${expression}`)
      assert.ok(names.length > 0 || /\b(?:up|skein:)/.test(expression), expression)
    }
  })
})

test('promtool takes the rules, and they fire where they should', { skip: missing('promtool') }, async () => {
  const run = promisify(execFile)
  await run('promtool', ['check', 'rules', deploy('prometheus/skein.rules.yml')])
  await run('promtool', ['test', 'rules', deploy('prometheus/skein.rules.test.yml')])
})
