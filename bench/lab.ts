/**
 * Measures simulator speed on one core: five servers, ten clients at ten operations per simulated second, all fault
 * kinds, all history checkers and consensus invariants. Rates are given per CPU time of the thread and per wall time.
 * The first seed is shown separately, because the JIT is cold.
 */
import {
  type Case,
  drawCall,
  drawPlan,
  drawsOf,
  perform,
  runCase,
  type ScenarioRun,
  SCENARIOS,
  several,
  type Stage,
  type TraceKind,
} from '../src/lab/index.ts'
import {
  checkLinearizable,
  checkRevisions,
  problemsOf,
  createHistory,
  type HistoryRecorder,
} from '../src/lab/checkers/index.ts'
import { startCampaign, traceHashOf } from '../src/cli/lab/lab-campaign.ts'
import { RUN_LIMIT_MS } from '../src/cli/lab/lab-thread.ts'
import { connectClient } from '../src/client/index.ts'
import { yieldMacrotask } from '../src/platform/world/node/index.ts'
import { processorMs } from './thread-cpu-time.ts'

const SERVERS = 5
const CLIENTS = 10
const PACE_HZ = 10
const KEYS = 10
const FIRST_FAULT_MS = 1_500
const FAULTY_MS = 60_000
const SMOKE_MS = 5_000
const HEALED_MS = 2_500
const CLIENT_TIMEOUT_MS = 3_000
/** The first seeds of a process only warm it up. The others are measured. */
const WARMING_SEEDS = 3
const MEASURED_SEEDS = 5

/**
 * Tuned like the scenario `kv`, so that one minute covers log compaction, segment rotation, snapshots and hash checks.
 */
const SERVER = {
  tuning: { checkpointBytes: 8_192, checkpointDelayMs: 300, segmentBytes: 65_536, keepEntries: 64 },
  autoCompaction: { mode: 'periodic', retentionMs: 2_000 },
  corruptCheckMs: 700,
} as const

type Rates = {
  readonly simulatedMs: number
  readonly events: number
  readonly processorMs: number
  readonly clockMs: number
}

export async function benchLab(isSmoke: boolean): Promise<void> {
  const durationMs = isSmoke ? SMOKE_MS : FAULTY_MS
  const seeds = isSmoke ? 2 : WARMING_SEEDS + MEASURED_SEEDS
  console.log(
    `Node.js ${process.versions.node}: ${SERVERS} servers, ${CLIENTS} clients at ${PACE_HZ} operations a simulated second each, all kinds of faults that seeds draw`,
  )
  const measured: Rates[] = []
  for (let seed = 1; seed <= seeds; seed++) {
    const [processor, clock] = [processorMs(), performance.now()]
    const { simulatedMs, events } = await runSeed(seed, durationMs)
    const took = { processorMs: processorMs() - processor, clockMs: performance.now() - clock }
    const rates = { simulatedMs, events, ...took }
    if (seed === 1) console.log(`first seed: ${describe([rates])}`)
    if (isSmoke || seed > WARMING_SEEDS) measured.push(rates)
  }
  console.log(`${isSmoke ? 'all' : 'warm'} seeds: ${describe(measured)}`)
  await countKinds(seeds, durationMs)
}

/**
 * Runs fixed seeds in one thread and measures process CPU time, including JIT and GC. Two builds that print the same
 * trace hash did the same work.
 */
export async function benchScenarios(rounds: number, names: readonly string[]): Promise<void> {
  const scenarios = names.length > 0 ? names : SCENARIOS.map(({ name }) => name)
  const spentMs = new Map<string, number>()
  let before = process.cpuUsage()
  const { outcomes } = await startCampaign({
    scenarios,
    firstSeed: 1,
    from: 0,
    to: rounds * scenarios.length,
    runLimitMs: RUN_LIMIT_MS,
    limitMs: Number.POSITIVE_INFINITY,
    workers: 1,
    verifyAll: false,
    before: [],
    onOutcome({ scenario }) {
      const { user, system } = process.cpuUsage(before)
      before = process.cpuUsage()
      spentMs.set(scenario, (spentMs.get(scenario) ?? 0) + (user + system) / 1_000)
    },
    onFailure: ({ scenario, seed, problems }) => console.log(`${scenario} ${seed}: ${problems.join('; ')}`),
  }).done
  const print = (name: string, runs: typeof outcomes, ms: number): void => {
    const perHour = Math.round((runs.length / ms) * 3_600_000).toLocaleString('en')
    console.log(`${name}: ${(ms / 1_000).toFixed(1)} s, ${perHour} seeds an hour, trace ${traceHashOf(runs)}`)
  }
  let totalMs = 0
  for (const [name, ms] of spentMs) {
    const runs = outcomes.filter(({ scenario }) => scenario === name)
    print(name, runs, ms)
    totalMs += ms
  }
  print('all', outcomes, totalMs)
}

