/** Asks real servers for /health, /version and /metrics with curl, like probes and monitoring systems. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { after, before, describe, test } from 'node:test'
import { promisify } from 'node:util'
import { createServerConnection, type CallResult } from '../../src/client/rpc/index.ts'
import { Skein } from '../../src/index.ts'
import { ALARM_TYPE, MEMBER_LIST_REQUEST } from '../../src/protocol/etcd/index.ts'
import { GRPC_STATUS } from '../../src/protocol/http/index.ts'
import type { EventHistoryResponse } from '../../src/protocol/wire/index.ts'
import { openNodeWorld } from '../../src/platform/world/node/index.ts'
import { allReady, startCluster, until, type TestCluster } from '../support/cluster.testkit.ts'
import { missing } from '../compatibility/etcd/etcd.testkit.ts'
import { parseExposition } from '../support/exposition.ts'

async function curl(...args: readonly string[]): Promise<{ code: number; type: string; body: string }> {
  const { stdout } = await promisify(execFile)('curl', ['-s', '-w', '\n%{http_code} %{content_type}', ...args])
  const at = stdout.lastIndexOf('\n')
  const [code, type] = stdout.slice(at + 1).split(/ (.*)/) as [string, string]
  return { code: Number(code), type, body: stdout.slice(0, at) }
}

describe('plain HTTP', { skip: missing('curl') }, () => {
  let cluster: TestCluster
  before(async () => {
    // A long election timeout keeps the leader through a brief machine stall.
    cluster = await startCluster(3, { electionTimeoutMs: 3_000, cors: ['*'] })
    await allReady(cluster.endpoints)
  })
  after(async () => cluster?.close())
  /** Only the server that responded is certain to have applied the client's write. */
  const answeredBy = (server: number): ReturnType<typeof Skein.connect> =>
    Skein.connect({ endpoints: cluster.endpoints.slice(server, server + 1) })
  const url = (path: string, server = 0): string => `http://${cluster.endpoints[server]}${path}`

  for (const version of ['--http1.1', '--http2-prior-knowledge']) {
    test(`/health, /version and what is not there (${version})`, async () => {
      const health = await curl(version, url('/health'))
      assert.deepEqual(
        [health.code, health.type, JSON.parse(health.body)],
        [200, 'application/json', { health: 'true', reason: '' }],
      )
      const { body } = await curl(version, url('/version'))
      const said = JSON.parse(body) as Record<string, string>
      // kubeadm accepts etcd from this version on.
      assert.match(said['etcdserver'] ?? '', /^3\.5\.(?:2[4-9]|[3-9]\d)$/)
      assert.equal(said['etcdcluster'], '3.5.0')
      assert.match(said['skein'] ?? '', /^\d+\.\d+\.\d+/)
      assert.deepEqual(await curl(version, url('/readyz')), {
        code: 200,
        type: 'text/plain; charset=utf-8',
        body: 'ok\n',
      })
      assert.equal((await curl(version, url('/nothing'))).code, 404)
      assert.equal((await curl(version, '-X', 'POST', url('/health'))).code, 405)
      assert.equal((await curl(version, url('/health?serializable=true'))).code, 200)
    })

    test(`/metrics is what a scraper reads (${version})`, async () => {
      const { code, type, body } = await curl(version, url('/metrics'))
      assert.equal(code, 200)
      assert.match(type, /^text\/plain; version=0\.0\.4/)
      const families = new Map(parseExposition(body).map((family) => [family.name, family]))
      assert.equal(families.get('etcd_server_has_leader')?.samples[0]?.value, 1)
      assert.equal(families.get('skein_link_sent_bytes_total')?.samples.length, 4)
      for (const { name, type: kind, samples } of families.values()) {
        assert.match(name, /^(etcd|grpc|skein|process|nodejs)_/)
        for (const sample of samples) assert.ok(kind !== 'counter' || sample.value >= 0, name)
      }
    })
  }

  test('/history is served only over HTTP/2, and never cross-origin', async () => {
    const ask = async (...args: readonly string[]) => curl('--http2-prior-knowledge', '-i', ...args)
    const { code, body } = await curl('--http2-prior-knowledge', url('/history'))
    const { name, events, mark } = JSON.parse(body) as EventHistoryResponse
    assert.deepEqual([code, name], [200, 'S1'])
    assert.ok(events.some(({ by, type }) => by === 'S1' && type === 'started'))
    const later = await curl('--http2-prior-knowledge', url(`/history?after=${mark}`))
    assert.ok((JSON.parse(later.body) as EventHistoryResponse).events.length < events.length)
    assert.equal((await curl('--http1.1', url('/history'))).code, 404)
    const refused = [
      'also=all',
      'after=1&after=2',
      'from=1',
      'step=1',
      'step=5000&from=-1',
      'step=5000&figures=reads,reads',
    ]
    for (const query of [...refused, 'step=5000&figures=constructor'])
      assert.equal((await curl('--http2-prior-knowledge', url(`/history?${query}`))).code, 400)
    for (const method of ['GET', 'OPTIONS']) {
      const asked = await ask('-X', method, '-H', 'origin: https://other.example', url('/history'))
      assert.doesNotMatch(asked.body, /access-control/)
    }
    assert.match((await ask('-H', 'origin: https://other.example', url('/health'))).body, /access-control-allow-origin/)
  })

  test('/history has client metrics, counted by the server that was called', async () => {
    const [first] = cluster.endpoints
    const client = Skein.connect({ endpoints: [first as string] })
    const beforeMs = Date.now()
    for (let i = 0; i < 20; i++) await client.put('counted', String(i))
    await client.get('counted')
    client.close()
    const sum = (values: readonly (number | null)[] = []): number =>
      values.reduce<number>((all, one) => all + (one ?? 0), 0)
    const look = async (): Promise<EventHistoryResponse> => {
      const told = await curl('--http2-prior-knowledge', url(`/history?step=60000&from=${beforeMs}`))
      return JSON.parse(told.body) as EventHistoryResponse
    }
    // A server samples its metrics at most every half second for responses.
    let answer = await look()
    while (sum(answer.columns?.writes) < 20 || sum(answer.columns?.reads) < 1) answer = await look()
    const { stepMs, from = 0, columns = {}, nowMs } = answer
    assert.equal(stepMs, 60_000)
    assert.equal(from, Math.floor(beforeMs / 60_000))
    assert.equal(columns.writes?.length, Math.floor(nowMs / 60_000) - from + 1)
    for (const name of [
      'ranMs',
      'writeMs',
      'writeLongestMs',
      'memoryBytes',
      'dataBytes',
      'syncMs',
      'inBytes',
      'peerBytes',
    ] as const)
      assert.ok(sum(columns[name]) > 0, name)
  })

  test('an alarm makes a server unhealthy, but leaves it ready', async () => {
    const client = answeredBy(0)
    await client.maintenance.raise({ memberId: 1n, alarm: ALARM_TYPE.nospace })
    const said = async (path: string): Promise<unknown> => {
      const { code, body } = await curl(url(path))
      return [code, path.startsWith('/health') ? JSON.parse(body) : body]
    }
    const well = [200, { health: 'true', reason: '' }]
    const ill = [503, { health: 'false', reason: 'ALARM NOSPACE' }]
    const corrupt = [503, { health: 'false', reason: 'ALARM CORRUPT' }]
    assert.deepEqual(await said('/health'), ill)
    assert.deepEqual(await said('/health?serializable=true'), ill)
    assert.deepEqual(await said('/health?exclude=CORRUPT'), ill)
    assert.deepEqual(await said('/health?exclude=NOSPACE'), well)
    assert.deepEqual(await said('/readyz'), [200, 'ok\n'])
    await client.maintenance.raise({ memberId: 2n, alarm: ALARM_TYPE.corrupt })
    assert.deepEqual(await said('/health?exclude=NOSPACE'), corrupt)
    assert.deepEqual(await said('/health?exclude=NOSPACE&exclude=CORRUPT'), well)
    await client.maintenance.disarm()
    client.close()
  })

  test('/livez and /readyz have the checks of etcd 3.5, by name', async () => {
    const client = answeredBy(0)
    const said = async (path: string): Promise<unknown> => {
      const { code, body } = await curl(url(path))
      return [code, body]
    }
    const all = '[+]data_corruption ok\n[+]serializable_read ok\n[+]linearizable_read ok\n[+]non_learner ok\nok\n'
    assert.deepEqual(await said('/readyz?verbose'), [200, all])
    assert.deepEqual(await said('/livez'), [200, 'ok\n'])
    assert.deepEqual(await said('/livez?verbose'), [200, '[+]serializable_read ok\nok\n'])
    assert.deepEqual(await said('/readyz/linearizable_read'), [200, 'ok\n'])
    assert.equal((await curl(url('/readyz/nothing'))).code, 404)
    await client.maintenance.raise({ memberId: 1n, alarm: ALARM_TYPE.corrupt })
    const corrupt = '[-]data_corruption failed: alarm activated: CORRUPT\n'
    const others = '[+]serializable_read ok\n[+]linearizable_read ok\n[+]non_learner ok\n'
    assert.deepEqual(await said('/readyz'), [503, `${corrupt}${others}`])
    assert.deepEqual(await said('/readyz/data_corruption'), [503, corrupt])
    assert.deepEqual(await said('/readyz?exclude=data_corruption'), [200, 'ok\n'])
    assert.deepEqual(await said('/livez'), [200, 'ok\n'])
    await client.maintenance.disarm()
    client.close()
  })

  test('health check results are counted as in etcd 3.5', async () => {
    const counted = async (): Promise<ReadonlyMap<string, number>> => {
      const { body } = await curl(url('/metrics', 1))
      const lines = body.split('\n').filter((line) => line.startsWith('etcd_server_health'))
      return new Map(lines.map((line) => [line.slice(0, line.lastIndexOf(' ')), Number(line.split(' ').at(-1))]))
    }
    const ask = async (...paths: readonly string[]): Promise<void> => {
      for (const path of paths) await curl(url(path, 1))
    }
    const corruption = (status: string): string =>
      `etcd_server_healthchecks_total{name="data_corruption",status="${status}",type="readyz"}`
    const result = 'etcd_server_healthcheck{name="data_corruption",type="readyz"}'
    const alive = 'etcd_server_healthcheck{name="serializable_read",type="livez"}'
    const client = answeredBy(1)
    const before = await counted()
    assert.equal(before.has(alive), false, 'nobody has asked this server yet')
    await ask('/livez', '/readyz', '/readyz/data_corruption', '/readyz?exclude=data_corruption', '/health')
    await client.maintenance.raise({ memberId: 1n, alarm: ALARM_TYPE.corrupt })
    await ask('/readyz', '/health')
    const after = await counted()
    const grew = (name: string): number => (after.get(name) ?? 0) - (before.get(name) ?? 0)
    assert.deepEqual([after.get(alive), after.get(result)], [1, 0])
    assert.deepEqual([grew(corruption('success')), grew(corruption('error'))], [2, 1])
    assert.deepEqual([grew('etcd_server_health_success'), grew('etcd_server_health_failures')], [1, 1])
    await client.maintenance.disarm()
    await ask('/readyz')
    assert.equal((await counted()).get(result), 1)
    client.close()
  })

  test('without a leader a server is live, but neither healthy nor ready', async () => {
    // This must be the last test, because two of three servers stop.
    await Promise.all(
      cluster.servers.slice(1).map((server) => new Promise<void>((resolve) => server.running.stop(resolve))),
    )
    await until(() => cluster.servers[0]?.running.status().leader === undefined)
    const { code, body } = await curl(url('/health'))
    assert.deepEqual([code, JSON.parse(body)], [503, { health: 'false', reason: 'RAFT NO LEADER' }])
    assert.equal((await curl(url('/health?serializable=true'))).code, 200)
    assert.deepEqual(await curl(url('/readyz')), { code: 503, type: 'text/plain; charset=utf-8', body: 'no leader\n' })
    const { body: checks } = await curl(url('/readyz?verbose'))
    assert.match(checks, /^\[\+\]serializable_read ok\n\[-\]linearizable_read failed: no leader$/m)
    assert.equal((await curl(url('/livez'))).code, 200)
    const list = async (linearizable: boolean): Promise<number> => {
      const request = MEMBER_LIST_REQUEST.encode({ linearizable })
      const world = openNodeWorld({ onFail: assert.ifError })
      const connection = createServerConnection(world, cluster.endpoints[0] as string, undefined, 30_000)
      const asked = { path: '/etcdserverpb.Cluster/MemberList', metadata: () => new Map<string, string>() }
      const ended = await new Promise<CallResult>((done) => {
        const deadlineMs = world.clock.monotonicMs() + 30_000
        connection.call({ ...asked, message: request, deadlineMs }, done)
      })
      connection.close()
      world.stop()
      return ended.status.code
    }
    assert.equal(await list(false), GRPC_STATUS.ok)
    assert.notEqual(await list(true), GRPC_STATUS.ok, 'nobody can say that the list is the newest')
    const { body: metrics } = await curl(url('/metrics'))
    const hasLeader = parseExposition(metrics).find((family) => family.name === 'etcd_server_has_leader')
    assert.equal(hasLeader?.samples[0]?.value, 0)
  })
})
