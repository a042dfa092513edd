/** Tests the client's guarantees in the simulator, under crashes and broken connections. */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { EMPTY, SkeinError, text, utf8 } from '../platform/base/index.ts'
import { createSimCluster, createSimulation, type SimCluster, type Simulation } from '../lab/index.ts'
import { yieldMacrotask } from '../platform/world/node/index.ts'
import { connectClient, type Client } from './index.ts'
import { RANGE_DEFAULTS, type RequestOp } from '../protocol/etcd/index.ts'

const WRITERS = 6
const RUN_MS = 6_000
const PAUSE_MS = 40

type Tally = { acknowledged: number; readonly failures: string[] }

/**
 * Puts to one key until the deadline, recording failures. The pauses cut simulation cost by 90%, and faults still hit
 * some writes.
 */
async function write(simulation: Simulation, client: Client, key: Uint8Array, tally: Tally): Promise<void> {
  for (let i = 0; simulation.nowMs <= RUN_MS; i++) {
    await simulation.sleep(PAUSE_MS)
    try {
      await client.put(key, utf8(String(i)))
      tally.acknowledged++
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
      tally.failures.push(`${error.code}: ${error.message}`)
    }
  }
}

type TestBody = (simulation: Simulation, cluster: SimCluster) => void

async function run(seed: number, body: TestBody): Promise<readonly { versions: number; tally: Tally }[]> {
  const simulation = createSimulation({ seed, yieldMacrotask })
  const cluster = createSimCluster(simulation, 3)
  const { world } = simulation.process('client')
  body(simulation, cluster)
  return simulation.runAsync(
    async () => {
      // The servers do not listen yet, and a call fails at once.
      await simulation.sleep(1_000)
      const client = connectClient(world, { endpoints: cluster.endpoints, timeoutMs: 20_000 })
      const keys = Array.from({ length: WRITERS }, (_, i) => utf8(`w${i}`))
      const tallies = keys.map((): Tally => ({ acknowledged: 0, failures: [] }))
      await Promise.all(keys.map((key, i) => write(simulation, client, key, tallies[i] as Tally)))
      const results = await Promise.all(
        keys.map(async (key, i) => ({ versions: (await client.get(key))?.version ?? 0, tally: tallies[i] as Tally })),
      )
      client.close()
      return results
    },
    { untilMs: 120_000 },
  )
}

const leaderDies: TestBody = (simulation, cluster) => {
  for (const atMs of [2_000, 3_500, 5_000]) {
    simulation.at(atMs, () => {
      const leader = cluster.leader() ?? cluster.servers[0]
      leader?.crash()
      simulation.at(simulation.nowMs + 700, () => leader?.start())
    })
  }
}

const connectionsBreak: TestBody = (simulation, cluster) => {
  for (let atMs = 1_500; atMs < RUN_MS; atMs += 150) {
    simulation.at(atMs, () => {
      for (const server of cluster.servers) simulation.resetConnections('client', server.name)
    })
  }
}

const answersAreLost: TestBody = (simulation, cluster) => {
  for (const [i, server] of cluster.servers.entries()) {
    simulation.at(1_500 + i * 1_500, () => simulation.partition(server.name, 'client', { oneWay: true }))
    simulation.at(2_700 + i * 1_500, () => {
      simulation.resetConnections('client', server.name)
      simulation.heal(server.name, 'client')
    })
  }
}

describe('client in the simulated world', () => {
  for (const [name, body] of Object.entries({ leaderDies, connectionsBreak, answersAreLost })) {
    for (const seed of [1, 2]) {
      test(`${name}: every write is acknowledged and takes effect once (seed ${seed})`, async () => {
        const results = await run(seed, body)
        for (const { versions, tally } of results) {
          assert.deepEqual(tally.failures, [])
          assert.ok(tally.acknowledged > 20, `only ${tally.acknowledged} writes`)
          assert.equal(versions, tally.acknowledged)
        }
      })
    }
  }

  test('one seed, one trace', async () => {
    const hashes = await Promise.all(
      [1, 2].map(async () => {
        const simulation = createSimulation({ seed: 4, yieldMacrotask })
        const cluster = createSimCluster(simulation, 3)
        leaderDies(simulation, cluster)
        await simulation.runAsync(async () => {
          await simulation.sleep(1_000)
          const client = connectClient(simulation.process('client').world, { endpoints: cluster.endpoints })
          await client.put(utf8('k'), utf8('v'))
          await simulation.sleep(3_000)
          await client.put(utf8('k'), utf8('w'))
          client.close()
        })
        return simulation.traceHash()
      }),
    )
    assert.equal(hashes[0], hashes[1])
  })
})

