/** Tests paused processes and slow processors: what their code sees, and what their peers do. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Connection, ConnectionHandlers } from '../../platform/world/index.ts'
import { createSimulation, type SimProcess, type Simulation } from '../index.ts'

type Pair = {
  readonly simulation: Simulation
  readonly a: SimProcess
  readonly b: SimProcess
  /** What process b has received, in order. */
  readonly heard: string[]
}

function pair(): Pair {
  const simulation = createSimulation({ seed: 1 })
  const [a, b] = [simulation.process('a'), simulation.process('b')]
  const heard: string[] = []
  const accept = (): ConnectionHandlers => {
    heard.push('accepted')
    return {
      onData: (bytes) => void heard.push(`data ${bytes.length}`),
      onDrain() {},
      onClose: (reason) => void heard.push(reason === undefined ? 'ended' : 'lost'),
    }
  }
  b.world.network.listen('b:1', {}, accept, () => {})
  run(simulation, 10)
  return { simulation, a, b, heard }
}

function run(simulation: Simulation, ms: number): void {
  simulation.run({ untilMs: simulation.nowMs + ms })
}

function dial({ simulation, a }: Pair): { readonly connection: Connection; readonly drained: () => boolean } {
  const opened: Connection[] = []
  let isDrained = false
  a.world.network.dial('b:1', { timeoutMs: 1_000 }, (result) => {
    assert.ok(result.ok)
    opened.push(result.value)
    return { onData() {}, onDrain: () => void (isDrained = true), onClose() {} }
  })
  run(simulation, 100)
  const [connection] = opened
  assert.ok(connection !== undefined, 'no connection')
  return { connection, drained: () => isDrained }
}

test('a paused process keeps its connections, and receives queued data in order', () => {
  const all = pair()
  const { simulation, b, heard } = all
  const { connection } = dial(all)
  assert.deepEqual(heard.splice(0), ['accepted'])
  const [resume, another] = [b.pause(), b.pause()]
  b.world.clock.setTimer(5, () => heard.push('timer'))
  b.world.disk.list('', () => heard.push('disk'))
  run(simulation, 100)
  connection.write(new Uint8Array(10))
  run(simulation, 100)
  connection.close()
  run(simulation, 10_000)
  another()
  run(simulation, 100)
  assert.deepEqual(heard, [])
  resume()
  run(simulation, 10)
  assert.deepEqual(heard, ['disk', 'timer', 'data 10', 'ended'])
})

test('a paused process takes connections, and no more bytes than fit into its buffers', () => {
  const all = pair()
  const { simulation, b, heard } = all
  const resume = b.pause()
  const { connection, drained } = dial(all)
  let writes = 0
  while (connection.write(new Uint8Array(32_768))) assert.ok(++writes < 100, 'nothing stops the sender')
  run(simulation, 10_000)
  assert.deepEqual([drained(), heard], [false, []])
  resume()
  run(simulation, 100)
  assert.equal(drained(), true)
  assert.equal(heard[0], 'accepted')
})

test('a connection reset during a pause is never accepted', () => {
  const all = pair()
  const resume = all.b.pause()
  dial(all).connection.reset()
  run(all.simulation, 100)
  resume()
  run(all.simulation, 100)
  assert.deepEqual(all.heard, [])
})

test('of two timers that came due in a pause the first can cancel the second', () => {
  const { simulation, b, heard } = pair()
  const { clock } = b.world
  clock.setTimer(5, () => {
    heard.push('first')
    second.cancel()
  })
  const second = clock.setTimer(6, () => heard.push('second'))
  const resume = b.pause()
  run(simulation, 100)
  resume()
  run(simulation, 100)
  assert.deepEqual(heard, ['first'])
})

test('a paused process can be killed, and the pause does not affect its successor', () => {
  const { simulation, b, heard } = pair()
  const resume = b.pause()
  b.world.clock.setTimer(5, () => heard.push('dead'))
  run(simulation, 100)
  b.crash({ keepWrites: true, silent: false })
  b.restart().clock.setTimer(5, () => heard.push('alive'))
  run(simulation, 100)
  assert.deepEqual(heard, ['alive'])
  const stop = b.pause()
  resume()
  b.world.clock.setTimer(5, () => heard.push('late'))
  run(simulation, 100)
  assert.deepEqual(heard, ['alive'])
  stop()
  run(simulation, 100)
  assert.deepEqual(heard, ['alive', 'late'])
})

test('a slow processor: one turn after the other, each takes its time, and the slowest of several counts', () => {
  const { simulation, b } = pair()
  const ends = [b.slow(10), b.slow(2)]
  const turns: number[] = []
  const startMs = simulation.nowMs
  const ask = (): void => {
    for (let i = 0; i < 4; i++) b.world.clock.setTimer(1, () => turns.push(Math.round(simulation.nowMs - startMs)))
  }
  ask()
  run(simulation, 100)
  assert.deepEqual(turns.splice(0), [1, 11, 21, 31])
  for (const end of ends) end()
  ask()
  run(simulation, 100)
  assert.deepEqual(turns, [101, 101, 101, 101])
})
