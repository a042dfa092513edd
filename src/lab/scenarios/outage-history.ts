/**
 * Checks the servers' outage history against what clients saw. Each server has one client per space writing
 * continuously; a space is in an outage while none of them succeeds.
 */
import { SkeinError } from '../../platform/base/index.ts'
import { httpGetText, type Client, connectClient } from '../../client/index.ts'
import { type ClusterHistory, mergeHistories, incidentReportOf } from '../../ops/health/index.ts'
import { type Interval, checkOutages } from '../checkers/index.ts'
import { EVENT_HISTORY_PATH, type EventHistoryResponse } from '../../protocol/wire/index.ts'
import type { SimServer } from '../cluster.ts'
import type { Fault, FaultKind } from '../faults/fault.ts'
import { identityOf } from '../invariants/identity-file.ts'
import { TOPOLOGIES } from '../topologies.ts'
import { runCase, type Stage } from '../run-case.ts'
import { drawCase, type Scenario } from '../scenario.ts'
import { EPOCH_MS } from '../sim/clock.ts'
import { drawsOf } from '../sim/keyed-random.ts'

/** No single-server clusters: with a full disk, no peer would record its outage. */
const SIZES = [3, 5, 3] as const
/** `orders` is a strong space with its own Raft group; `carts` is an available space, without a leader. */
const SPACES = ['default', 'orders', 'carts'] as const
const AVAILABLE = 'carts'
const DURATION_MS = 12_000
const AFTER_HEAL_MS = 3_000
const PAUSE_MS = 50
const CALL_MS = 1_000
const ASK_MS = 5_000
const MAX_BYTES = 16 * 1024 * 1024
const MIN_OUTAGE_MS = 1_000
const MARGIN_MS = 300
/** A server without a quorum records nothing for this long after its start, as it waits for the cluster's time. */
const UNRECORDED_MS = 3_000

/**
 * Excluded faults: clock leaps and freezes corrupt all timestamps, and client-side network faults look like outages but
 * are not.
 */
const NEVER: ReadonlySet<FaultKind> = new Set<FaultKind>([
  ...(['clock-leap', 'clock-drift', 'clock-freeze', 'unaware-leader', 'rivals'] as const),
  // Wall clock faults are excluded too: with few servers left, a wrong clock can become the cluster's median time.
  ...(['wall-jump', 'wall-offset', 'wall-strobe'] as const),
  ...(['cut-client', 'slow-reader'] as const),
])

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
 * Allows only one power loss at a time, because the event history is replicated but never fsynced. Other crashes become
 * process kills.
 */
