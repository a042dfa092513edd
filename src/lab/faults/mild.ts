/**
 * Varies scenarios that tell the same story with every seed. Mild faults take no server away and destroy nothing, so
 * the story still happens. They change the order in which servers hear of its steps, and write them down.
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
/** So many seeds in a row tell the story alone, and as many get mild faults. Tests and mutants use the first ones. */
const IN_A_ROW = 5

/** Returns the faults of the story in the order of their times, for half of the seeds with mild ones between them. */
export function withMildFaults(story: FaultPlan, seed: number, { servers, durationMs }: Workload): FaultPlan {
  const isPlain = seed % (2 * IN_A_ROW) < IN_A_ROW
  const options = { seed, servers, fromMs: 0, untilMs: durationMs, weights: WEIGHTS, gapsMs: GAPS_MS }
  return [...story, ...(isPlain ? [] : drawPlan(options))].sort((a, b) => a.atMs - b.atMs)
}
