/**
 * A short, fault-dense variant of the key-value scenario, for races within a few round trips: fast elections, frequent
 * log compaction, and faults aimed at Raft trigger points.
 */
import { drawsOf, type Seed } from '../sim/keyed-random.ts'
import type { FaultKind } from '../faults/fault.ts'
import { drawPlan } from '../faults/plan.ts'
import { type Scenario, withMembers } from '../scenario.ts'
import type { Moment } from '../fault-triggers.ts'
import { type RunSettings, runKv } from './kv.ts'
import { maybeUseLeaseReads } from './lease-read-cases.ts'

const SHAPE = { clients: 3, durationMs: 3_000 } as const
const SIZES = [3, 3, 5, 3, 4] as const
/** The earliest time for a fault, by which the cluster has elected a leader. */
const FIRST_FAULT_MS = 500
const GAPS_MS = [50, 180] as const
/**
 * Relative frequency of each fault kind; omitted kinds are left to longer runs. Some are boosted because bugs need them
 * to coincide.
 */
const WEIGHTS: Readonly<Partial<Record<FaultKind, number>>> = {
  crash: 3,
  'crash-in-recovery': 1.5,
  stop: 1,
  pause: 0.5,
  'clock-leap': 0.5,
  isolate: 1.5,
  'unaware-leader': 3,
  rivals: 3,
  'cut-pair': 0.5,
  'reset-connections': 1,
  'reset-clients': 2,
  'lost-messages': 0.7,
  'repeated-messages': 2.5,
  'late-messages': 1.5,
  'repeated-requests': 0.5,
  'full-disk': 1,
  'sync-errors': 0.5,
  'stalled-disk': 0.5,
  'slow-disk': 0.7,
  'slow-links': 0.3,
}

export const CLASH: Scenario = crowded(
  'dense-faults',
  'as kv, but short, and faults are timed for the moments that expose bugs',
  undefined,
  undefined,
)

export const REGROUP: Scenario = crowded(
  'joint-consensus',
  'as dense-faults, during membership changes: faults target joint configurations',
  [60, 250],
  ['joint', 'joint', 'joint', 'regroups', 'regrouped', 'regrouped', 'leads', 'campaign', 'write', 'gives-state'],
)

function crowded(
  name: string,
  summary: string,
  changesMs: readonly [number, number] | undefined,
  moments: readonly Moment[] | undefined,
): Scenario {
  return {
    name,
    summary,
    draw(seed, changes) {
      const workload = { ...SHAPE, servers: SIZES[seed % SIZES.length] as number, ...changes }
      const { servers, durationMs } = workload
      const times = { fromMs: FIRST_FAULT_MS, untilMs: durationMs, gapsMs: GAPS_MS, ...(changesMs && { changesMs }) }
      const aims = { aimed: 1, ...(moments && { moments }) }
      const plan = drawPlan({ seed, servers, ...times, ...aims, weights: WEIGHTS, share: 0.75 })
      return withMembers(maybeUseLeaseReads({ seed, plan, workload }))
    },
    run: runKv(denseFaultSettings),
  }
}

export function denseFaultSettings(seed: Seed): RunSettings {
  const draws = drawsOf(seed, 'character', 'clash')
  const one = <T>(item: number, choices: readonly T[]): T => choices[draws.integer(item, choices.length)] as T
  return {
    electionTimeoutMs: 150,
    requestTimeoutMs: one(0, [7_000, 300]),
    longestPadding: one(1, [0, 20_000, 20_000]),
    tuning: {
      keepEntries: one(2, [0, 4, 4, 12]),
      checkpointBytes: 2_048,
      checkpointDelayMs: 50,
      segmentBytes: 65_536,
      snapshotTimeoutMs: 200,
    },
    afterHealMs: 500,
  }
}
