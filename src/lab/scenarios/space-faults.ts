/** Extra faults that force replica moves: long downtime, drains and disk losses. */
import type { Fault, FaultPlan } from '../faults/fault.ts'
import type { Moment } from '../fault-triggers.ts'
import { type Draws, drawsOf } from '../sim/keyed-random.ts'

const FIRST_MS = 2_500
/**
 * Range of a crashed server's downtime: long enough to trigger re-replication, with some servers returning in the
 * middle of it.
 */
const AWAY_MS = [1_500, 6_000] as const
const LOST_MS = 500
const DRAINED_MS = 2_500
/** Fractions of seeds that include a long downtime, a drain and a disk loss. */
const WITH_ABSENCE = 0.6
const WITH_DRAIN = 0.5
const WITH_LOSS = 0.3
/** Maximum crashes aimed at the steps of a replica move. */
const MAX_INTERRUPTIONS = 4
const STEPS: readonly Moment[] = ['regroups', 'regrouped', 'joint', 'gives-state', 'takes-state']
const DOWN_MS = 1_000
/** Random draws per planned crash. */
const DRAWS = 6

export function drawSpaceFaults(seed: number, servers: number, untilMs: number): FaultPlan {
  const draws = drawsOf(seed, 'spaces', 'faults')
  const atMs = (item: number): number => Math.round(FIRST_MS + draws.fraction(item) * (untilMs - FIRST_MS))
  const faults: Fault[] = []
  if (draws.fraction(0) < WITH_ABSENCE) {
    const from = atMs(1)
    const [shortest, longest] = AWAY_MS
    const until = from + Math.round(shortest + draws.fraction(2) * (longest - shortest))
    const params = { targets: [draws.integer(3, servers)], keepWrites: draws.fraction(4) < 0.5, silent: false }
    faults.push({ kind: 'crash', atMs: from, untilMs: until, params })
  }
  if (draws.fraction(5) < WITH_DRAIN) {
    const from = atMs(6)
    const params = { target: draws.integer(7, servers) }
    faults.push({ kind: 'drain', atMs: from, untilMs: from + Math.round(draws.fraction(8) * DRAINED_MS), params })
  }
  if (draws.fraction(9) < WITH_LOSS) {
    const from = atMs(10)
    faults.push({
      kind: 'lost-disk',
      atMs: from,
      untilMs: from + LOST_MS,
      params: { target: draws.integer(11, servers) },
    })
  }
  const count = draws.integer(12, MAX_INTERRUPTIONS + 1)
  return [...faults, ...Array.from({ length: count }, (_, i) => interruption(draws, 13 + i * DRAWS, atMs))]
}

function interruption(draws: Draws, item: number, timeOf: (item: number) => number): Fault {
  const atMs = timeOf(item)
  const moment = STEPS[draws.integer(item + 1, STEPS.length)] ?? 'joint'
  return {
    kind: 'crash',
    atMs,
    untilMs: atMs + Math.round(draws.fraction(item + 2) * DOWN_MS),
    when: { moment, afterMs: draws.fraction(item + 3) ** 2 * 4 },
    params: { targets: ['there'], keepWrites: draws.fraction(item + 4) < 0.5, silent: draws.fraction(item + 5) < 0.3 },
  }
}