function limitPowerLosses(plan: readonly Fault[], servers: number): readonly Fault[] {
  let wholeMs = 0
  return plan.map((fault) => {
    if (fault.kind !== 'crash' && fault.kind !== 'crash-in-recovery') return fault
    const { params, atMs, untilMs } = fault
    const isAlone = servers > 1 && atMs >= wholeMs && !('targets' in params && params.targets.length > 1)
    const keepWrites = params.keepWrites || !isAlone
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

export const OUTAGE_HISTORY: Scenario = {
  name: 'outage-history',
  summary: 'servers report write outages: each outage that clients saw, and no other',
  draw(seed, changes) {
    const workload = { servers: SIZES[seed % SIZES.length] as number, clients: 1, durationMs: DURATION_MS, ...changes }
    const drawn = drawCase(seed, workload, NEVER)
    const hasWrongClock = seed % CLOCK_CASES === 0 && drawn.workload.servers >= 3
    const plan = hasWrongClock ? withWrongClock(seed, drawn.plan) : limitPowerLosses(drawn.plan, drawn.workload.servers)
    return { ...drawn, plan: keepHistoryWritable(plan, drawn.workload.servers) }
  },
  async run(given, runOptions) {
    const { electionTimeoutMs } = TOPOLOGIES[given.workload.planet ?? 'lan']
    return runCase(given, runOptions, { electionTimeoutMs }, (stage) => {
      const tried = [...stage.cluster.servers]
      const seen = SPACES.map((space): WitnessNotes => ({
        space,
        tried,
        acknowledgedMs: [],
        lateMs: [],
        unseenMs: [],
        origins: [],
      }))
      let reported: ReadonlyMap<string, SpaceReport> = new Map()
      let events: ClusterHistory['events'] = []
      const resumedMs: number[] = []
      for (const server of tried) noteShortPauses(stage, server, resumedMs)
      return {
        clients: Object.fromEntries(
          tried.flatMap((server) =>
            seen.map((notes) => [`witness-${server.name}-${notes.space}`, async () => write(stage, server, notes)]),
          ),
        ),
        afterHealMs: AFTER_HEAL_MS,
        async settle(members) {
          const history = await historyOf(stage, members)
          reported = outagesIn(history)
          events = history.events
        },
        check() {
          const limits = { leastMs: MIN_OUTAGE_MS, marginMs: MARGIN_MS, toleranceMs: 1_000 + electionTimeoutMs }
          const problems = seen.flatMap((notes) => {
            const { space, acknowledgedMs, lateMs, unseenMs } = notes
            const { number, outages = [], leaderCrashesMs = [] } = { ...reported.get(space) }
            const committedMs = number === undefined ? [] : stage.cluster.commitTimesMs(number)
            const observations = { acknowledgedMs, lateMs, committedMs, unseenMs, told: outages, ...limits }
            const unrecordedMs = new Set(unrecordedWritesMs(notes, events))
            const recordedMs = acknowledgedMs.filter((ms) => !unrecordedMs.has(ms))
            // Servers record no stall or pause under a second, so the crash or resumption that ends one divides the gap.
            const recordable = {
              acknowledgedMs: recordedMs,
              committedMs: [...committedMs, ...leaderCrashesMs, ...resumedMs],
            }
            if (checkOutages({ ...observations, ...recordable }).length === 0) return []
            return checkOutages(observations).map((problem) => `${problem} (${space})`)
          })
          const answered = seen.reduce((sum, { acknowledgedMs }) => sum + acknowledgedMs.length, 0)
          return { answered, problems, tally: { outages: reported.get('default')?.outages.length ?? 0 } }
        },
      }
    })
  },
}

type WitnessNotes = {
  readonly space: string
  /** The servers that clients call; excludes those that join later. */
  readonly tried: readonly SimServer[]
  readonly acknowledgedMs: number[]
  readonly lateMs: number[]
  readonly unseenMs: number[]
  /** For an available space: which incarnation sent each acknowledgement, and which were running then. */
  readonly origins: { readonly atMs: number; readonly by: string | undefined; readonly running: readonly string[] }[]
}

/** Collects the times at which the server resumes from a pause that is too short to be recorded. */
function noteShortPauses(stage: Stage, { process }: SimServer, resumedMs: number[]): void {
  const { simulation } = stage
  let pausedMs = 0
  const sample = (): void => {
    if (!process.paused && pausedMs > 0 && pausedMs < MIN_OUTAGE_MS + MARGIN_MS) resumedMs.push(simulation.nowMs)
    pausedMs = process.paused ? pausedMs + PAUSE_MS : 0
    if (stage.running || pausedMs > 0) simulation.at(simulation.nowMs + PAUSE_MS, sample)
  }
  sample()
}

function incarnationOf(server: SimServer): string | undefined {
  const identity = server.running && identityOf(server)
  return identity && `${identity.member}.${identity.incarnation}`
}

/** The times of the writes that may have been stored by a short incarnation that left no event. */
function unrecordedWritesMs({ origins }: WitnessNotes, events: ClusterHistory['events']): readonly number[] {
  const recorded = new Set(events.map(({ run }) => run))
  const replicas = new Set(events.flatMap(({ type, run }) => (type === 'serves' ? [run] : [])))
  const unrecorded = new Set(origins.flatMap(({ running }) => running.filter((run) => !recorded.has(run))))
  return [...unrecorded].flatMap((run) => {
    const during = origins.filter(({ running }) => running.includes(run))
    const isShort = (during.at(-1)?.atMs ?? 0) - (during[0]?.atMs ?? 0) < UNRECORDED_MS
    return isShort ? during.filter(({ by = '' }) => !replicas.has(by)).map(({ atMs }) => atMs) : []
  })
}

/** Writes to one server continuously. Records acknowledgement times, and times at which no server was running. */
async function write(stage: Stage, server: SimServer, notes: WitnessNotes): Promise<void> {
  const { space, tried, lateMs, unseenMs } = notes
  const { simulation } = stage
  const name = `witness-${server.name}-${space}`
  const { world } = simulation.process(name)
  const whole = connectClient(world, { endpoints: [server.address], timeoutMs: CALL_MS })
  if (space !== 'default') await make(stage, whole, space)
  const put = writerOf(whole, space)
  for (let number = 1; stage.running; number++) {
    await simulation.sleep(PAUSE_MS)
    if (!stage.does(name, number)) continue
    const sentMs = simulation.nowMs
    try {
      await put(name, String(number))
      if (simulation.nowMs - sentMs > MARGIN_MS) lateMs.push(simulation.nowMs)
      notes.acknowledgedMs.push(simulation.nowMs)
      if (space !== AVAILABLE) continue
      const running = tried.flatMap((one) => incarnationOf(one) ?? [])
      notes.origins.push({ atMs: simulation.nowMs, by: incarnationOf(server), running })
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
      const isAnyUp = tried.some(({ process, removed }) => process.running && !process.paused && !removed)
      // Servers that joined later have no witnesses, and may be a quorum by themselves.
      const leader = stage.cluster.leader()
      if (!isAnyUp || (leader !== undefined && !tried.includes(leader))) unseenMs.push(simulation.nowMs)
    }
  }
  whole.close()
}

function writerOf(client: Client, space: string): (name: string, value: string) => Promise<unknown> {
  if (space === AVAILABLE) {
    const values = client.space(space, { kind: 'available' })
    return async (name, value) => values.register(name).put(value)
  }
  const strong = space === 'default' ? client : client.space(space)
  return async (name, value) => strong.put(name, value)
}

/** Creates the space, retrying until it exists. All clients race to do so. */
async function make(stage: Stage, client: Client, space: string): Promise<void> {
  for (let isThere = false; stage.running && !isThere;) {
    isThere = await client.spaces.create(space, { kind: space === AVAILABLE ? 'available' : 'strong' }).then(
      () => true,
      (error: unknown) => error instanceof SkeinError && error.code === 'space-exists',
    )
    await stage.simulation.sleep(PAUSE_MS)
  }
}

type SpaceReport = {
  readonly number: number
  readonly outages: readonly Interval[]
  readonly leaderCrashesMs: readonly number[]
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

/** Each space's outages, in simulated time. */
function outagesIn(history: ClusterHistory): ReadonlyMap<string, SpaceReport> {
  const { outages, leaderships, downtimes } = incidentReportOf(history)
  const crashed = leaderships.filter(({ leader, toMs }) =>
    downtimes.some(({ server, fromMs }) => server === leader && fromMs === toMs),
  )
  const crashesIn = (number: number): readonly number[] =>
    crashed.filter(({ spaces }) => spaces.includes(number)).map(({ toMs }) => toMs - EPOCH_MS)
  const gaps = outages.flatMap((outage) => outage.gaps)
  const inSpace = (number: number): readonly Interval[] =>
    gaps
      .filter(({ spaces }) => spaces.includes(number))
      .map(({ fromMs, toMs = history.toMs }) => ({ fromMs: fromMs - EPOCH_MS, toMs: toMs - EPOCH_MS }))
  return new Map(
    Array.from(history.spaces, ([number, { name }]) => [
      name,
      { number, outages: inSpace(number), leaderCrashesMs: crashesIn(number) },
    ]),
  )
}
