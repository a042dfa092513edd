import assert from 'node:assert/strict'
import { test } from 'node:test'
import { missing, startEtcd } from '../../../test/compatibility/etcd/etcd.testkit.ts'
import { startCluster } from '../../../test/support/cluster.testkit.ts'
import { summarise, type BenchSummary } from './bench.ts'
import { skein, startSkein } from '../cli.testkit.ts'

test('percentiles use the nearest-rank method', () => {
  const hundred = Float64Array.from({ length: 100 }, (_, i) => 100 - i)
  assert.deepEqual(summarise(hundred, 1_000), {
    requests: 100,
    perSecond: 100,
    p50Ms: 50,
    p90Ms: 90,
    p99Ms: 99,
    maxMs: 100,
  })
  assert.equal(summarise(Float64Array.of(7), 10).p50Ms, 7)
  assert.equal(summarise(new Float64Array(0), 0).maxMs, 0)
})

async function measured(endpoints: readonly string[]): Promise<readonly BenchSummary[]> {
  const asked = ['--requests', '300', '--concurrency', '20', '--keys', '50', '--json']
  const { code, stdout, stderr } = await skein(['bench', '--endpoints', endpoints.join(','), ...asked])
  assert.equal(code, 0, stderr)
  return stdout
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as BenchSummary)
}

async function checkOn(endpoints: readonly string[]): Promise<void> {
  const summaries = await measured(endpoints)
  assert.deepEqual(
    summaries.map(({ kind, requests, failed }) => [kind, requests, failed]),
    [
      ['put', 300, 0],
      ['get', 300, 0],
    ],
  )
  for (const { perSecond, p50Ms, p90Ms, p99Ms, maxMs } of summaries) {
    assert.ok(perSecond > 0 && p50Ms > 0 && p50Ms <= p90Ms && p90Ms <= p99Ms && p99Ms <= maxMs)
  }
  // The command must have deleted all its keys.
  const left = await skein(['get', 'skein-bench/', '--prefix', '--endpoints', endpoints.join(',')])
  assert.equal(left.stdout, '')
}

test('Ctrl-C prints partial results and deletes the benchmark’s keys', async () => {
  const cluster = await startCluster(1)
  const at = ['--endpoints', cluster.endpoints.join(',')]
  try {
    const running = startSkein(['bench', '--requests', '100000000', '--json', ...at])
    const count = async (): Promise<number> =>
      Number((await skein(['get', 'skein-bench/', '--prefix', '--count-only', ...at])).stdout)
    while ((await count()) === 0) assert.ok(running.child.exitCode === null, running.stderr())
    running.child.kill('SIGINT')
    assert.equal((await running.ended()).code, 0)
    assert.deepEqual(running.stdout().match(/"kind":"\w+"/g), ['"kind":"put"'])
    assert.equal(await count(), 0)
  } finally {
    await cluster.close()
  }
})

test('skein bench on Skein', async () => {
  const cluster = await startCluster(3)
  try {
    await checkOn(cluster.endpoints)
  } finally {
    await cluster.close()
  }
})

test('skein bench on etcd', { skip: missing('etcd') }, async () => {
  const etcd = await startEtcd(1)
  try {
    await checkOn(etcd.endpoints)
  } finally {
    await etcd.close()
  }
})
