/** Seed of the CRDT property tests. Override with `SKEIN_SEED`. */
import { SEED as PROPERTY_SEED } from '../../platform/base/property-seed.testkit.ts'

export const SEED: number = Number(process.env['SKEIN_SEED'] ?? PROPERTY_SEED)

/** Seeded generator of numbers in [0, 1). */
export function drawsOf(first: number): () => number {
  let state = first
  return () => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0
    return state / 2 ** 32
  }
}
