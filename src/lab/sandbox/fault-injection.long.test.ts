import assert from 'node:assert/strict'
import { createServer } from 'node:http'
import { test } from 'node:test'
import { type FaultPlan, lab, type Scene, SimulationFailed, type SimulateOptions } from './index.ts'

/** A deliberately buggy scenario: the counter loses its state on a crash. */
async function scenario(world: Scene): Promise<void> {
  world.process('other')
  world.process('counter', () => {
    let count = 0
    createServer((_, response) => response.end(String(++count))).listen(80)
  })
  let last = 0
  for (;;) {
    await world.sleep(100)
    if (world.nowMs > 12_000) return
    const response = await fetch('http://counter/', { signal: AbortSignal.timeout(300) }).catch(() => undefined)
    const count = Number(await response?.text().catch(() => undefined))
    if (count <= last) throw new Error(`${count} after ${last} at ${world.nowMs} ms`)
    if (count > last) last = count
  }
}

async function failureOf(options: SimulateOptions<unknown>): Promise<SimulationFailed | undefined> {
  try {
    await lab.simulate(scenario, options)
    return undefined
  } catch (error) {
    assert.ok(error instanceof SimulationFailed, String(error))
    return error
  }
}

test('a failure lists its faults, and reproduces with all of them or just the relevant one', async () => {
  const failed = await failureOf({ seeds: 30, faults: true })
  assert.ok(failed !== undefined)
  const { seed, faults, message } = failed
  assert.match(message, /^throws: \d+ after \d+ at .*\n {2}what had broken by then.*:\n {4}\d+.* ms.*: [a-z-]+ \(/)
  assert.match(message, /\n {4}\d+.* ms.*: (crash|stop|crash-in-recovery) \(.*counter.*\)\n/)
  assert.ok(message.split('\n').length <= 13)
  const again = await failureOf({ seed, seeds: 1, faults })
  assert.equal(again?.message, message)

  let needed = faults
  for (const fault of faults) {
    const fewer = needed.filter((one) => one !== fault)
    if ((await failureOf({ seed, seeds: 1, faults: fewer })) !== undefined) needed = fewer
  }
  assert.equal(needed.length, 1)
  assert.ok(needed[0]?.on.includes('counter'))
  const shrunk = await failureOf({ seed, seeds: 1, faults: true, shrink: true })
  assert.deepEqual(shrunk?.faults, needed)
})

test('no voter loses data while another’s lost disk is not yet replaced', async () => {
  const damage = { part: 'log', count: 4, restarts: true } as const
  const plan: FaultPlan = [
    { kind: 'lost-disk', atMs: 2_000, untilMs: 2_300, params: { target: 0 } },
    { kind: 'misdirected-writes', atMs: 2_350, untilMs: 2_600, params: { target: 1, ...damage } },
  ]
  const { faults } = await lab.simulate(
    async (world) => {
      await world.cluster(3)
      await world.mended
    },
    { seeds: 1, faults: plan },
  )
  assert.deepEqual(faults, { 'lost-disk': 1 })
})

test('a server that has lost its disk is replaced in its own cluster, whatever else runs beside it', async () => {
  await lab.simulate(
    async (world) => {
      world.process('api')
      await world.cluster(3)
      const { servers } = await world.cluster(3)
      const [lost] = servers
      const before = lost?.member?.id
      await world.mended
      assert.ok(before !== undefined && lost?.running !== undefined)
      assert.notEqual(lost.running.memberId, before)
    },
    { seeds: 3, faults: [{ kind: 'lost-disk', atMs: 2_000, untilMs: 2_300, params: { target: 4 } }] },
  )
})
