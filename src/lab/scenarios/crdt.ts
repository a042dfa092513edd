/**
 * Scenario with available (CRDT) spaces next to a strong one: every replica accepts writes in any partition, and all
 * converge. Each client mostly calls its local server, so that read-your-writes can be checked.
 */
import type { Fault, FaultPlan } from '../faults/fault.ts'
import { drawTopology } from '../topologies.ts'
import type { Stage } from '../run-case.ts'
import type { Case, Scenario } from '../scenario.ts'
import { drawsOf } from '../sim/keyed-random.ts'
import { createLedger, type Ledger } from './crdt-history.ts'
import { checkPartitions } from './crdt-partitions.ts'
import { checkDiskRollbacks } from './crdt-disk-rollback.ts'
import { createCrdtWorkload, type CrdtWorkload } from './crdt-operations.ts'
import type { Record } from './history-recorder.ts'
import { REGISTER } from './register.ts'
import { scenarioFrom, type ScenarioTemplate } from './scenario-template.ts'
import { createSpaceWithRetries, drawWithSpaces } from './space-plan.ts'

const SIZES = [5, 3, 6, 5] as const
const STRONG = 'orders'
/** Fraction of operations on the strong space. */
const ON_STRONG = 0.15
/** Replication factor per available space. Capped to leave one server out, as it may be awaiting replacement. */
const REPLICATION_FACTORS = { carts: 3, likes: 2, notes: 4 } as const
const SPACES = Object.keys(REPLICATION_FACTORS)
const YEAR_MS = 31_557_600_000
/** Either a down server's replicas are soon re-created elsewhere, or it must catch up on return, even after a year. */
const REPLACE_AFTER_MS = [2_000, 2 * YEAR_MS] as const
/** Log retention. Short logs force full-state anti-entropy. */
const KEPT_ENTRIES = [4, 64] as const

type State = {
  readonly stage: Stage
  readonly ledger: Ledger
  readonly visits: CrdtWorkload
  readonly strong: Record
  readonly problems: string[]
  /** Number of disk image rollbacks. */
  setBack: number
}

const doMove = (seed: Stage['seed']): boolean => drawsOf(seed, 'available', 'moves').fraction(0) < 0.5

const TEMPLATE: ScenarioTemplate<State, readonly [stage: Stage]> = {
  name: 'available',
  summary:
    'available spaces beside a strong one: every replica accepts writes in any partition, and all converge soon afterwards',
  server: (seed) => ({
    replaceAfterMs: REPLACE_AFTER_MS[doMove(seed) ? 0 : 1],
    tuning: {
      keepEntries: KEPT_ENTRIES[drawsOf(seed, 'available', 'log').integer(0, 2)] ?? KEPT_ENTRIES[0],
      checkpointBytes: 8_192,
      checkpointDelayMs: 300,
      segmentBytes: 65_536,
    },
  }),
  begin(stage) {
    const ledger = createLedger(stage)
    return {
      stage,
      ledger,
      visits: createCrdtWorkload(stage, ledger, SPACES),
      strong: REGISTER.begin(),
      problems: [],
      setBack: 0,
    }
  },
  async prepare(client, { stage: { cluster } }, sleep) {
    const most = cluster.servers.length - 1
    await createSpaceWithRetries(client, STRONG, {}, sleep)
    for (const [name, copies] of Object.entries(REPLICATION_FACTORS))
      await createSpaceWithRetries(client, name, { kind: 'available', replicas: Math.min(copies, most) }, sleep)
  },
  act: (turn, { visits, strong }) =>
    turn.fraction(20) < ON_STRONG
      ? REGISTER.act({ ...turn, client: turn.client.space(STRONG) }, strong)
      : visits.act(turn),
  async settle(client, state, sleep, servers) {
    const { stage, ledger, strong, problems } = state
    await REGISTER.settle(client.space(STRONG), strong, sleep, servers)
    const context = { stage, ledger, spaces: SPACES, client, doMove: doMove(stage.seed) }
    problems.push(...(await checkPartitions(context)))
    if (problems.length === 0) {
      const images = await checkDiskRollbacks(context)
      problems.push(...images.problems)
      state.setBack = images.setBack
    }
    ledger.close()
  },
  tally: ({ setBack }) => ({ setBack }),
  check: ({ ledger, strong, problems }) => [...problems, ...ledger.problems(), ...REGISTER.check(strong)],
}

const drawn = scenarioFrom(TEMPLATE)

const FIRST_MS = 3_000
/** A year's downtime is simulated mostly by one clock jump; the other servers keep writing for up to this long. */
const LONGEST_YEAR_MS = 3_000
/** Fractions of seeds in which a server is down for a year, and in which a server's wall clock is a year ahead. */
const WITH_YEAR = 0.25
const WITH_FUTURE = 0.25
/** Minimum and maximum one-way Earth-Mars latency. */
const TO_MARS_MS = [182_126, 1_337_594] as const

/** Draws faults that a space tolerates only if it relies on neither a quorum nor clocks. */
function drawLongFaults({ seed, workload: { servers, durationMs } }: Case): FaultPlan {
  const draws = drawsOf(seed, 'available', 'faults')
  const faults: Fault[] = []
  const atMs = (item: number): number => Math.round(FIRST_MS + draws.fraction(item) * (durationMs - FIRST_MS))
  if (drawTopology(seed) === 'mars') {
    const [nearestMs, farthestMs] = TO_MARS_MS
    const addedMs = Math.round(nearestMs + draws.fraction(0) * (farthestMs - nearestMs))
    faults.push({ kind: 'far-away', atMs: FIRST_MS, params: { target: draws.integer(1, servers), addedMs } })
  }
  if (draws.fraction(2) < WITH_YEAR) {
    const [away, fromMs] = [draws.integer(3, servers), atMs(4)]
    const everybody = Array.from({ length: servers }, (_, place) => place)
    // In half of the runs the crashed server's clock skips the one-year jump, since a powered-off machine's clock may
    // stop.
    const targets = draws.fraction(8) < 0.5 ? everybody : everybody.filter((place) => place !== away)
    const untilMs = fromMs + 1_000 + Math.round(draws.fraction(9) * LONGEST_YEAR_MS)
    faults.push(
      { kind: 'crash', atMs: fromMs, untilMs, params: { targets: [away], keepWrites: false, silent: false } },
      { kind: 'clock-leap', atMs: fromMs + 500, params: { targets, byMs: YEAR_MS } },
    )
  }
  if (draws.fraction(5) < WITH_FUTURE)
    faults.push({ kind: 'wall-jump', atMs: atMs(6), params: { target: draws.integer(7, servers), byMs: YEAR_MS } })
  return faults
}

export const AVAILABLE: Scenario = {
  ...drawn,
  draw(seed, changes) {
    const servers = changes?.servers ?? SIZES[seed % SIZES.length] ?? SIZES[0]
    const given = drawWithSpaces(drawn, seed, { clients: servers, ...changes, servers })
    const plan = [...given.plan, ...drawLongFaults(given)].sort((a, b) => a.atMs - b.atMs)
    return { ...given, plan }
  },
}