async function runSeed(seed: number, durationMs: number, onKind?: (kind: TraceKind) => void): Promise<ScenarioRun> {
  const given: Case = {
    seed,
    plan: drawPlan({ seed, servers: SERVERS, fromMs: FIRST_FAULT_MS, untilMs: durationMs, share: 1 }),
    workload: { servers: SERVERS, clients: CLIENTS, durationMs },
  }
  const listener = onKind && { onEvent: ({ kind }: { readonly kind: TraceKind }) => onKind(kind) }
  const run = await runCase(given, { yieldMacrotask, ...listener }, SERVER, (stage) => {
    const history = createHistory()
    return {
      clients: several(CLIENTS, 'client', async (name) => work(stage, history, name)),
      afterHealMs: HEALED_MS,
      check() {
        const operations = history.operations()
        const { verdict } = checkLinearizable(operations)
        const problems = [
          ...problemsOf(checkRevisions(operations)),
          ...(verdict === 'yes' ? [] : [`linearizable: ${verdict}`]),
        ]
        return { answered: history.answered, problems }
      },
    }
  })
  for (const problem of run.problems) console.log(`seed ${seed}: ${problem}`)
  return run
}

/** Runs one client. Its n-th operation starts in the n-th 100 ms slot, or when the previous one completes. */
async function work(stage: Stage, history: HistoryRecorder, name: string): Promise<void> {
  const { seed, simulation, cluster } = stage
  const draws = drawsOf(seed, 'client', name)
  const client = connectClient(simulation.process(name).world, {
    endpoints: cluster.endpoints,
    timeoutMs: CLIENT_TIMEOUT_MS,
  })
  let lastSeen: string | undefined
  for (let n = 0; stage.running; n++) {
    const item = n * 4
    const atMs = ((n + draws.fraction(item)) * 1_000) / PACE_HZ
    await simulation.sleep(Math.max(0, atMs - simulation.nowMs))
    if (!stage.does(name, n)) continue
    const call = drawCall(draws, item + 1, `${name}-${n}`, lastSeen)
    const answer = await perform(client, { history }, name, `k${draws.integer(item + 2, KEYS)}`, call)
    if (call.type === 'get') lastSeen = answer?.value
  }
  client.close()
}

/** Counts trace events by kind, in a separate unmeasured run. */
async function countKinds(seed: number, durationMs: number): Promise<void> {
  const counts = new Map<TraceKind, number>()
  const run = await runSeed(seed, durationMs, (kind) => void counts.set(kind, (counts.get(kind) ?? 0) + 1))
  const perSecond = (count: number): string => ((count * 1_000) / run.simulatedMs).toFixed(0)
  const kinds = [...counts].sort(([, a], [, b]) => b - a).map(([kind, count]) => `${kind} ${perSecond(count)}`)
  console.log(`events in a simulated second: ${perSecond(run.events)} (${kinds.join(', ')})`)
  console.log(`operations: ${perSecond(run.operations.length)}, ${perSecond(run.answered)} answered`)
}

function describe(all: readonly Rates[]): string {
  const sum = (of: (rates: Rates) => number): number => all.reduce((total, rates) => total + of(rates), 0)
  const simulatedSeconds = sum((rates) => rates.simulatedMs) / 1_000
  const events = sum((rates) => rates.events)
  const by = (ms: number): readonly [string, string] => [
    ((simulatedSeconds / ms) * 1_000).toFixed(1),
    Math.round((events / ms) * 1_000).toLocaleString('en'),
  ]
  const [processor, clock] = [by(sum((rates) => rates.processorMs)), by(sum((rates) => rates.clockMs))]
  return `${processor[0]} simulated seconds and ${processor[1]} events a second (by the clock ${clock[0]} and ${clock[1]})`
}
