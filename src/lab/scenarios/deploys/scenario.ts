/**
 * The scenario `deploys`: a platform grows, restarts, moves and copies an application that embeds its servers. Unlike
 * the operators of other scenarios, it waits for nothing but `readiness()`. `steps.ts` has what it does, and
 * `impatient-steps.ts` what it undoes or gets wrong.
 */
import { SkeinError } from '../../../platform/base/index.ts'
import { describeAbortedRun, inPart, unexpectedCrashes } from '../../problems.ts'
import type { Case, Scenario, ScenarioRun } from '../../scenario.ts'
import { drawsOf } from '../../sim/keyed-random.ts'
import { simulationOf, type ScenarioRunOptions } from '../../sim/simulation.ts'
import { IMPATIENT_STEPS } from './impatient-steps.ts'
import type { Instance } from './instance.ts'
import { holdsPack, isFirstCluster, KIND_NAMES, Ledger, orError, setUp, whyMissing, type KindName } from './ledger.ts'
import { Halt, Platform } from './platform.ts'
import { COMPACTED_WITHIN_MS, STEPS } from './steps.ts'

const STEPS_PER_SEED = 3
/** Only one seed in this many may restart for hours, or have six instances on slow links: each takes minutes to simulate. */
const COSTLY_ODDS = 25
const HOURS_MS = 7_200_000
const MAX_STEP_MS = 1_800_000
const REQUEST_EVERY_MS = 400
const FIRST_OBJECTS = 24
/** After the last step, elections and anti-entropy may take this long. */
const REST_MS = 30_000

export const DEPLOYS: Scenario = {
  name: 'deploys',
  summary: 'a platform grows, moves, restarts and copies embedded servers: nothing is lost, and ready ones work',
  steps: Object.keys(STEPS),
  draw(seed, changes = {}) {
    const draws = drawsOf(seed, 'deploys', 'shape')
    const { servers = draws.integer(0, 2) === 0 ? 1 : 3 } = changes
    const isCostly = draws.integer(1, COSTLY_ODDS) === 0
    const durationMs = isCostly ? HOURS_MS : COMPACTED_WITHIN_MS
    const steps = drawSteps(seed, servers, hasSlowLinks(seed) && !isCostly ? 3 : 6)
    return {
      seed,
      plan: [],
      workload: { servers, clients: 1, durationMs, steps, ...changes },
    }
  },
  run,
}

const hasSlowLinks = (seed: number): boolean => seed % 2 === 1

function drawSteps(seed: number, servers: number, maxSize: number): readonly string[] {
  const draws = drawsOf(seed, 'deploys', 'steps')
  const steps: string[] = []
  for (let size = servers; steps.length < STEPS_PER_SEED;) {
    const possible = Object.keys(STEPS).filter(
      (name) => !steps.includes(name) && (STEPS[name]?.sizeAfter(size) ?? Infinity) <= Math.max(size, maxSize),
    )
    const name = possible[draws.integer(steps.length, possible.length)] as string
    steps.push(name)
    size = STEPS[name]?.sizeAfter(size) ?? size
  }
  return steps
}

type Deployment = {
  readonly platform: Platform
  readonly ledger: Ledger
  readonly report: (problem: string) => void
  readonly onBug: (error: unknown) => void
}

/** Seeds 2 and 3 of every four replace `cluster` with `join` after the first deploy, and 4 to 7 of every eight have users. */
async function run({ seed, workload }: Case, runOptions: ScenarioRunOptions): Promise<ScenarioRun> {
  const { servers, steps = [], durationMs, only } = workload
  const simulation = simulationOf({ seed, ...runOptions })
  const problems = new Set<string>()
  const operations: string[] = []
  const tally: Record<string, number> = {}
  let phase = 'first-deploy'
  const report = (problem: string): void => {
    simulation.announce(problem)
    problems.add(inPart(phase, problem))
  }
  const onBug = (error: unknown): void => report(error instanceof Halt ? error.message : describeAbortedRun(error))
  const platform = new Platform(simulation, hasSlowLinks(seed), onBug)
  const context = { platform, ledger: new Ledger(), report, onBug }
  platform.onAllReady = () => checkReplicated(context)
  platform.onReturned = () => {
    context.ledger.noteReturn()
    tally['returned'] = (tally['returned'] ?? 0) + 1
  }
  platform.hasUsers = seed % 8 >= 4
  platform.checkServing = async (instances, problem) => checkServing(context, instances, problem)
  platform.checkDurable = async () => checkDurable(context)
  const play = async (): Promise<void> => {
    await deployFirst(context, servers)
    if (seed % 4 >= 2) platform.peersIn = 'join'
    platform.isIdle = false
    sendRequests(context, 0)
    for (const [number, name] of steps.entries()) {
      if (only?.includes(`platform:${number}`) === false) continue
      const size = STEPS[name]?.sizeAfter(platform.slots.size)
      if (size === undefined) throw new Halt(`coverage: there is no step ${name} for ${platform.slots.size} instances`)
      phase = name
      operations.push(`platform:${number}`)
      await STEPS[name]?.run(platform, { size, durationMs })
      await platform.awaitAllReady()
      // With all instances up on large disks, nothing is immovable.
      for (const warning of platform.warnings.splice(0))
        if (warning.includes('cannot restore') && !(name in IMPATIENT_STEPS)) report(`repairs: ${warning}`)
      tally[name] = (tally[name] ?? 0) + 1
    }
    phase = 'at-rest'
    platform.isIdle = true
    await checkDurable(context)
    await checkWritable(context)
  }
  await simulation.runAsync(play, { untilMs: (steps.length + 1) * (MAX_STEP_MS + 2 * durationMs) }).catch(onBug)
  return {
    traceHash: simulation.traceHash(),
    problems: [...unexpectedCrashes(simulation), ...problems],
    operations,
    faults: {},
    answered: context.ledger.acknowledged.length,
    tally,
    engine: 'lmdb',
    elections: platform.elections(),
    events: simulation.events,
    simulatedMs: simulation.nowMs,
  }
}

