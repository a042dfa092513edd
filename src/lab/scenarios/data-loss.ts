/**
 * Scenarios with more data loss than a cluster tolerates. If servers can detect it, they must stop rather than serve
 * wrong data (`disk-corruption`). If they cannot, the checkers must (`lying-fsync`, `disk-rollback`): those two fail when nothing is found, which
 * validates the checkers.
 */
import { drawsOf } from '../sim/keyed-random.ts'
import type { Fault, FaultPlan } from '../faults/fault.ts'
import { FAULT_KINDS } from '../faults/kinds.ts'
import { drawPlan } from '../faults/plan.ts'
import { KV } from './kv.ts'
import type { Operation } from '../checkers/index.ts'
import type { Case, Loss, Scenario, ScenarioRun } from '../scenario.ts'

const SHAPE = { servers: 3, clients: 4, durationMs: 5_000 } as const
const EVERYBODY: readonly number[] = [0, 1, 2, 3, 4, 5, 6]
/** At least one of these checkers, which see only the client history, must detect the injected data loss. */
const SEEN_BY: readonly string[] = ['linearizable', 'revisions']
const NOTICED: ReadonlySet<string> = new Set(['flipped-bits', 'misdirected-writes'])
const FIRST_FAULT_MS = 1_500

export const LOST: Scenario = {
  name: 'disk-corruption',
  summary: 'three servers, any of whose disks may be corrupted: no answer is better than a wrong one',
  draw(seed, changes) {
    const { workload } = KV.draw(seed, { ...SHAPE, isHopeless: true, ...changes })
    const without = new Set(FAULT_KINDS.filter((kind) => !NOTICED.has(kind)))
    const times = { fromMs: FIRST_FAULT_MS, untilMs: workload.durationMs }
    return { seed, plan: drawPlan({ seed, servers: workload.servers, ...times, without, share: 1 }), workload }
  },
  run: async (given, runOptions) => KV.run(given, runOptions),
}

export const LYING: Scenario = broken(
  'lying-fsync',
  'three servers whose disks ignore fsync, and a power failure: the checkers must detect the lost writes',
  (fromMs, untilMs) => [
    { kind: 'lying-syncs', atMs: fromMs, params: { targets: EVERYBODY } },
    {
      kind: 'crash',
      atMs: untilMs,
      untilMs: untilMs + 100,
      params: { targets: EVERYBODY, keepWrites: false, silent: false },
    },
  ],
)

export const OLD: Scenario = broken(
  'disk-rollback',
  'three servers that restart from old disk images: the checkers must detect the lost writes',
  (fromMs, untilMs) => [{ kind: 'old-image', atMs: fromMs, untilMs, params: { targets: EVERYBODY } }],
)

/** Builds a scenario whose faults (`planOf`) start at `fromMs` and destroy data at `untilMs`. */
function broken(name: string, summary: string, planOf: (fromMs: number, untilMs: number) => FaultPlan): Scenario {
  return {
    name,
    summary,
    expects: SEEN_BY,
    draw(seed, changes) {
      const { workload } = KV.draw(seed, { ...SHAPE, ...changes })
      const draws = drawsOf(seed, name, 'plan')
      // Leave time for acknowledged writes between the fault's start and the data loss; the first election may take two
      // seconds.
      const fromMs = Math.round(2_000 + draws.fraction(0) * 500)
      const untilMs = Math.round(workload.durationMs - 500 - draws.fraction(1) * 500)
      return { seed, plan: planOf(fromMs, untilMs), workload }
    },
    run: async (given, runOptions) => KV.run(given, runOptions),
    lossOf,
  }
}

/** Classifies a run's data loss from its plan and history. An edited plan may lose nothing, or only replicated data. */
function lossOf({ plan, workload: { servers, durationMs } }: Case, { history = [] }: ScenarioRun): Loss {
  const came = plan.filter(({ atMs }) => atMs < durationMs)
  const lies = came.some(({ kind }) => kind === 'lying-syncs')
  // A disk that fakes fsync loses nothing until its server crashes.
  const takes = (fault: Fault): boolean =>
    fault.kind === 'old-image' ||
    (lies && fault.kind !== 'lying-syncs' && !(fault.kind === 'crash' && fault.params.keepWrites))
  if (!came.some(takes)) return 'none'
  const places = Array.from({ length: servers }, (_, place) => place)
  const isLost = came.some((fault) => {
    const sinceMs = Math.max(...places.map((place) => lostSince(place, fault, came)))
    const atMs = fault.kind === 'old-image' ? Math.min(fault.untilMs ?? durationMs, durationMs) : fault.atMs
    return history.some((one) => isChange(one) && (one.invokedMs ?? 0) > sinceMs && (one.completedMs ?? atMs) < atMs)
  })
  return isLost ? 'acknowledged' : 'possible'
}

/** Time from which the fault destroys all of a server's writes; Infinity if it destroys none. */
function lostSince(place: number, fault: Fault, plan: FaultPlan): number {
  if (fault.kind === 'old-image') return fault.params.targets.includes(place) ? fault.atMs : Number.POSITIVE_INFINITY
  if (fault.kind !== 'crash' || fault.params.keepWrites || !fault.params.targets.includes(place))
    return Number.POSITIVE_INFINITY
  const lies = plan.filter(
    (one) =>
      one.kind === 'lying-syncs' &&
      one.params.targets.includes(place) &&
      one.atMs < fault.atMs &&
      (one.untilMs ?? Number.POSITIVE_INFINITY) > fault.atMs,
  )
  return Math.min(...lies.map(({ atMs }) => atMs))
}

/** Whether the operation is an acknowledged write that changed something. */
function isChange({ call, outcome }: Operation): boolean {
  return call.type !== 'get' && outcome.type === 'answered' && (call.type === 'put' || outcome.answer.changed === true)
}
