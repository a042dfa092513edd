/** Shard splits in a simulated cluster, under load and server failures. */
import assert from 'node:assert/strict'
import { text, utf8 } from '../../../platform/base/index.ts'
import { createServerConnection } from '../../../client/rpc/index.ts'
import type { SpaceInfo } from '../../../client/index.ts'
import { PUT_REQUEST, PUT_DEFAULTS } from '../../../protocol/etcd/index.ts'
import { sessionIdAfter } from '../../../protocol/wire/index.ts'
import { clientOf } from '../available-replicas.testkit.ts'
import { SMALL, clusterTest, type ClusterTest } from '../../member/scenario.testkit.ts'

const FOUR = { servers: 4 } as const
const KEPT_MS = 3_000
const BRIEF = { server: { tuning: { ...SMALL.tuning, givenKeptMs: KEPT_MS } } } as const

/** Waits until no split is in progress. */
async function untilSplit(it: ClusterTest, count: number): Promise<readonly SpaceInfo[]> {
  const client = clientOf(it)
  const endMs = it.simulation.nowMs + 60_000
  for (;;) {
    const parts = (await client.spaces.list({ timeoutMs: 20_000 })).filter(({ shard }) => shard !== undefined)
    if (parts.length === count && parts.every(({ shard }) => shard?.parent === undefined)) return parts
    assert.ok(it.simulation.nowMs < endMs, 'the cut does not end')
    await it.simulation.sleep(50)
  }
}

clusterTest('after a split both shards have their keys', FOUR, async (it) => {
  await it.leader()
  const client = clientOf(it)
  await client.spaces.createSharded('users')
  const users = client.space('users', { kind: 'sharded' })
  const names = Array.from({ length: 60 }, (_, n) => `${'agmtz'[n % 5]}/${n}`)
  for (const name of names) await users.put(name, `of ${name}`)
  const child = await client.spaces.split('users', 'm/')
  assert.equal(child.shard?.parent?.startsWith('users.'), true)
  const parts = await untilSplit(it, 2)
  assert.deepEqual(
    parts.map(({ shard }) => [shard?.from && text(shard.from), shard?.to && text(shard.to)]),
    [
      [undefined, 'm/'],
      ['m/', undefined],
    ],
  )
  const found = await users.scan().all()
  assert.deepEqual(
    found.map(({ key, value }) => [key, value]),
    names.toSorted().map((name) => [name, `of ${name}`]),
  )
  assert.equal((await users.put('m/1', 'new')).revision > 0, true)
  await assert.rejects(client.spaces.split('users', ''), { code: 'invalid-request' })
  await assert.rejects(client.spaces.split('users', 'z'.repeat(1_901)), { code: 'invalid-request' })
  const [parent] = parts
  await assert.rejects(client.space(parent?.name ?? '').get('m/1'), { code: 'part-moved' })
})

// With three servers no rebalancing move can delay the next split.
clusterTest('a new leader resumes a split after a crash at any step', { servers: 3 }, async (it) => {
  await it.leader()
  const client = clientOf(it)
  await client.spaces.createSharded('users')
  const users = client.space('users', { kind: 'sharded' })
  const model = new Map<string, string>()
  const put = async (key: string, value: string): Promise<void> => {
    await users.put(key, value, { timeoutMs: 20_000 })
    model.set(key, value)
  }
  for (const folder of 'abcdefgh') for (let n = 0; n < 5; n++) await put(`${folder}/${n}`, 'old')
  let killed: string | undefined
  let wanted: unknown
  it.onLog(({ process, event, fields }) => {
    if (event !== 'part-cut' || fields?.['step'] !== wanted) return
    wanted = undefined
    killed = process
    // Crash after the step is proposed but before it is applied.
    void it.simulation.sleep(0).then(() => it.cluster.servers.find(({ name }) => name === process)?.crash())
  })
  const steps = ['begin', 'take', 'give', 'open', 'given', 'done']
  for (const [at, step] of steps.entries()) {
    const folder = 'hgfedc'[at] ?? 'b'
    killed = undefined
    wanted = step
    await client.spaces.split('users', `${folder}/`, { timeoutMs: 20_000 })
    for (const other of 'abh') await put(`${other}/${at}`, step)
    await put(`${folder}/1`, step)
    const parts = await untilSplit(it, at + 2)
    assert.equal(parts.length, at + 2)
    assert.ok(killed !== undefined, `nobody was killed at the step ${step}`)
    it.cluster.servers.find(({ name }) => name === killed)?.start()
    const found = await users.scan({ timeoutMs: 20_000 }).all()
    assert.deepEqual(
      found.map(({ key, value }) => [key, value]),
      [...model].sort(([a], [b]) => (a < b ? -1 : 1)),
      `after a kill at the step ${step}`,
    )
  }
})

