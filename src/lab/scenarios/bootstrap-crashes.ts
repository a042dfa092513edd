/**
 * The key-value scenario with power losses during bootstrap, even before servers have connected. One server later
 * returns without its WAL, its database or both; if it had voted or acknowledged anything, it must not rejoin.
 */
import type { Fault } from '../faults/fault.ts'
import { withMildFaults } from '../faults/mild.ts'
import type { Scenario } from '../scenario.ts'
import { drawsOf, type Seed } from '../sim/keyed-random.ts'
import { type RunSettings, runKv } from './kv.ts'

const SHAPE = { servers: 3, clients: 2, durationMs: 3_500 } as const
const CRASHES = 8
/** Crashes are injected within this time from the start of the run; half of them fall in its first quarter. */
const YOUNG_MS = 1_500
const MAX_DOWNTIME_MS = 100
const REPLACED_AFTER_MS = 700
const ITEMS = 5
const PARTS = ['log', 'both', 'both', 'engine', 'newest', 'newest', 'newest'] as const

export const BOOTSTRAP_CRASHES: Scenario = {
  name: 'bootstrap-crashes',
  summary: 'three servers that crash during bootstrap, and one that restarts without some of its files: as kv',
  draw(seed, changes) {
    const workload = { ...SHAPE, ...changes }
    const draws = drawsOf(seed, 'young', 'plan')
    const crashes = Array.from({ length: CRASHES }, (_, i): Fault => {
      const item = i * ITEMS
      // Crash times have sub-millisecond precision, because bootstrap state is persisted within milliseconds.
      const atMs = Number((draws.fraction(item) ** 2 * YOUNG_MS).toFixed(3))
      const params = {
        targets: [draws.integer(item + 1, workload.servers)],
        keepWrites: draws.fraction(item + 2) < 0.3,
        silent: draws.fraction(item + 3) < 0.3,
      }
      return { kind: 'crash', atMs, untilMs: atMs + 1 + draws.integer(item + 4, MAX_DOWNTIME_MS), params }
    })
    const atMs = 50 + Math.round(draws.fraction(CRASHES * ITEMS) ** 2 * (workload.durationMs - REPLACED_AFTER_MS))
    const part = PARTS[draws.integer(CRASHES * ITEMS + 1, PARTS.length)] ?? 'both'
    const target = draws.integer(CRASHES * ITEMS + 2, workload.servers)
    const missing: Fault = {
      kind: 'missing-files',
      atMs,
      untilMs: atMs + REPLACED_AFTER_MS,
      params: { target, part },
    }
    return { seed, plan: withMildFaults([...crashes, missing], seed, workload), workload }
  },
  run: runKv(settingsOf),
}

function settingsOf(seed: Seed): RunSettings {
  const draws = drawsOf(seed, 'character', 'young')
  // With rare checkpoints, the storage engine lags so far behind that it cannot reveal that the WAL lost its tail.
  const isSeldom = draws.integer(1, 2) === 1
  return {
    electionTimeoutMs: 150,
    requestTimeoutMs: 7_000,
    longestPadding: 0,
    afterHealMs: 500,
    tuning: {
      // With no retained Raft log entries, a server cannot recover from losing its storage engine's files.
      keepEntries: draws.integer(0, 2) * 64,
      checkpointBytes: isSeldom ? 65_536 : 2_048,
      checkpointDelayMs: isSeldom ? 2_000 : 50,
      // Small segments, so that the WAL soon has several and can lose just the newest.
      segmentBytes: 8_192,
      snapshotTimeoutMs: 200,
    },
  }
}
