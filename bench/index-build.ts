/**
 * `npm run bench -- index-build [RECORDS]`: builds an index on three servers while a client writes, and kills them all
 * halfway. It fails if the build causes an election, starts over, or misses a record.
 */
import assert from 'node:assert/strict'
import { Skein, type Client } from '../src/index.ts'
import { cpuMs, startSkein, type Cluster } from './cluster.ts'
import { pause } from './operations/row.ts'
import { tableOf } from './performance/page.ts'
import { CHECKPOINT_WAIT_MS, shown } from './performance/section.ts'

const LOAD_BATCH = 2_000
const POLL_MS = 50

export async function benchIndexBuild(records: number): Promise<void> {
  const cluster = await startSkein(3)
  try {
    await using client = Skein.connect({ endpoints: cluster.endpoints, timeoutMs: 120_000 })
    await measure(cluster, client, records)
  } finally {
    await cluster.stop()
  }
}

async function measure(cluster: Cluster, client: Client, records: number): Promise<void> {
  const orders = client.with<{ status: string; n: number }>({ prefix: 'orders/' })
  const keyOf = (n: number): string => `${n}`.padStart(9, '0')
  for (let at = 0; at < records; at += LOAD_BATCH) {
    const numbers = Array.from({ length: Math.min(LOAD_BATCH, records - at) }, (_, i) => at + i)
    await client.writeMany(numbers.map((n) => orders.op.put(keyOf(n), { status: 'open', n })))
  }
  await pause(CHECKPOINT_WAIT_MS)

  const table = [['', 'records', 'seconds', 'CPU seconds of 3 servers', 'slowest put in ms', 'elections']]
  const paid = new Set<number>()
  const termOf = async (): Promise<number> => (await client.range({ key: 'term' })).header?.raftTerm ?? 0
  const scannedKeys = async (): Promise<number> => {
    const [index] = await client.indexes()
    assert.notEqual(index?.state, 'failed', index?.failure)
    return index?.state === 'ready' ? records : (index?.scannedKeys ?? 0)
  }
  const buildUntil = async (name: string, from: number, until: number): Promise<number> => {
    const [term, startMs, cpuBeforeMs] = [await termOf(), performance.now(), cpuMs(cluster)]
    let [scanned, slowestMs] = [await scannedKeys(), 0]
    assert.ok(scanned >= from, `the build went back from ${from} records to ${scanned}`)
    while (scanned < until) {
      const [n, sentMs] = [Math.floor(Math.random() * records), performance.now()]
      await orders.put(keyOf(n), { status: 'paid', n })
      paid.add(n)
      slowestMs = Math.max(slowestMs, performance.now() - sentMs)
      await pause(POLL_MS)
      scanned = await scannedKeys()
    }
    const seconds = [performance.now() - startMs, cpuMs(cluster) - cpuBeforeMs].map((ms) => ms / 1_000)
    const elections = (await termOf()) - term
    table.push([name, ...[scanned - from, ...seconds, slowestMs, elections].map(shown)])
    if (elections > 0) process.exitCode = 1
    return scanned
  }

  const byStatus = orders.index(['status', 'n'])
  const restart = async (): Promise<void> => {
    const scanned = await buildUntil('until the kill', 0, records / 2)
    await Promise.all(cluster.endpoints.map(async (_, i) => cluster.kill(i)))
    await Promise.all(cluster.endpoints.map(async (_, i) => cluster.start(i)))
    await buildUntil('after the restart', scanned, records)
  }
  await Promise.all([byStatus.build(), restart()])
  console.log(tableOf(table))
  const counts = await Promise.all(['open', 'paid'].map(async (status) => byStatus.where({ status }).count()))
  assert.deepEqual(counts, [records - paid.size, paid.size])
}
