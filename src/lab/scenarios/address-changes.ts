/**
 * The key-value scenario with address changes of one, some or all servers while they are down. Their persisted peer
 * addresses are then stale, so they must reconnect using their startup options.
 */
import { drawsOf } from '../sim/keyed-random.ts'
import type { Fault, FaultKind, FaultPlan, Target } from '../faults/fault.ts'
import { LOSS_KINDS } from '../faults/data-loss.ts'
import { MEMBER_KINDS } from '../faults/membership.ts'
import { FAULT_KINDS } from '../faults/kinds.ts'
import { drawPlan } from '../faults/plan.ts'
import type { Scenario } from '../scenario.ts'
import { checkAddressPersistence } from './address-persistence.ts'
import { runKv } from './kv.ts'

const SIZES = [3, 5, 3, 1] as const
const SHAPE = { clients: 3, durationMs: 6_000 } as const
const FIRST_FAULT_MS = 1_500
const GAPS_MS = [400, 1_500] as const
const MAX_DOWNTIME_MS = 1_500
/**
 * Fault kinds excluded here because they add or replace servers: a new server must stay at the address announced to the
 * cluster.
 */
const WITHOUT: ReadonlySet<FaultKind> = new Set(
  FAULT_KINDS.filter((kind) => kind in LOSS_KINDS || kind in MEMBER_KINDS),
)

export const MOVED: Scenario = {
  name: 'address-changes',
  summary: 'one to five servers that restart at new addresses, one or all at once: as kv',
  draw(seed, changes) {
    const workload = { ...SHAPE, servers: SIZES[seed % SIZES.length] as number, ...changes }
    const { servers, durationMs } = workload
    const times = { fromMs: FIRST_FAULT_MS, untilMs: durationMs, gapsMs: GAPS_MS }
    const others = drawPlan({ seed, servers, ...times, without: WITHOUT })
    const plan = [...others, ...movesOf(seed, servers, durationMs)].sort((a, b) => a.atMs - b.atMs)
    return { seed, plan, workload }
  },
  run: runKv(undefined, checkAddressPersistence),
}

function movesOf(seed: number, servers: number, untilMs: number): FaultPlan {
  const draws = drawsOf(seed, 'moved', 'moves')
  const moves: Fault[] = []
  for (let atMs = FIRST_FAULT_MS, item = 0; ; item += 4) {
    atMs += Math.round(200 + draws.fraction(item) * 2_000)
    if (atMs >= untilMs) return moves
    const first = draws.integer(item + 1, servers)
    // Two in five address changes affect all servers.
    const count = draws.fraction(item + 2) < 0.4 ? servers : 1 + draws.integer(item + 2, servers)
    const targets = Array.from({ length: count }, (_, i): Target => (first + i) % servers)
    const downMs = Math.round(draws.fraction(item + 3) ** 2 * MAX_DOWNTIME_MS)
    moves.push({ kind: 'move', atMs, params: { targets, downMs } })
  }
}
