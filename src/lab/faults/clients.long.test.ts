import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Connection } from '../../platform/world/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { createSimCluster, createSimulation, type FaultPlan, scenarioOf, startNemesis } from '../index.ts'

test('a slow reader applies backpressure to its server', () => {
  const simulation = createSimulation({ seed: 1 })
  const cluster = createSimCluster(simulation, 1)
  const { world } = simulation.process('client')
  const plan: FaultPlan = [{ kind: 'slow-reader', atMs: 10, untilMs: 350, params: { client: 0, everyMs: 100 } }]
  const nemesis = startNemesis({ seed: 1, simulation, cluster, clients: ['client'] }, plan)
  const readAt: number[] = []
  let near: Connection | undefined
  const nothing = { onDrain() {}, onClose() {} }
  const onData = (): void => void readAt.push(simulation.nowMs)
  world.network.listen(
    'client:1',
    {},
    () => ({ ...nothing, onData }),
    () => {},
  )
  simulation.process('S1').world.network.dial('client:1', { timeoutMs: 9 }, (dialled) => {
    assert.ok(dialled.ok)
    near = dialled.value
    return { ...nothing, onData() {} }
  })
  simulation.run({ untilMs: 20 })
  let sentBytes = 0
  while (near?.write(new Uint8Array(65_536)) === true) sentBytes += 65_536
  simulation.run({ untilMs: 105 })
  assert.deepEqual(readAt, [])
  assert.ok((near?.bufferedBytes() ?? 0) > 0 && sentBytes < 1_000_000, `${sentBytes} bytes`)
  simulation.run({ untilMs: 1_000 })
  assert.deepEqual([...new Set(readAt.map(Math.floor))].slice(0, 2), [110, 210])
  assert.equal(near?.bufferedBytes(), 0)
  assert.deepEqual(nemesis.injected, { 'slow-reader': 1 })
})

test('replayed requests and stolen sessions do not affect the session’s owner', async () => {
  const plan: FaultPlan = [
    { kind: 'repeated-requests', atMs: 1_000, untilMs: 1_750, params: { everyMs: 20 } },
    { kind: 'stolen-sessions', atMs: 1_750, untilMs: 2_250, params: { everyMs: 20, ahead: 1 } },
    { kind: 'stolen-sessions', atMs: 2_250, untilMs: 2_750, params: { everyMs: 20, ahead: 1_000 } },
    { kind: 'nonsense', atMs: 1_000, untilMs: 3_000, params: { target: 'leader', everyMs: 30 } },
    { kind: 'slow-reader', atMs: 2_500, untilMs: 3_000, params: { client: 1, everyMs: 300 } },
  ]
  const kv = scenarioOf('kv')
  assert.ok(kv !== undefined)
  const given = { ...kv.draw(8, { servers: 3, clients: 2, durationMs: 3_050 }), plan }
  const run = await kv.run(given, { yieldMacrotask })
  assert.deepEqual(run.problems, [])
  assert.deepEqual(run.faults, { 'repeated-requests': 1, 'stolen-sessions': 2, 'slow-reader': 1, nonsense: 1 })
  assert.ok(run.answered > 40, `${run.answered} answers`)
})
