/**
 * Checks what the outage history promises: each gap of 5 s in a space's writes overlaps a report, and no prompt
 * acknowledgement lies more than 2 s inside one. Every server has a witness for each space, which writes continuously.
 */
import { SkeinError } from '../../platform/base/index.ts'
import { httpGetText, type Client, connectClient } from '../../client/index.ts'
import { type ClusterHistory, mergeHistories, incidentReportOf } from '../../ops/health/index.ts'
import { type Interval, checkOutages } from '../checkers/index.ts'
import { EVENT_HISTORY_PATH, type EventHistoryResponse } from '../../protocol/wire/index.ts'
import type { SimServer } from '../cluster.ts'
import { CLOCK_FAULTS } from '../faults/clocks.ts'
import { LOSS_KINDS } from '../faults/data-loss.ts'
import type { Fault, FaultKind } from '../faults/fault.ts'
import { identityOf } from '../invariants/identity-file.ts'
import { TOPOLOGIES } from '../topologies.ts'
import { runCase, type Stage } from '../run-case.ts'
import { drawCase, type Scenario, type Workload } from '../scenario.ts'
import { EPOCH_MS } from '../sim/clock.ts'
import { drawsOf } from '../sim/keyed-random.ts'
import { createSpaceWithRetries } from './space-plan.ts'

/** No single-server clusters: with a full disk, no peer would record its outage. */
const SIZES = [3, 5, 3] as const
/** `orders` is a strong space with its own Raft group; `carts` is an available space, without a leader. */
const SPACES = ['default', 'orders', 'carts'] as const
const AVAILABLE = 'carts'
const DURATION_MS = 15_000
const AFTER_HEAL_MS = 3_000
const PAUSE_MS = 200
/** Long enough for slow writes, and too short for a lost connection to look like an outage. */
const CALL_MS = 2_500
const ASK_MS = 5_000
const MAX_BYTES = 16 * 1024 * 1024
const PROMISE = { leastMs: 5_000, toleranceMs: 2_000 } as const
const UNRECORDED_MS = 3_000
const PROMPT_MS = 300
/** The other faults seldom cause a gap that must be reported, so each case has one that lasts this long. */
const LONG_FAULT_MS = 6_000

/**
 * Excluded faults: clock leaps and freezes corrupt all timestamps, and with few servers left a wrong wall clock can
 * become the median. Client-side network faults look like outages but are not.
 */
const NEVER: ReadonlySet<FaultKind> = new Set<FaultKind>([...CLOCK_FAULTS, 'cut-client', 'slow-reader'])

/** Fault kinds under which servers keep their estimates of each other's clock offsets. */
const WITH_CLOCKS: ReadonlySet<FaultKind> = new Set<FaultKind>([
  ...(['isolate', 'cut-pair', 'ring', 'bridge', 'reset-connections', 'broken-frames'] as const),
  ...(['lost-messages', 'late-messages', 'repeated-messages', 'slow-links', 'slow-disk', 'stalled-disk'] as const),
])
/** In one of this many seeds, one wall clock is off by a second to a year, and is outvoted by the others. */
const CLOCK_CASES = 4
const YEAR_MS = 365 * 86_400_000
const CLOCK_SET_MS = 1_500

/**
 * Skews one server's wall clock after it has heard from its peers, and drops faults that would erase clock estimates.
 */
function withWrongClock(seed: number, plan: readonly Fault[]): readonly Fault[] {
  const draws = drawsOf(seed, 'past', 'clock')
  const byMs = Math.round(1_000 * (YEAR_MS / 1_000) ** draws.fraction(1)) * (draws.fraction(2) < 0.5 ? -1 : 1)
  const clock: Fault = { kind: 'wall-jump', atMs: CLOCK_SET_MS, params: { target: draws.integer(3, 3), byMs } }
  return [clock, ...plan.filter(({ kind }) => WITH_CLOCKS.has(kind))]
}

/** Time for a server to relearn the event history from its peers after a power loss. */
const RESYNC_MS = 2_000

/**
 * Allows only one power loss at a time, and none beside a lost disk, because the event history is replicated but seldom
 * fsynced. Other crashes become process kills.
 */
