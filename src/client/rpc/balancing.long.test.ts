/** Tests load balancing in a simulated cluster with a slow, paused or partitioned server. */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { SkeinError } from '../../platform/base/index.ts'
import { createSimCluster, createSimulation } from '../../lab/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { createBalancer, type Balancer } from './balancer.ts'
import { followerOf, maxLatencyMs, withCluster } from './balancing.testkit.ts'
import { createBudget } from './retry-budget.ts'
import { createHedging } from './hedging.ts'
import { connectClient } from '../index.ts'

describe('balancing', () => {
  for (const seed of [1, 2, 3]) {
    test(`a paused server costs nobody their timeout, and after a moment nothing at all (seed ${seed})`, async () => {
      await withCluster(seed, { timeoutMs: 2_000 }, async (client, cluster, simulation) => {
        const paused = followerOf(cluster)
        // Like SIGSTOP: the server receives but never responds.
        simulation.partition(paused, 'client', { oneWay: true })
        const both = async (i: number): Promise<unknown> => Promise.all([client.get('warm1'), client.put(`p${i}`, 'x')])
        // Only the first caller pays for detecting the pause; a probe detects the recovery.
        let slow = 0
        for (let i = 0; i < 440; i++) {
          const tookMs = await maxLatencyMs(simulation, 1, async () => both(i))
          assert.ok(tookMs < 1_600, `${tookMs} ms`)
          if (tookMs >= 100) slow++
          if (i === 240) await simulation.sleep(20_000)
        }
        assert.ok(slow <= 1, `${slow} calls were slow`)
      })
    })
  }

  test('fails over from a server that is paused before connecting', async () => {
    const simulation = createSimulation({ seed: 5, yieldMacrotask })
    const cluster = createSimCluster(simulation, 3)
    await simulation.runAsync(async () => {
      await simulation.sleep(3_000)
      const { world } = simulation.process('client')
      simulation.partition(followerOf(cluster), 'client', { oneWay: true })
      const client = connectClient(world, {
        endpoints: cluster.endpoints,
        timeoutMs: 1_500,
      })
      await Promise.all(Array.from({ length: 20 }, async (_, i) => client.put(`k${i}`, '1')))
      assert.equal((await client.range({ prefix: 'k', countOnly: true })).count, 20)
      client.close()
    })
  })

  test('a recovered server is used again', async () => {
    await withCluster(4, {}, async (client, cluster, simulation) => {
      const paused = followerOf(cluster)
      simulation.partition(paused, 'client', { mode: 'reset' })
      await maxLatencyMs(simulation, 40, async () => client.get('warm1'))
      simulation.heal(paused, 'client')
      await simulation.sleep(20_000)
      // The other servers are down, so the recovered one must respond.
      await maxLatencyMs(simulation, 5, async () => client.get('warm1'))
      await simulation.sleep(3_000)
      for (const { name } of cluster.servers)
        if (name !== paused) simulation.partition(name, 'client', { mode: 'reset' })
      assert.equal((await client.range({ key: 'warm1', serializable: true })).kvs[0]?.version, 1)
    })
  })

  test('a write without a session waits for a paused server, and is never sent twice', async () => {
    await withCluster(6, { timeoutMs: 1_500, resendWrites: false }, async (client, cluster, simulation) => {
      const paused = followerOf(cluster)
      simulation.partition(paused, 'client', { oneWay: true })
      const codes = await Promise.all(
        Array.from({ length: 30 }, async (_, i) =>
          client.put(`once${i}`, 'x').then(
            () => 'ok',
            (error: unknown) => (error instanceof SkeinError ? error.code : 'other'),
          ),
        ),
      )
      assert.deepEqual([...new Set(codes)].sort(), ['ok', 'outcome-unknown'])
      await simulation.sleep(5_000)
      for (const kv of await client.scan({ prefix: 'once' }).all()) assert.equal(kv.version, 1)
    })
  })
})

/** A balancer with a clock that the test sets. */
function balancerOf(count: number): {
  balancer: Balancer
  probes: number[]
  move: (ms: number) => void
  wellNow: Set<number>
} {
  const simulation = createSimulation({ seed: 1 })
  const { world } = simulation.process('client')
  const probes: number[] = []
  const wellNow = new Set<number>()
  const balancer = createBalancer(world, count, (serverIndex, done) => {
    probes.push(serverIndex)
    world.clock.setTimer(1, () => done(wellNow.has(serverIndex)))
  })
  return { balancer, probes, wellNow, move: (ms) => simulation.run({ untilMs: simulation.nowMs + ms }) }
}

