/**
 * Lease read scenarios (`ReadOptions.trustClocks`). With clock drift within bounds, no read may be stale (`lease-reads`). If
 * a partitioned leader's clock freezes, reads are stale and the checkers must detect it (`frozen-clock`), which validates
 * them.
 */
import type { Case, Loss, Scenario } from '../scenario.ts'
import type { Seed } from '../sim/keyed-random.ts'
import { CLASH, denseFaultSettings, REGROUP } from './kv-dense-faults.ts'
import { KV, runKv } from './kv.ts'

const SHAPE = { servers: 3, clients: 4, durationMs: 7_000 } as const
/** When the leader's clock freezes, after it has served some lease reads. */
const FROZEN_MS = 3_000
/**
 * Time needed after the clock freezes for a new leader to accept writes, and for clients to then read stale data from
 * the old leader.
 */
const SEEN_MS = 3_000

const isRegrouped = (seed: Seed): boolean => Number(seed) % 2 === 0

export const CLOCKS: Scenario = {
  name: 'lease-reads',
  summary: 'as dense-faults and joint-consensus, with lease reads and the maximum clock drift allowed',
  draw: (seed, changes) => (isRegrouped(seed) ? REGROUP : CLASH).draw(seed, { ...changes, trustsClocks: true }),
  // Half the seeds use a space's own Raft group, whose followers campaign as soon as they lose the leader, unless a
  // leader lease forbids it.
  run: runKv((seed) => ({ ...denseFaultSettings(seed), ...(isRegrouped(seed) ? {} : { space: 'orders' }) })),
}

export const FROZEN: Scenario = {
  name: 'frozen-clock',
  summary: 'lease reads from a partitioned leader whose clock has stopped: the checkers must detect stale reads',
  expects: ['linearizable', 'revisions'],
  draw(seed, changes) {
    const { workload } = KV.draw(seed, { ...SHAPE, ...changes, trustsClocks: true })
    return { seed, plan: [{ kind: 'unaware-leader', atMs: FROZEN_MS, params: { mode: 'hold' } }], workload }
  },
  run: async (given, runOptions) => KV.run(given, runOptions),
  lossOf,
}

/** Classifies whether the run must show stale reads. An edited fault plan may leave no time for them. */
function lossOf({ plan, workload }: Case): Loss {
  const { trustsClocks = false, durationMs, only } = workload
  const frozen = plan.filter(({ kind }) => kind === 'unaware-leader' || kind === 'clock-freeze')
  if (!trustsClocks || frozen.length === 0) return 'none'
  const isLong = frozen.some(({ atMs, untilMs = durationMs }) => Math.min(untilMs, durationMs) - atMs >= SEEN_MS)
  return isLong && plan.length === 1 && only === undefined ? 'acknowledged' : 'possible'
}
