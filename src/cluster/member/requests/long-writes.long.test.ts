/** A large range delete is applied over many turns, yet is atomic for reads, snapshots and backups. */
import assert from 'node:assert/strict'
import { crc32, spaceId, utf8 } from '../../../platform/base/index.ts'
import { connectClient, type Client } from '../../../client/index.ts'
import type { SimServer } from '../../../lab/index.ts'
import { openStore } from '../../../storage/mvcc/index.ts'
import { createBackupDecoder } from '../../../protocol/wire/index.ts'
import { PUT_DEFAULTS } from '../../../protocol/etcd/index.ts'
import { createOrderedEngine } from '../../../../test/support/ordered-engine.ts'
import { SMALL, type ClusterTest, clusterTest } from '../scenario.testkit.ts'

const KEYS = 1_500
const PREFIX = { key: utf8('many/'), rangeEnd: utf8('many0') }
/** Applying stalls for a checkpoint after every time slice. */
const WAITING = { tuning: { ...SMALL.tuning, maxOverlayBytes: 40_000, checkpointBytes: 20_000 } }

async function filled(it: ClusterTest, server: SimServer): Promise<Client> {
  const client = connectClient(it.simulation.process('client').world, {
    endpoints: [server.address],
    timeoutMs: 30_000,
  })
  await client.grantLease(3_600, { id: 7n })
  for (let from = 0; from < KEYS; from += 100) {
    const success = Array.from({ length: 100 }, (_, i) => ({
      type: 'put' as const,
      put: { ...PUT_DEFAULTS, key: utf8(`many/${from + i}`), value: utf8('x'), lease: from % 200 === 0 ? 7n : 0n },
    }))
    await client.txn({ compare: [], success, failure: [] })
  }
  return client
}

/** Starts the range delete, and returns once this server has applied part of it. */
async function begunToDelete(it: ClusterTest, client: Client, server: SimServer): Promise<{ done: Promise<string> }> {
  const status = (): [applied: number, commit: number] => {
    const { appliedIndex, commitIndex } = server.running?.status() ?? { appliedIndex: 0, commitIndex: 0 }
    return [appliedIndex, commitIndex]
  }
  const done = client.deleteRange(PREFIX).then(
    ({ deleted }) => `${deleted}`,
    (error: unknown) => String(error),
  )
  const commits = status()[1]
  // The whole delete can fit between two polls of `it.until`.
  while (status()[1] === commits) await it.simulation.sleep(0.1)
  await it.simulation.sleep(1)
  const [applied, commit] = status()
  assert.ok(applied < commit, 'it takes several turns')
  return { done }
}

type Parts = AsyncIterable<{ readonly bytes: Uint8Array }>

/** Restores a backup into a fresh engine. */
async function restored(parts: Parts): Promise<{ engine: ReturnType<typeof createOrderedEngine>; records: number }> {
  const engine = createOrderedEngine()
  let records = 0
  const decoder = createBackupDecoder(
    { checksum: crc32 },
    {
      onHeader: () => undefined,
      onPairs(pairs) {
        for (const { key, value } of pairs) engine.writer.put(key.slice(), value.slice())
        records += pairs.length
      },
    },
  )
  for await (const { bytes } of parts) assert.equal(decoder.push(bytes), undefined)
  assert.ok(decoder.finish().ok)
  return { engine, records }
}

async function keysIn(parts: Parts): Promise<number> {
  const store = openStore((await restored(parts)).engine, spaceId(1))
  assert.ok(store.isWhole())
  let keys = 0
  store.leases.visitKeys(7n, undefined, KEYS, () => void keys++)
  return keys
}

clusterTest(
  'a backup during a large delete has the state before or after it',
  {
    servers: 1,
    server: WAITING,
  },
  async (it) => {
    const server = await it.leader()
    const client = await filled(it, server)
    assert.equal(await keysIn(client.maintenance.snapshot()), 800)
    const { done } = await begunToDelete(it, client, server)
    const keys = await keysIn(client.maintenance.snapshot())
    assert.ok([0, 800].includes(keys), `${keys} keys of a lease that had 800`)
    assert.equal(await done, `${KEYS}`)
    client.close()
  },
)

clusterTest(
  'a large delete interrupted by a power loss is rolled back and reapplied',
  {
    server: WAITING,
  },
  async (it) => {
    const leader = await it.leader()
    const client = await filled(it, leader)
    const [follower] = (await it.followers()) as [SimServer]
    const revision = leader.running?.status().revision
    await it.until('it has all keys', () => follower.running?.status().revision === revision)
    await it.simulation.sleep(100)
    const done = client.deleteRange(PREFIX)
    // Backpressure ends when a checkpoint has made a part of the delete durable. A full disk then refuses the rest.
    const { disk } = follower.process
    it.onLog(({ process, event, fields }) => {
      const isCheckpointed = process === follower.name && event === 'engine-pressure' && fields?.['under'] === false
      if (isCheckpointed && it.count('checkpoint-failed') === 0) disk.capacityBytes = 0
    })
    await it.until('a checkpoint is refused', () => it.count('checkpoint-failed') > 0)
    follower.crash()
    disk.capacityBytes = Number.POSITIVE_INFINITY
    assert.equal((await done).deleted, KEYS)
    follower.start()
    await it.until('it has caught up', () => follower.running?.status().revision === leader.running?.status().revision)
    assert.equal(it.count('takes-back-unfinished-write'), 1)
    client.close()
  },
)

clusterTest(
  'a physical compaction completes under continuous writes',
  {
    servers: 1,
    server: WAITING,
  },
  async (it) => {
    const server = await it.leader()
    const client = connectClient(it.simulation.process('client').world, {
      endpoints: [server.address],
      timeoutMs: 30_000,
    })
    const records = async (): Promise<number> => (await restored(client.maintenance.snapshot())).records
    const writers = { areOver: false }
    const writing = Array.from({ length: 20 }, async (_, writer) => {
      while (!writers.areOver) await client.put(`busy${writer}`, 'x')
    })
    for (const physical of [false, true]) {
      await it.fill(server, 1_500)
      // Each version has two records.
      assert.ok((await records()) > 3_000)
      await client.compact(server.running?.status().revision ?? 0, { physical })
      const left = await records()
      // 500 keys remain, plus a few versions from the concurrent writers.
      assert.ok(physical ? left < 2_000 : left > 2_000, `${left} records are left, physical: ${physical}`)
    }
    writers.areOver = true
    await Promise.all(writing)
    client.close()
  },
)
