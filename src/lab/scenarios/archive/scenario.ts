/**
 * The scenario `archive`: a single server with continuous backup loses disks, is deployed and copied, and its bucket
 * fails. `steps.ts` has what happens, and checks each restore. At the end `audit.ts` checks every cut, and some moments
 * of the retention are restored.
 */
import { rangesOf, soleMember, survey } from '../../../ops/archive/index.ts'
import { describeAbortedRun, inPart, unexpectedCrashes } from '../../problems.ts'
import type { Case, Scenario, ScenarioRun } from '../../scenario.ts'
import { drawsOf } from '../../sim/keyed-random.ts'
import { simulationOf, type ScenarioRunOptions } from '../../sim/simulation.ts'
import { Application, Halt } from './application.ts'
import { audit } from './audit.ts'
import { CHUNK_BYTES, findJobProblem, LANES, setUp, work } from './lanes.ts'
import { Site, type SiteOptions } from './site.ts'
import { awaitArchived, STEPS, type ArchiveStage } from './steps.ts'

const STEPS_PER_SEED = 7
const MAX_STEP_MS = 400_000
const MOMENTS = 3
/** A write has a cut within this time, on a machine that is not paused. */
const CUT_WITHIN_MS = 150
const JOBS_MS = 60_000

export const ARCHIVE: Scenario = {
  name: 'archive',
  summary: 'a server with continuous backup loses disks, is deployed and copied, and its bucket fails',
  steps: Object.keys(STEPS),
  draw(seed, changes = {}) {
    const { backup = {} } = optionsOf(seed)
    const possible = Object.keys(STEPS).filter((name) => STEPS[name]?.needs?.({ to: '', ...backup }) !== false)
    const draws = drawsOf(seed, 'archive', 'steps')
    const steps = Array.from(
      { length: STEPS_PER_SEED },
      (_, at) => possible[draws.integer(at, possible.length)] as string,
    )
    return { seed, plan: [], workload: { clients: LANES.length, durationMs: 2_000, steps, ...changes, servers: 1 } }
  },
  run,
}

/** Even seeds hand over, and every sixth has a target without conditional writes. */
function optionsOf(seed: number): SiteOptions {
  const draws = drawsOf(seed, 'archive', 'options')
  let item = 0
  const either = <T>(one: T, other: T): T => (draws.integer(item++, 2) === 0 ? one : other)
  const files = { inlineBytes: 1_024, chunkBytes: CHUNK_BYTES, blockBytes: 1_024, ...either({}, { packFromBytes: 1 }) }
  return {
    engine: seed % 7 === 0 ? 'memory' : 'lmdb',
    backup: {
      handOver: seed % 2 === 0,
      singleWriter: seed % 6 === 5,
      keepMs: either(10_000, 3_600_000),
      minImageBytes: either(200_000, 2_000_000),
    },
    tuning: {
      keepEntries: 20,
      maxHeldLogBytes: either(4_000_000, 1e9),
      segmentBytes: 262_144,
      checkpointDelayMs: either(100, 20_000),
      stepsPerSlice: either(8, 1_000),
      files,
    },
  }
}

async function run({ seed, workload }: Case, runOptions: ScenarioRunOptions): Promise<ScenarioRun> {
  const { steps = [], durationMs, only } = workload
  const simulation = simulationOf({ seed, ...runOptions })
  const options = optionsOf(seed)
  const site = new Site(simulation, options)
  const problems = new Set<string>()
  const operations: string[] = []
  const tally: Record<string, number> = {}
  let phase = 'first-start'
  const report = (problem: string): void => {
    simulation.announce(problem)
    problems.add(inPart(phase, problem))
  }
  const count = (what: string, more = 1): void => void (tally[what] = (tally[what] ?? 0) + more)
  const application = new Application(site, report)
  let drawn = 0
  const below = (limit: number): number => simulation.draws('archive', phase).integer(drawn++, limit)
  const stage: ArchiveStage = {
    site,
    application,
    machine: site.addMachine(),
    safe: [],
    blindSpots: [],
    faultEndMs: 0,
    below,
    count,
  }
  const play = async (): Promise<void> => {
    await startStore(stage)
    for (const [number, name] of steps.entries()) {
      if (only?.includes(`platform:${number}`) === false) continue
      ;[phase, drawn] = [name, 100 * number]
      operations.push(`platform:${number}`)
      await simulation.sleep(500 + below(durationMs))
      await STEPS[name]?.run(stage)
      count(name)
    }
    phase = 'at-rest'
    await checkAtRest(stage)
    await writeAfterLastHole(stage)
    const { problem, cuts } = await audit(site, application)
    count('cuts', cuts)
    if (problem !== undefined) report(problem)
    await checkMoments(stage)
  }
  await simulation
    .runAsync(play, { untilMs: (steps.length + 2) * MAX_STEP_MS })
    .catch((error: unknown) => report(error instanceof Halt ? error.message : describeAbortedRun(error)))
  count('pruned files', site.bucket.uploads.size - site.bucket.files.size)
  return {
    traceHash: simulation.traceHash(),
    problems: [...unexpectedCrashes(simulation), ...problems],
    operations,
    faults: {},
    answered: application.acknowledged.length,
    tally,
    engine: options.engine ?? 'lmdb',
    elections: 0,
    events: simulation.events,
    simulatedMs: simulation.nowMs,
  }
}

