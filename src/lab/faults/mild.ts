/**
 * Adds mild faults to scripted scenarios. They take no server down and destroy no data, but vary the order of events.
 */
import type { Workload } from '../scenario.ts'
import type { FaultPlan } from './fault.ts'
import { drawPlan } from './plan.ts'

const WEIGHTS = {
  'slow-disk': 2,
  'short-reads': 1,
  'slow-processor': 1,
  'slow-links': 2,
  'late-messages': 2,
  'lost-messages': 1,
  'repeated-messages': 1,
  'reset-clients': 1,
} as const
const GAPS_MS = [200, 800] as const
/** Seeds alternate in blocks of this size between no mild faults and some. Tests and mutants use the first block. */
const SEED_BLOCK = 5

/** The scripted faults, plus mild ones for half of the seeds, sorted by time. */
export function withMildFaults(scripted: FaultPlan, seed: number, { servers, durationMs }: Workload): FaultPlan {
  const isPlain = seed % (2 * SEED_BLOCK) < SEED_BLOCK
  const options = { seed, servers, fromMs: 0, untilMs: durationMs, weights: WEIGHTS, gapsMs: GAPS_MS }
  return [...scripted, ...(isPlain ? [] : drawPlan(options))].sort((a, b) => a.atMs - b.atMs)
}