test('a read-only transaction is linearizable on any server, and appends no log entry', async () => {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const { endpoints } = createSimCluster(simulation, 3)
  await simulation.runAsync(async () => {
    await simulation.sleep(3_000)
    const { world } = simulation.process('client')
    const clients = endpoints.map((endpoint) => connectClient(world, { endpoints: [endpoint] }))
    const [client] = clients as [Client]
    const rangeOf = (key: string): RequestOp => ({ type: 'range', range: { ...RANGE_DEFAULTS, key: utf8(key) } })
    const success = [rangeOf('a'), rangeOf('b')]
    const indexOf = async (): Promise<number> => (await client.status(endpoints[0] ?? '')).raftIndex
    let entries = 0
    for (let i = 0; i < 30; i++) {
      await client.put('a', String(i))
      const { revision } = (await client.put('b', String(i))).header ?? { revision: 0 }
      const before = await indexOf()
      for (const one of clients) {
        const { header, responses } = await one.txn({ compare: [], success, failure: [] })
        const values = responses.map(
          (response) => response.type === 'range' && text(response.range.kvs[0]?.value ?? EMPTY),
        )
        assert.deepEqual([header?.revision, ...values], [revision, String(i), String(i)])
      }
      entries += (await indexOf()) - before
    }
    assert.equal(entries, 0)
    for (const one of clients) one.close()
  })
})

test('a malformed endpoint is rejected at once, with the correct form', () => {
  const { world } = createSimulation({ seed: 1, yieldMacrotask }).process('client')
  const cases: readonly [endpoint: string, message: RegExp][] = [
    ['localhost', /"localhost" is not an endpoint; write HOST:PORT/],
    ['http://db:2379', /write db:2379 instead of http:\/\/db:2379$/],
    ['etcd://db:2379', /write db:2379 instead of etcd:\/\/db:2379$/],
    ['::1:2379', /write \[::1\]:2379 instead of ::1:2379/],
    ['a:2379,b:2379', /contains several addresses/],
    ['db:99999', /the port 99999, but the maximum is 65535/],
    ['', /an address is empty: check for an extra comma/],
    [undefined as unknown as string, /a HOST:PORT string, not undefined/],
    ['https://db:2379/', /write db:2379 instead .* give `tls`/],
  ]
  for (const [endpoint, message] of cases)
    assert.throws(() => connectClient(world, { endpoints: ['db:2379', endpoint] }), message)
  const noList = 'db:2379' as unknown as readonly string[]
  assert.throws(() => connectClient(world, { endpoints: noList }), /a list of endpoints, for instance endpoints: \['/)
})

test('endpoints are trimmed of whitespace', async () => {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const { endpoints } = createSimCluster(simulation, 3)
  const { world } = simulation.process('client')
  await simulation.runAsync(async () => {
    await simulation.sleep(3_000)
    const [, , last = ''] = endpoints
    const client = connectClient(world, { endpoints: `nobody:1, ${last}`.split(',') })
    await client.put('k', '1')
    assert.equal((await client.status(` ${last} `)).header?.revision, 2)
    await assert.rejects(client.status('db'), { code: 'invalid-request' })
    client.close()
  })
})

test('metadata names are case-insensitive, and invalid metadata is rejected at once', async () => {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const { endpoints } = createSimCluster(simulation, 1)
  const { world } = simulation.process('client')
  await simulation.runAsync(async () => {
    await simulation.sleep(3_000)
    const client = connectClient(world, { endpoints, metadata: { 'Skein-Space': 'nowhere' } })
    await assert.rejects(client.get('k'), { code: 'space-unknown' })
    client.close()
  })
  for (const metadata of [{ 'a name': 'x' }, { '': 'x' }, { line: 'a\nb' }, { number: 7 as unknown as string }])
    assert.throws(() => connectClient(world, { endpoints, metadata }), { code: 'invalid-request' })
})
