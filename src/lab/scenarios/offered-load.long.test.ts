/** Servers with modelled CPU time measure their load, and attribute it to what causes it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { connectClient } from '../../client/index.ts'
import { createSimCluster } from '../cluster.ts'
import { httpGet, type HttpReply } from '../http-get.ts'
import { meansOf } from '../sim/cpu.ts'
import { simulationOf } from '../sim/simulation.ts'
import { LOAD_TIMEOUT_MS, loadServerOptions, offerLoad } from './offered-load.ts'

const LOADED_MS = 40_000

type Measured = { busyShare: number; load: number; relayed: number; shard: number; hasReplica: boolean }

/** Offers a light load to a shard on three of four servers. Returns each server's true and reported figures. */
async function measure(readShare: number, isRelayed: boolean): Promise<readonly Measured[]> {
  const simulation = simulationOf({ seed: 1, yieldMacrotask })
  const { servers, endpoints } = createSimCluster(simulation, 4, loadServerOptions())
  const { world } = simulation.process('client')
  return simulation.runAsync(async () => {
    const admin = connectClient(world, { endpoints, timeoutMs: LOAD_TIMEOUT_MS })
    await simulation.sleep(10_000)
    await admin.spaces.createSharded('users')
    const holders = (await admin.spaces.list()).at(-1)?.replicas.map(({ name }) => name) ?? []
    const outside = servers.filter(({ name }) => !holders.includes(name)).map(({ address }) => address)
    const client = isRelayed ? connectClient(world, { endpoints: outside, dialLeaders: false }) : admin
    await simulation.sleep(10_000)
    const before = servers.map(({ process }) => process.cpu.usage())
    const endMs = simulation.nowMs + LOADED_MS
    const isRunning = (): boolean => simulation.nowMs < endMs
    const load = offerLoad({ simulation, client, space: 'users', servers: () => 0.25, readShare, isRunning })
    await load.ended
    assert.deepEqual([load.failures, load.problems], [[], []])
    return Promise.all(
      servers.map(async ({ name, address, process }, i) => {
        const { busyShare } = meansOf(before[i] ?? process.cpu.usage(), process.cpu.usage(), LOADED_MS)
        const reply = await simulation.call<HttpReply | undefined>((done) => httpGet(world, address, '/metrics', done))
        const gauge = (start: string): number =>
          Number(new RegExp(`^${start}\\S* (\\S+)`, 'm').exec(reply?.body ?? '')?.[1] ?? 0)
        const shard = gauge('skein_space_load\\{space="users')
        return {
          busyShare,
          load: gauge('skein_load'),
          relayed: gauge('skein_relay_load'),
          shard,
          hasReplica: holders.includes(name),
        }
      }),
    )
  })
}

async function assertAttributed(readShare: number): Promise<void> {
  const measured = await measure(readShare, false)
  const text = JSON.stringify(measured)
  assert.ok(measured.reduce((sum, { shard }) => sum + shard, 0) > 0.2, text)
  for (const { load, shard, hasReplica } of measured) assert.ok(hasReplica ? shard > load - 0.03 : shard === 0, text)
  // The client shifts its reads among the replicas, so a server's moving average need not equal its mean of the whole
  // run. Their sum must.
  const errors = measured.map(({ load, busyShare }) => load - busyShare)
  const compared = readShare === 0 ? errors : [errors.reduce((sum, error) => sum + error)]
  for (const error of compared) assert.ok(Math.abs(error) < 0.05, text)
}

test('the load of writes is attributed to the shard that serves them', async () => assertAttributed(0))

test('the load of reads is attributed to the shard that serves them', async () => assertAttributed(1))

test('forwarded calls count as the load of the server that forwards them', async () => {
  const measured = await measure(0, true)
  const relay = measured.find(({ hasReplica }) => !hasReplica)
  assert.ok(relay !== undefined && relay.relayed > 0.05 && relay.relayed > relay.load - 0.03, JSON.stringify(measured))
})
