/**
 * Tunes V8 for simulations, which run thousands of moderately hot functions and discard their heap every few seconds.
 * V8's defaults suit a few hot functions and a small heap. `npm run bench -- lab scenarios` measures the effect.
 */
import { setFlagsFromString } from 'node:v8'
import type { ResourceLimits } from 'node:worker_threads'

/**
 * A large young generation lets the objects of a simulated RPC die before a scavenge has to copy them. V8 uses a third
 * of this size for new objects.
 */
export const THREAD_LIMITS: ResourceLimits = { maxYoungGenerationSizeMb: 192 }

const FLAGS: readonly string[] = [
  // Start with a large heap: it is nearly empty after each simulation, so V8 would shrink it and do several full GCs in
  // the next.
  '--initial-old-space-size=256',
  '--min-semi-space-size=64',
  // Otherwise V8 discards one scenario's bytecode while the other scenarios run.
  '--no-flush-bytecode',
  // Prefer baseline (Sparkplug) code: optimising thousands of moderately hot functions costs more than it saves.
  '--always-sparkplug',
  '--interrupt-budget=400000',
]

/**
 * The V8 version of Node.js 20, the only one that gets the tuning flags: others complain about flags that they lack.
 */
const TUNED_V8 = '11.3.'

export const V8_FLAGS: readonly string[] = process.versions.v8.startsWith(TUNED_V8) ? FLAGS : []

/** Sets the V8 flags for all worker threads started afterwards. They affect a simulation's speed, not its result. */
export function tuneForSimulations(): void {
  if (V8_FLAGS.length > 0) setFlagsFromString(V8_FLAGS.join(' '))
}
