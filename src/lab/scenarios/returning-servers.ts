/**
 * The key-value scenario with returning servers. One was removed while down, and all its peers have since restarted:
 * they must still reject it, and it must stop permanently. Another has a corrupt WAL, which it must not mistake for a
 * torn write.
 */
import type { Fault, FaultPlan } from '../faults/fault.ts'
import { withMildFaults } from '../faults/mild.ts'
import type { Scenario } from '../scenario.ts'
import { type Draws, drawsOf, type Seed } from '../sim/keyed-random.ts'
import { type RunSettings, runKv } from './kv.ts'

const SHAPE = { servers: 5, clients: 2, durationMs: 4_000, mayJoin: true } as const
/** The earliest time for a fault, by which the cluster has elected a leader. */
const FIRST_FAULT_MS = 600
const REMOVED_AFTER_MS = 300
/** Delay until the remaining servers restart, by which time the member's removal has committed. */
const RESTART_AFTER_MS = 1_000
const BACK_AFTER_MS = 1_300
const DOWN_MS = 100

export const RETURNED: Scenario = {
  name: 'returning-servers',
  summary: 'five servers, of which one comes back after its removal, and one with a damaged log: as kv',
  draw(seed, changes) {
    const workload = { ...SHAPE, ...changes }
    const draws = drawsOf(seed, 'returned', 'plan')
    const removed = draws.integer(0, workload.servers)
    const damaged = (removed + 1 + draws.integer(1, Math.max(1, workload.servers - 1))) % workload.servers
    const others = Array.from({ length: workload.servers }, (_, place) => place).filter((place) => place !== removed)
    const plan = withMildFaults([...removal(draws, removed, others), damage(draws, damaged)], seed, workload)
    return { seed, plan, workload }
  },
  run: runKv(settingsOf),
}

function removal(draws: Draws, target: number, others: readonly number[]): FaultPlan {
  const atMs = FIRST_FAULT_MS + draws.integer(2, 300)
  const restartMs = atMs + RESTART_AFTER_MS
  const crash = (targets: readonly number[], item: number, fromMs: number, untilMs: number): Fault => ({
    kind: 'crash',
    atMs: fromMs,
    untilMs,
    params: { targets, keepWrites: draws.fraction(item) < 0.5, silent: false },
  })
  return [
    crash([target], 3, atMs, atMs + BACK_AFTER_MS + draws.integer(4, 300)),
    { kind: 'remove-member', atMs: atMs + REMOVED_AFTER_MS, params: { target } },
    crash(others, 5, restartMs, restartMs + DOWN_MS),
  ]
}

function damage(draws: Draws, target: number): Fault {
  const atMs = 2_600 + draws.integer(6, 600)
  const params = { target, part: 'log', count: 1 + draws.integer(7, 4), restarts: true } as const
  return { kind: 'flipped-bits', atMs, untilMs: atMs + 500, params }
}

function settingsOf(seed: Seed): RunSettings {
  return {
    electionTimeoutMs: 150,
    requestTimeoutMs: 7_000,
    longestPadding: 0,
    afterHealMs: 500,
    tuning: {
      keepEntries: drawsOf(seed, 'character', 'returned').integer(0, 2) * 64,
      checkpointBytes: 2_048,
      checkpointDelayMs: 50,
      segmentBytes: 65_536,
      snapshotTimeoutMs: 200,
    },
  }
}
