/**
 * Enables lease reads (`ReadOptions.trustClocks`) in some runs, with clock drift near the allowed bound. Reads must
 * stay linearizable, so the usual checkers apply.
 */
import type { Fault, FaultPlan } from '../faults/fault.ts'
import type { Case } from '../scenario.ts'
import { drawsOf } from '../sim/keyed-random.ts'

/** Every seventh seed uses lease reads; the rest cover ReadIndex reads. */
const EVERY = 7
/** Clock drift rates to draw from. The fastest is 22% above the slowest; `LIMITS.raft.maxDriftPpm` allows 25%. */
const RATES = [0.9, 1, 1.1] as const

export function maybeUseLeaseReads(drawn: Case): Case {
  const { seed, plan, workload } = drawn
  const { trustsClocks = seed % EVERY === 0 } = workload
  if (!trustsClocks) return drawn
  return { seed, plan: [...drifts(drawn), ...withinLimit(plan)], workload: { ...workload, trustsClocks } }
}

/** Gives each server's clock its own rate from the start. */
function drifts({ seed, workload }: Case): FaultPlan {
  const draws = drawsOf(seed, 'trust', 'rates')
  return Array.from({ length: workload.servers }, (_, target) => {
    const rate = RATES[draws.integer(target, RATES.length)] as number
    return { kind: 'clock-drift', atMs: 0, params: { target, rate } }
  })
}

/**
 * Removes clock jumps and freezes from a fault plan, as they would break leader leases. Faults that combine one with a
 * partition keep only the partition.
 */
function withinLimit(plan: FaultPlan): FaultPlan {
  return plan.flatMap((fault): readonly Fault[] => {
    if (fault.kind === 'clock-leap' || fault.kind === 'clock-freeze') return []
    if (fault.kind !== 'unaware-leader' && fault.kind !== 'rivals') return [fault]
    const mode = fault.kind === 'rivals' ? 'hold' : fault.params.mode
    return [{ ...fault, kind: 'isolate', params: { targets: ['leader'], direction: 'both', mode } }]
  })
}