clusterTest('a write retried after a split gets its original response', FOUR, async (it) => {
  await it.leader()
  const client = clientOf(it)
  const [part] = await client.spaces.createSharded('users')
  const [server] = it.cluster.servers
  const { world } = it.simulation.process('raw')
  const connection = createServerConnection(world, server?.address ?? '', undefined, 2_000)
  const session = sessionIdAfter(1, part?.clusterId ?? 0n, utf8('random'))
  /** Resolves with 'ok' or the error code. */
  const put = async (sequence: number): Promise<string> => {
    const path = '/etcdserverpb.KV/Put'
    const message = PUT_REQUEST.encode({ ...PUT_DEFAULTS, key: utf8('z/1'), value: utf8(`${sequence}`) })
    const metadata = new Map([
      ['skein-space', part?.name ?? ''],
      ['skein-session', session],
      ['skein-seq', `${sequence}`],
    ])
    const deadlineMs = it.simulation.nowMs + 20_000
    return new Promise((done) => {
      connection.call({ path, metadata: () => metadata, message, deadlineMs }, ({ status }) =>
        done(status.code === 0 ? 'ok' : (status.metadata?.get('skein-code') ?? status.message)),
      )
    })
  }
  assert.equal(await put(1), 'ok')
  await client.spaces.split('users', 'm/')
  await untilSplit(it, 2)
  assert.deepEqual([await put(1), await put(2), await put(1)], ['ok', 'part-moved', 'ok'])
  assert.equal((await client.space('users', { kind: 'sharded' }).get('z/1'))?.version, 1)
  connection.close()
})

clusterTest('the parent shard eventually deletes moved keys, and tells late watches so', BRIEF, async (it) => {
  await it.leader()
  const client = clientOf(it)
  await client.spaces.createSharded('users')
  const users = client.space('users', { kind: 'sharded' })
  const first = users.watch()
  await first.started
  const token = first.token ?? ''
  first.close()
  for (const key of ['a/1', 'z/1', 'z/2']) await users.put(key, '1')
  await client.spaces.split('users', 'm/')
  await it.until('the cut is done', () => it.count('part-cut', { step: 'done' }) > 0)
  const early: string[] = []
  for await (const { events } of users.watch({ after: token })) {
    for (const { entry } of events) early.push(entry.key)
    if (early.length === 3) break
  }
  assert.deepEqual(early.toSorted(), ['a/1', 'z/1', 'z/2'])
  await it.simulation.sleep(KEPT_MS + 2_000)
  assert.deepEqual(
    (await users.scan().all()).map(({ key }) => key),
    ['a/1', 'z/1', 'z/2'],
  )
  await users.put('a/2', '1')
  const late = users.watch({ after: token })
  await assert.rejects(
    async () => {
      for await (const batch of late) assert.fail(JSON.stringify(batch))
    },
    { code: 'compacted' },
  )
  assert.equal(it.count('replica-differs'), 0)
})

clusterTest('after a split each shard’s size reflects its own keys', BRIEF, async (it) => {
  await it.leader()
  const client = clientOf(it)
  await client.spaces.createSharded('users')
  const users = client.space('users', { kind: 'sharded' })
  const value = 'x'.repeat(1_000)
  for (let n = 0; n < 60; n++) await users.put(n % 6 === 0 ? `a/${n}` : `z/${n}`, value)
  await it.simulation.sleep(12_000)
  await client.spaces.split('users', 'm/')
  await untilSplit(it, 2)
  await it.simulation.sleep(KEPT_MS + 20_000)
  const [parent, child] = (await client.spaces.list()).filter(({ shard }) => shard !== undefined)
  assert.ok(
    (parent?.sizeBytes ?? 0) > 10_000 && (parent?.sizeBytes ?? 0) < 20_000,
    `the old part: ${parent?.sizeBytes}`,
  )
  assert.ok((child?.sizeBytes ?? 0) > 50_000 && (child?.sizeBytes ?? 0) < 65_000, `the new part: ${child?.sizeBytes}`)
})
