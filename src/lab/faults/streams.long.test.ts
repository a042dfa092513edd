import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Failure, utf8 } from '../../platform/base/index.ts'
import { MAGIC } from '../../replication/transport/detect-peer.ts'
import type { Connection } from '../../platform/world/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import {
  createSimCluster,
  createSimulation,
  type FaultPlan,
  scenarioOf,
  type Simulation,
  startNemesis,
} from '../index.ts'
import { createTampered } from '../sim/corrupted-handshakes.ts'

/** Writes these chunks from `from` to S2. Returns what S2 receives, and how the connection closed. */
function heard(simulation: Simulation, from: string, pieces: readonly Uint8Array[]): { text: string; end: string } {
  const seen = { text: '', end: 'open' }
  const tell = (bytes: Uint8Array): void => void (seen.text += Buffer.from(bytes).toString('latin1'))
  const accept = () => ({
    onData: tell,
    onDrain() {},
    onClose: (why: Failure | undefined) => void (seen.end = String(why?.message)),
  })
  const { network } = simulation.process('S2').world
  network.listen('S2:99', {}, accept, () => {})
  let near: Connection | undefined
  simulation.process(from).world.network.dial('S2:99', { timeoutMs: 100 }, (dialled) => {
    assert.ok(dialled.ok)
    near = dialled.value
    return { onData() {}, onDrain() {}, onClose() {} }
  })
  simulation.run({ until: () => near !== undefined })
  for (const piece of pieces) {
    near?.write(piece)
    simulation.run({ untilMs: simulation.nowMs + 50 })
  }
  return seen
}

const OPENING = Buffer.from(MAGIC).toString('latin1')
const MEMBER = [MAGIC, utf8('abcdefgh'), utf8('ijklmnop')]

test('bytes are flipped, replayed and truncated, only on the targeted links', () => {
  const under = (kind: 'broken-frames' | 'changed-bytes' | 'replayed-bytes', from: string, pieces = MEMBER) => {
    const simulation = createSimulation({ seed: 4 })
    const cluster = createSimCluster(simulation, 3)
    simulation.process('client')
    const plan: FaultPlan = [{ kind, atMs: 0, params: { target: 1, chance: 1 } }]
    const nemesis = startNemesis({ seed: 1, simulation, cluster, clients: ['client'] }, plan)
    simulation.run({ untilMs: 1 })
    assert.deepEqual(nemesis.injected, { [kind]: 1 })
    return heard(simulation, from, pieces)
  }
  const whole = `${OPENING}abcdefghijklmnop`
  const changed = under('changed-bytes', 'S1')
  assert.equal(changed.text.length, whole.length)
  assert.notEqual(changed.text, whole)
  assert.equal(changed.end, 'open')
  // Other protocols than that of the members are left alone, because they could not detect a change.
  assert.equal(under('changed-bytes', 'S1', [utf8('PRI * HTTP/2.0')]).text, 'PRI * HTTP/2.0')
  assert.equal(under('changed-bytes', 'client').text, whole)

  const replayed = under('replayed-bytes', 'S1')
  assert.ok(replayed.text.length > whole.length, replayed.text)

  for (const from of ['S1', 'client']) {
    const broken = under('broken-frames', from)
    assert.ok(broken.text !== '' && OPENING.startsWith(broken.text) && broken.text !== OPENING, broken.text)
    assert.match(broken.end, /the network broke it/)
  }
})

test('a corrupted handshake excuses one prompt rejection at each end', () => {
  const dialled = { localAddress: 'S1:49152', remoteAddress: 'S2:2379' }
  const excusedOf = (sentBytes: number, process: string, address: string, atMs: number): boolean => {
    const tampered = createTampered()
    tampered.note(dialled, sentBytes, 1_000)
    return tampered.excuses(process, address, atMs)
  }
  assert.ok(excusedOf(0, 'S1', 'S2:2379', 1_010))
  assert.ok(excusedOf(0, 'S2', 'S1:49152', 1_010))
  assert.ok(!excusedOf(0, 'S1', 'S3:2379', 1_010), 'another pair')
  assert.ok(!excusedOf(0, 'S2', 'S1:49153', 1_010), 'another connection')
  assert.ok(!excusedOf(0, 'S3', 'S2:2379', 1_010), 'somebody else')
  assert.ok(!excusedOf(0, 'S1', 'S2:2379', 60_000), 'later')
  assert.ok(!excusedOf(5_000, 'S1', 'S2:2379', 1_010), 'behind the handshake')
  const tampered = createTampered()
  tampered.note(dialled, 0, 0)
  assert.deepEqual(
    [0, 1, 2].map((atMs) => tampered.excuses('S1', 'S2:2379', atMs)),
    [true, false, false],
  )
})

test('members detect tampered streams, and the cluster stays available', async () => {
  const plan: FaultPlan = [
    { kind: 'changed-bytes', atMs: 1_000, untilMs: 1_600, params: { target: 'leader', chance: 0.05 } },
    { kind: 'replayed-bytes', atMs: 1_700, untilMs: 2_300, params: { target: 'leader', chance: 0.05 } },
    { kind: 'broken-frames', atMs: 2_400, untilMs: 3_000, params: { target: 'leader', chance: 0.03 } },
  ]
  const kv = scenarioOf('kv')
  assert.ok(kv !== undefined)
  const found = new Set<string>()
  const drawn = kv.draw(2, { servers: 3, clients: 1, durationMs: 3_150 })
  const run = await kv.run(
    { ...drawn, plan },
    {
      yieldMacrotask,
      onLog: (_process, _atMs, _level, event, fields) => {
        if (event === 'peer-down') found.add(String(fields?.['reason']))
      },
    },
  )
  assert.deepEqual(run.problems, [])
  assert.deepEqual(run.faults, { 'changed-bytes': 1, 'replayed-bytes': 1, 'broken-frames': 1 })
  assert.ok(run.answered > 40, `${run.answered} answers`)
  assert.ok(
    [...found].some((why) => why.includes('a record was modified in transit')),
    [...found].join('; '),
  )
})
