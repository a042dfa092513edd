/** Opens an in-memory engine for tests of higher layers. */
import assert from 'node:assert/strict'
import type { Result } from '../../platform/base/index.ts'
import { createSimulation } from '../../lab/index.ts'
import { openEngine, type Engine } from './index.ts'

export function openMemory(): Engine {
  const simulation = createSimulation({ seed: 1 })
  const options = { directory: 'engine', checkpointBytes: 1e9, checkpointDelayMs: 1e9, maxOverlayBytes: 1e9 }
  const opened: Result<Engine>[] = []
  const hooks = { onPressure() {}, onDurable() {} }
  openEngine('memory', simulation.process('a').world, { ...options, ...hooks }, (result) => opened.push(result))
  simulation.run({ until: () => opened.length > 0 })
  const [engine] = opened
  assert.ok(engine?.ok)
  return engine.value
}
