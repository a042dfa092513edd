/** Bursts of large writes over slow links between servers. */
import assert from 'node:assert/strict'
import { connectClient } from '../../../client/index.ts'
import { LAN } from '../../../lab/index.ts'
import { codeOf } from '../../../platform/base/error-code.testkit.ts'
import { clusterTest, type ClusterTest } from '../scenario.testkit.ts'

const DEFAULTS = { server: { tuning: {} } }
const VALUE = new Uint8Array(100_000)

/** Sends `count` puts through each server at once, over 10 Mbit/s. No leader and no lock may be lost. */
async function burst(it: ClusterTest, count: number) {
  const { simulation, cluster } = it
  for (const from of cluster.servers)
    for (const to of cluster.servers)
      if (from !== to) simulation.link(from.name, to.name).profile = { ...LAN, bytesPerMs: 1_250 }
  await it.leader()
  const connect = (role: string) =>
    cluster.endpoints.map((endpoint, i) =>
      connectClient(simulation.process(`${role}-${i}`).world, { endpoints: [endpoint] }),
    )
  const [holders, writers] = [connect('holder'), connect('writer')]
  const locks = await Promise.all(holders.map(async (client, i) => client.lock(`lock-${i}`, { ttlSeconds: 5 })))
  const { elections } = cluster
  const codes = await Promise.all(
    writers.flatMap((client, i) =>
      Array.from({ length: count }, async (_, n) => codeOf(client.put(`${i}/${n}`, VALUE))),
    ),
  )
  assert.equal(cluster.elections, elections)
  assert.deepEqual(
    locks.map(({ signal }) => signal.aborted),
    [false, false, false],
  )
  await Promise.all(locks.map(async (lock) => lock.release()))
  for (const client of [...holders, ...writers]) client.close()
  return codes
}

clusterTest('a burst that takes the links five seconds completes without an election', DEFAULTS, async (it) => {
  assert.deepEqual(new Set(await burst(it, 20)), new Set(['ok']))
})

clusterTest('a burst beyond what the links carry is refused in part, and costs no lease', DEFAULTS, async (it) => {
  const codes = await burst(it, 100)
  const written = codes.filter((code) => code === 'ok').length
  assert.ok(written >= 70 && written < codes.length, `${written} puts succeeded`)
})