const NONE: ReadonlySet<number> = new Set()
const answer = ({ balancer }: { balancer: Balancer }, serverIndex: number, latencyMs: number): void => {
  balancer.began(serverIndex)
  balancer.ended(serverIndex, 'answered', latencyMs)
}
const picks = ({ balancer }: { balancer: Balancer }, count: number): number[] => {
  const of = balancer.healthy.map(() => 0)
  for (let i = 0; i < count; i++) {
    const serverIndex = balancer.pick(NONE) ?? -1
    of[serverIndex] = (of[serverIndex] ?? 0) + 1
  }
  return of
}

describe('balancer', () => {
  test('picks the faster of two, and avoids the slowest of three until its latency decays', () => {
    const made = balancerOf(3)
    for (const [serverIndex, latencyMs] of [1, 50, 5].entries()) answer(made, serverIndex, latencyMs)
    const [quick, slow, middle] = picks(made, 300) as [number, number, number]
    assert.ok(slow === 0 && quick > middle && middle > 0, `${quick} ${slow} ${middle}`)
    made.move(60_000)
    answer(made, 0, 1)
    answer(made, 2, 5)
    assert.ok((picks(made, 300)[1] ?? 0) > 0)
  })

  test('in-flight calls raise a server’s cost', () => {
    const made = balancerOf(2)
    for (const serverIndex of [0, 1]) answer(made, serverIndex, 10)
    for (let i = 0; i < 5; i++) made.balancer.began(0)
    assert.deepEqual(picks(made, 10), [0, 10])
  })

  test('a failing server is ejected and probed with backoff, and used only if all are ejected', () => {
    const made = balancerOf(2)
    made.balancer.failed(0)
    assert.deepEqual([picks(made, 10), made.probes], [[0, 10], []])
    made.move(600)
    // There is one probe at a time, and it fails.
    assert.deepEqual([picks(made, 10), made.probes], [[0, 10], [0]])
    made.move(600)
    picks(made, 1)
    made.move(600)
    picks(made, 1)
    assert.deepEqual(made.probes, [0, 0])
    made.balancer.failed(1)
    assert.deepEqual(made.balancer.healthy, [false, false])
    assert.notEqual(made.balancer.pick(NONE), undefined)
    assert.equal(made.balancer.pick(new Set([0, 1])), undefined)
    made.wellNow.add(0)
    made.move(16_000)
    picks(made, 1)
    made.move(5)
    assert.deepEqual([made.balancer.healthy[0], picks(made, 10)], [true, [10, 0]])
  })

  test('concurrent failures count as one', () => {
    const made = balancerOf(2)
    for (let i = 0; i < 50; i++) made.balancer.failed(0)
    made.wellNow.add(0)
    made.move(501)
    picks(made, 1)
    made.move(5)
    assert.equal(made.balancer.healthy[0], true)
  })
})

test('budget: refills by time and success, and a cancelled waiter delays no one', () => {
  const simulation = createSimulation({ seed: 1 })
  const { world } = simulation.process('client')
  const budget = createBudget(world, { capacity: 2, perSecond: 10, perSuccess: 0.5 })
  const served: string[] = []
  const queue = (name: string): (() => void) =>
    budget.whenAvailable(() => served.push(`${name} ${Math.round(simulation.nowMs)}`))
  const [, , , leave] = ['a', 'b', 'c', 'd', 'e', 'f'].map(queue)
  assert.deepEqual(served, ['a 0', 'b 0'])
  assert.equal(budget.tryTake(), false)
  leave?.()
  simulation.run({ untilMs: 250 })
  assert.deepEqual(served.slice(2), ['c 100', 'e 200'])
  budget.succeeded()
  assert.deepEqual(served.slice(4), ['f 250'])
  simulation.run({ untilMs: 350 })
  assert.equal(budget.tryTake(), true)
  assert.equal(budget.tryTake(), false)
})

test('hedging: waits for the p95 once known, and hedges one read in ten', () => {
  const simulation = createSimulation({ seed: 1 })
  const budget = createBudget(simulation.process('client').world, { capacity: 2, perSecond: 0, perSuccess: 0.1 })
  const hedging = createHedging(true, budget)
  assert.equal(hedging.delayMs(), undefined)
  while (hedging.tryHedge()) continue
  for (let i = 1; i <= 96; i++) hedging.recordLatency(i)
  assert.equal(hedging.delayMs(), 92)
  assert.deepEqual([hedging.tryHedge(), hedging.tryHedge(), hedging.tryHedge()], [true, true, false])
  assert.equal(createHedging({ afterMs: 7 }, budget).delayMs(), 7)
  assert.equal(createHedging(false, budget).delayMs(), undefined)
})