async function startStore(stage: ArchiveStage): Promise<void> {
  const { site, application, machine } = stage
  await site.init()
  await site.start(machine)
  const client = site.connect(machine)
  await setUp(client)
  client.close()
  await awaitArchived(stage)
  application.run(machine)
}

/** Once the target works, the archive catches up, and its newest moment has everything. */
async function checkAtRest(stage: ArchiveStage): Promise<void> {
  const { site, application } = stage
  site.bucket.failureOdds = 0
  await site.simulation.sleep(2_000)
  await application.halt(false)
  await awaitArchived(stage)
  const { machine } = await site.restore()
  await site.start(machine, { backup: undefined })
  await application.check(
    machine,
    application.positions,
    application.positions.map((position) => position + 1),
    'archived-is-kept',
  )
  const client = site.connect(machine)
  const worker = work(client)
  const deadlineMs = site.simulation.nowMs + JOBS_MS
  for (let problem; (problem = await findJobProblem(client)) !== undefined; await site.simulation.sleep(500))
    if (site.simulation.nowMs > deadlineMs) throw new Halt(`jobs-once: ${problem}`)
  await worker.stop()
  client.close()
  site.kill(machine)
}

/**
 * Gives `checkMoments` writes in a restorable range. The image that ends a hole waits for the objects of the outage
 * (ARCHIVE-27), so every earlier write may be in that hole (ARCHIVE-5), or pruned (ARCHIVE-25).
 */
async function writeAfterLastHole(stage: ArchiveStage): Promise<void> {
  const { site, application, machine } = stage
  application.run(machine)
  await site.simulation.sleep(1_000)
  await application.halt(false)
  await awaitArchived(stage)
}

/** A moment that `backup list` offers has the writes before it, and no later one. */
async function checkMoments(stage: ArchiveStage): Promise<void> {
  const { site, application, blindSpots, below, count } = stage
  // It would prune meanwhile.
  await site.stop(stage.machine)
  const member = soleMember(await survey(site.filesOn(site.addMachine())))
  const { ranges = [] } = member === undefined ? {} : await rangesOf(member)
  // ARCHIVE-25. The first image precedes the first write.
  const oldestMs = member?.images[0]?.atMs ?? Infinity
  const retentionStartMs = application.wallMs - (site.backup.keepMs ?? Infinity)
  const keptSinceMs = Math.max(retentionStartMs, application.acknowledged[0]?.beganMs ?? 0)
  if (oldestMs > keptSinceMs)
    throw new Halt(`keeps-retention: the oldest image is of ${oldestMs}, after ${keptSinceMs}`)
  count('holes', Math.max(0, ranges.length - 1))
  const offered = application.acknowledged.filter(
    ({ acknowledgedMs: ms }) =>
      ranges.some(({ fromMs, toMs }) => fromMs <= ms && ms + CUT_WITHIN_MS <= toMs) &&
      blindSpots.every(([fromMs, toMs]) => ms + CUT_WITHIN_MS < fromMs || ms > toMs),
  )
  if (offered.length === 0) throw new Halt(`coverage: no write is in a restorable range: ${JSON.stringify(ranges)}`)
  for (let moment = 0; moment < MOMENTS; moment++) {
    const write = offered[below(offered.length)] as (typeof offered)[number]
    const atMs = Math.floor(write.acknowledgedMs + CUT_WITHIN_MS)
    const { machine, isInHole } = await site.restore(atMs)
    if (isInHole) throw new Halt(`ranges: ${atMs} is in a restorable range, and in a hole`)
    await site.start(machine, { backup: undefined })
    const begun = application.acknowledged.filter(
      ({ machine, beganMs }) => machine === write.machine && beganMs <= atMs + 1,
    )
    const least = LANES.map((lane) => (lane === write.lane ? write.position + 1 : 0))
    // One more write may be in flight, or have had an unknown outcome.
    const most = LANES.map((lane) => (begun.findLast((ack) => ack.lane === lane)?.position ?? Infinity) + 2)
    await application.check(machine, least, most, 'moment-has-its-writes')
    site.kill(machine)
    count('moments')
  }
}