/** Repeats a call until it succeeds. */
async function insist(platform: Platform, problem: string, call: () => Promise<void>): Promise<void> {
  await platform.poll(async () => {
    const error = await orError(call())
    return error instanceof SkeinError ? `${problem}: ${error.message}` : undefined
  }, REST_MS)
}

async function deployFirst({ platform, ledger }: Deployment, servers: number): Promise<void> {
  for (const name of platform.addSlots(servers)) platform.start(name)
  const client = await platform.client()
  await insist(platform, 'set-up', async () => setUp(client, platform.hasUsers))
  const objects = Array.from({ length: FIRST_OBJECTS }, (): KindName[] => ['large', 'packed']).flat()
  for (const kind of [...objects, ...KIND_NAMES])
    await insist(platform, 'set-up', async () => ledger.write(client, kind, servers))
  const hasPack = (): boolean => platform.instances().some(({ machine }) => holdsPack(machine.disk))
  await platform.poll(async () => (hasPack() ? undefined : 'coverage: no object was packed'))
  await platform.awaitAllReady()
}

/** An open loop, because the request of a killed process never returns. */
function sendRequests(context: Deployment, number: number): void {
  const { platform, ledger, report, onBug } = context
  const { simulation } = platform
  simulation.at(simulation.nowMs + REQUEST_EVERY_MS, () => sendRequests(context, number + 1))
  const instances = platform.instances()
  const instance = instances[number % instances.length]
  const client = instance?.client()
  if (platform.isIdle || client === undefined) return
  const request = async (): Promise<void> => {
    if (!(await isFirstCluster(client)))
      return report(`one-cluster: the client of ${instance?.name} reads another cluster`)
    const kind = KIND_NAMES[number % KIND_NAMES.length] as KindName
    // Two newcomers may acknowledge a write of an available space, and then both be discarded.
    const mayBeLost = kind === 'crdt' && platform.newcomers.size > 1 && instance?.wasReady !== true
    return mayBeLost ? undefined : ledger.write(client, kind, platform.slots.size)
  }
  orError(request()).catch(onBug)
}

/** The platform may now discard any disk, so this does not wait for it to choose the wrong one. */
function checkReplicated({ platform, ledger }: Deployment): void {
  const disks = platform.instances().map(({ machine }) => machine.disk)
  const lack = ledger.findUnderReplicated(disks)
  if (lack !== undefined) throw new Halt(`replicated: all instances are ready, but ${lack}`)
}

async function checkDurable({ platform, ledger }: Deployment): Promise<void> {
  const client = await platform.client()
  for (const write of ledger.acknowledged.slice())
    await platform.poll(async () => {
      const why = await whyMissing(client, write)
      return why && `durable: the acknowledged write ${why}`
    }, REST_MS)
}

async function checkServing(
  { platform, ledger }: Deployment,
  instances: readonly Instance[],
  problem: string,
): Promise<void> {
  const client = platform.connect(instances)
  for (const kind of KIND_NAMES)
    await insist(platform, `${problem} the cluster takes no ${kind}`, async () =>
      ledger.write(client, kind, instances.length),
    )
  client.close()
}

/** `server.client` would fail over, and so hide a server that drops writes. */
async function checkWritable({ platform, ledger, report }: Deployment): Promise<void> {
  for (const instance of platform.instances()) {
    const { name } = instance
    const client = platform.connect([instance])
    for (const kind of KIND_NAMES)
      await insist(platform, `writable: ${name} is ready, but takes no ${kind}`, async () =>
        ledger.write(client, kind, 1),
      )
    if (!(await isFirstCluster(client))) report(`one-cluster: ${name} serves another cluster`)
    client.close()
  }
}