function limitPowerLosses(plan: readonly Fault[], servers: number): readonly Fault[] {
  let wholeMs = 0
  return plan.map((fault) => {
    if (fault.kind !== 'crash' && fault.kind !== 'crash-in-recovery') return fault
    const { params, atMs, untilMs } = fault
    const isAlone = servers > 1 && atMs >= wholeMs && !('targets' in params && params.targets.length > 1)
    const losesDisk = (other: Fault): boolean =>
      other.kind in LOSS_KINDS &&
      other.atMs <= (untilMs ?? atMs) + RESYNC_MS &&
      atMs <= (other.untilMs ?? Infinity) + RESYNC_MS
    const keepWrites = params.keepWrites || !isAlone || plan.some(losesDisk)
    if (!keepWrites) wholeMs = (untilMs ?? atMs) + RESYNC_MS
    return { ...fault, params: { ...params, keepWrites } } as Fault
  })
}

/**
 * Drops a fault that fills every disk if every server crashes meanwhile. No server could record how long it ran, so the
 * report dates the outage from the last saved event.
 */
function keepHistoryWritable(plan: readonly Fault[], servers: number): readonly Fault[] {
  const hitsAll = ({ params }: Fault): boolean => 'targets' in params && params.targets.length >= servers
  const crashes = plan.filter((fault) => fault.kind === 'crash' && hitsAll(fault))
  return plan.filter((fault) => {
    if (fault.kind !== 'full-disk' || !hitsAll(fault)) return true
    return !crashes.some(({ atMs }) => atMs >= fault.atMs && atMs <= (fault.untilMs ?? Infinity))
  })
}

/** Kills or pauses all servers or a majority, or fills their disks. */
function drawLongFault(seed: number, { servers, durationMs }: Workload): Fault {
  const draws = drawsOf(seed, 'past', 'long fault')
  const atMs = Math.round((0.3 + 0.3 * draws.fraction(0)) * durationMs)
  const span = { atMs, untilMs: atMs + LONG_FAULT_MS }
  const length = draws.fraction(1) < 0.6 ? servers : Math.floor(servers / 2) + 1
  const targets = Array.from({ length }, (_, i) => i)
  const which = draws.fraction(2)
  if (which < 0.5) return { kind: 'crash', ...span, params: { targets, keepWrites: true, silent: which < 0.2 } }
  if (which < 0.8) return { kind: 'pause', ...span, params: { targets } }
  return { kind: 'full-disk', ...span, params: { targets, spareBytes: 0, copiesOnWrite: true } }
}

export const OUTAGE_HISTORY: Scenario = {
  name: 'outage-history',
  summary: 'servers report each write outage of 5 s, and none while clients write',
  draw(seed, changes) {
    const workload = { servers: SIZES[seed % SIZES.length] as number, clients: 1, durationMs: DURATION_MS, ...changes }
    const drawn = drawCase(seed, workload, NEVER)
    const faults = [...drawn.plan, drawLongFault(seed, workload)].sort((a, b) => a.atMs - b.atMs)
    const hasWrongClock = seed % CLOCK_CASES === 0 && workload.servers >= 3
    const plan = hasWrongClock ? withWrongClock(seed, faults) : limitPowerLosses(faults, workload.servers)
    return { ...drawn, plan: keepHistoryWritable(plan, workload.servers) }
  },
  async run(given, runOptions) {
    const { electionTimeoutMs } = TOPOLOGIES[given.workload.planet ?? 'lan']
    return runCase(given, runOptions, { electionTimeoutMs }, (stage) => {
      const writes: Write[] = []
      let history: ClusterHistory | undefined
      return {
        clients: {},
        observers: {
          'set-up': async () => createSpaces(stage),
          witnesses: async () => witnessEveryServer(stage, writes),
        },
        afterHealMs: AFTER_HEAL_MS,
        settle: async (members) => void (history = await historyOf(stage, members)),
        check: () => ({ answered: writes.length, ...(history && checkHistory(history, writes, stage.workloadEndMs)) }),
      }
    })
  },
}

/** An acknowledged write. In an available space, `running` are the incarnations that may have stored it. */
type Write = {
  readonly space: string
  readonly sentMs: number
  readonly atMs: number
  readonly running: readonly string[]
}

