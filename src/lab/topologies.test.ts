import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createSimulation } from './index.ts'
import { TOPOLOGIES, settleOn } from './topologies.ts'
import type { LinkProfile } from './sim/link.ts'

test('a late joiner gets the next site and its latencies', () => {
  const simulation = createSimulation({ seed: 1 })
  const place = settleOn('regions', simulation, ['S1', 'S2'], ['client'])
  const profile = (from: number, to: number): LinkProfile => TOPOLOGIES.regions.profile(from, to)
  assert.deepEqual(simulation.link('S2', 'client').profile, profile(1, 0))
  for (const [i, name] of ['N1', 'N2'].entries()) {
    simulation.process(name)
    place(name)
    assert.deepEqual(simulation.link(name, 'client').profile, profile(2 + i, 0))
    assert.deepEqual(simulation.link('S2', name).profile, profile(1, 2 + i))
  }
  assert.deepEqual(simulation.link('N2', 'N1').profile, profile(3, 2))
})
