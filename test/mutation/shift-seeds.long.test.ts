import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { test } from 'node:test'

const HOOK = new URL('../../../scripts/shift-seeds.mjs', import.meta.url).href
const SIMULATION = new URL('../../src/lab/sim/simulation.js', import.meta.url).href
const PROGRAM = `
  const simulation = (await import(${JSON.stringify(SIMULATION)})).createSimulation({ seed: 1 })
  simulation.process('S1').world.disk.makeDirectory('data', () => {})
  simulation.run()
  console.log(simulation.traceHash())`

const traceWith = (shift: string): string =>
  execFileSync(process.execPath, ['--import', HOOK, '--input-type=module', '--eval', PROGRAM], {
    env: { ...process.env, SKEIN_SHIFT: shift },
    encoding: 'utf8',
  })

test('SKEIN_SHIFT changes the trace of a fixed seed, reproducibly', () => {
  const [plain, shifted, again, other] = ['', 'a', 'a', 'it\'s "b"'].map(traceWith)
  assert.equal(shifted, again)
  assert.equal(new Set([plain, shifted, other]).size, 3)
})
