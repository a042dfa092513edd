/**
 * Sets V8 up for simulations. Its defaults suit a program that has a few hot functions and a small heap. A simulation
 * runs through all the code of servers and clients, and drops everything that it has made after a few seconds.
 * `npm run bench -- lab scenarios` measures the effect.
 */
import { setFlagsFromString } from 'node:v8'
import type { ResourceLimits } from 'node:worker_threads'

/**
 * Most objects live as long as a call between simulated processes. With a smaller young generation they are still alive
 * at the next collection, which has to copy them. V8 takes a third of this size for new objects.
 */
export const THREAD_LIMITS: ResourceLimits = { maxYoungGenerationSizeMb: 192 }

const FLAGS: readonly string[] = [
  // The heap is nearly empty after each run, so V8 would go through all of it several times during the next one.
  '--initial-old-space-size=256',
  '--min-semi-space-size=64',
  // The functions of one scenario rest while the others have their turn, and V8 would throw their code away.
  '--no-flush-bytecode',
  // Optimizing thousands of functions that are only lukewarm costs more than it saves. They get quick, simple code.
  '--always-sparkplug',
  '--interrupt-budget=400000',
]

/** The flags are those of V8 in Node.js 20. Other versions have other ones, and complain of those that they lack. */
const TUNED_V8 = '11.3.'

/** This holds for all threads that the process starts afterwards. It changes nothing of what a run does. */
export function tuneForSimulations(): void {
  if (process.versions.v8.startsWith(TUNED_V8)) setFlagsFromString(FLAGS.join(' '))
}