function checkHistory(
  history: ClusterHistory,
  writes: readonly Write[],
  healedMs: number,
): { problems: string[]; tally: Record<string, number> } {
  const recorded = new Set(history.events.map(({ run }) => run))
  // A server without a quorum records nothing in its first seconds, as it waits for the cluster's time.
  const unrecorded = [...new Set(writes.flatMap(({ running }) => running))].filter((run) => {
    const during = writes.filter(({ running }) => running.includes(run))
    return !recorded.has(run) && (during.at(-1)?.atMs ?? 0) - (during[0]?.atMs ?? 0) < UNRECORDED_MS
  })
  const isLate = ({ sentMs, atMs, running }: Write): boolean =>
    atMs - sentMs > PROMPT_MS || running.some((run) => unrecorded.includes(run))
  const tally = { outages: 0, longGaps: 0 }
  const problems = SPACES.flatMap((space) => {
    const own = writes.filter((write) => write.space === space)
    const acknowledgedMs = own.map(({ atMs }) => atMs)
    if (acknowledgedMs.every((ms) => ms < healedMs)) return [`alive: ${space} takes no write after the faults`]
    const lateMs = own.filter(isLate).map(({ atMs }) => atMs)
    const told = outagesOf(space, history)
    tally.outages += told.length
    tally.longGaps += acknowledgedMs.filter((ms, i) => ms - (acknowledgedMs[i - 1] ?? ms) >= PROMISE.leastMs).length
    return checkOutages({ acknowledgedMs, lateMs, told, ...PROMISE }).map((problem) => `${problem} (${space})`)
  })
  return { problems, tally }
}

function incarnationOf(server: SimServer): readonly string[] {
  const identity = server.running && identityOf(server)
  return identity === undefined ? [] : [`${identity.member}.${identity.incarnation}`]
}

/** Also starts witnesses for the servers that join, which may become a quorum by themselves. */
async function witnessEveryServer(stage: Stage, writes: Write[]): Promise<void> {
  const witnesses: Promise<unknown>[] = []
  while (stage.running) {
    for (const server of stage.cluster.servers.slice(witnesses.length))
      witnesses.push(Promise.all(SPACES.map(async (space) => witness(stage, server, space, writes))))
    await stage.simulation.sleep(PAUSE_MS)
  }
  await Promise.all(witnesses)
}

async function witness(stage: Stage, server: SimServer, space: string, writes: Write[]): Promise<void> {
  const { simulation, cluster } = stage
  const name = `witness-${server.name}-${space}`
  const client = connectClient(simulation.process('witnesses').world, {
    endpoints: [server.address],
    timeoutMs: CALL_MS,
  })
  const put = writerOf(client, space)
  for (let number = 1; stage.running; number++) {
    await simulation.sleep(PAUSE_MS)
    const sentMs = simulation.nowMs
    try {
      await put(name, String(number))
      const running = space === AVAILABLE ? cluster.servers.flatMap(incarnationOf) : []
      writes.push({ space, sentMs, atMs: simulation.nowMs, running })
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
    }
  }
  client.close()
}

function writerOf(client: Client, space: string): (name: string, value: string) => Promise<unknown> {
  if (space === AVAILABLE) {
    const values = client.space(space, { kind: 'available' })
    return async (name, value) => values.register(name).put(value)
  }
  const strong = space === 'default' ? client : client.space(space)
  return async (name, value) => strong.put(name, value)
}

async function createSpaces({ simulation, cluster }: Stage): Promise<void> {
  const client = connectClient(simulation.process('set-up').world, { endpoints: cluster.endpoints, timeoutMs: CALL_MS })
  for (const space of SPACES.slice(1))
    await createSpaceWithRetries(client, space, { kind: space === AVAILABLE ? 'available' : 'strong' }, async (ms) =>
      simulation.sleep(ms),
    )
  client.close()
}

/** Merges all servers' event histories. */
async function historyOf({ simulation, problems }: Stage, members: readonly SimServer[]): Promise<ClusterHistory> {
  const { world } = simulation.process('reader')
  const answers = members.map(async ({ name, address }) => {
    const text = await httpGetText(world, { address, path: EVENT_HISTORY_PATH, timeoutMs: ASK_MS, maxBytes: MAX_BYTES })
    return [name, text === undefined ? undefined : (JSON.parse(text) as EventHistoryResponse)] as const
  })
  const reported = new Map(await Promise.all(answers))
  for (const [name, answer] of reported)
    if (answer === undefined) problems.push(`event-history: ${name} returns no event history`)
  return mergeHistories(reported, simulation.nowMs)
}

/** The space's reported outages, in simulated time. */
function outagesOf(space: string, history: ClusterHistory): readonly Interval[] {
  return incidentReportOf(history)
    .outages.flatMap(({ gaps }) => gaps)
    .filter(({ spaces }) => spaces.some((number) => history.spaces.get(number)?.name === space))
    .map(({ fromMs, toMs = history.toMs }) => ({ fromMs: fromMs - EPOCH_MS, toMs: toMs - EPOCH_MS }))
}
