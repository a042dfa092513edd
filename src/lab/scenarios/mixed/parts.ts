/** Starts one workload or operator of a mix, on a stage of its own that names it in its problems and its tally. */
import { SkeinError } from '../../../platform/base/index.ts'
import { SPACE_METADATA } from '../../../protocol/wire/index.ts'
import type { Interval } from '../../checkers/index.ts'
import { inPart } from '../../problems.ts'
import type { ScenarioHooks, Stage } from '../../run-case.ts'
import { drawsOf } from '../../sim/keyed-random.ts'
import { abandon, perform } from './command.ts'
import type { MixedOperator, OperatorStage, WorkloadData } from './operator.ts'
import type { Activity } from './pairs.ts'
import { insist } from './retry.ts'
import { SET_UP_MS } from './shape.ts'
import { APPLICATION_USER } from './users.ts'
import type { MixedRun, MixedWorkload, WorkloadHooks } from './workload.ts'

export type RunningWorkload = Activity & {
  readonly data: WorkloadData
  readonly hooks: WorkloadHooks
  readonly settlesLast: boolean
}

export type RunningOperator = Activity & {
  readonly clients: ScenarioHooks['clients']
  readonly settle: () => Promise<void>
  readonly tally: Readonly<Record<string, number>>
}

/** Rounds start within this time after the set-up. It is fixed, so that shortening a run does not move them. */
const ACTIVE_MS = 5_000
const POLL_MS = 100

function stageOf(stage: Stage, part: string, own: Partial<Pick<Stage, 'access' | 'does'>>): Stage {
  return {
    ...stage,
    access: stage.cluster.access,
    ...own,
    get running() {
      return stage.running
    },
    problems: { push: (...found) => stage.problems.push(...found.map((problem) => inPart(part, problem))) },
  }
}

export function startWorkload(
  stage: Stage,
  workload: MixedWorkload,
  given: MixedRun,
  sharedSpace: string,
): RunningWorkload {
  const { name, data = { kind: 'strong', name: sharedSpace } } = workload
  const { simulation, cluster } = stage
  const isOfUser = workload.data === undefined || (workload.permitsUser === true && given.mix.hasUsers === true)
  const access = {
    ...cluster.access,
    ...(isOfUser && cluster.access.auth !== undefined && { auth: APPLICATION_USER }),
    ...(data.kind === 'strong' && data.name !== 'default' && { metadata: { [SPACE_METADATA]: data.name } }),
  }
  /** From its first operation to its last. */
  const span = { fromMs: Number.POSITIVE_INFINITY, toMs: Number.NEGATIVE_INFINITY }
  const does: Stage['does'] = (client, operation) => {
    if (!stage.does(client, operation)) return false
    span.fromMs = Math.min(span.fromMs, simulation.nowMs)
    span.toMs = simulation.nowMs
    return true
  }
  const hooks = workload.start(stageOf(stage, name, { access, does }), given)
  const spans: (typeof span)[] = []
  const check: WorkloadHooks['check'] = () => {
    const { answered, problems = [], tally = {} } = hooks.check()
    if (answered > 0) spans.push(span)
    const isIdle = answered === 0 && given.only === undefined
    const all = isIdle ? [...problems, 'coverage: no operation got a response, so nothing was tested'] : problems
    return {
      answered,
      problems: all.map((problem) => inPart(name, problem)),
      tally: Object.fromEntries(
        Object.entries({ answered, ...tally }).map(([what, count]) => [`${name} ${what}`, count]),
      ),
    }
  }
  return {
    name,
    spans,
    data: { ...data, workload: name, revertible: hooks.revertible, checkRestored: hooks.checkRestored },
    hooks: { ...hooks, check },
    settlesLast: workload.settlesLast === true,
  }
}

export function startOperator(
  common: Pick<OperatorStage, 'stage' | 'mix' | 'shared' | 'workloads' | 'client'>,
  operator: MixedOperator,
): RunningOperator {
  const { name, rounds = 1 } = operator
  const stage = stageOf(common.stage, name, {})
  const { simulation } = stage
  const spans: Interval[] = []
  const tally: Record<string, number> = {}
  const drawn = new Map<string, number>()
  let round = 0
  let skippedRound: number | undefined
  let lastRefusal = 'it ran none'
  let hasFailed = false
  // Each round has its own streams, so that the shrinker can drop an earlier one.
  const draw = (purpose: string): number => {
    const subject = `${round} ${purpose}`
    const item = drawn.get(subject) ?? 0
    drawn.set(subject, item + 1)
    return drawsOf(stage.seed, `operator ${name}`, subject).fraction(item)
  }
  const report = (problem: string): void => {
    hasFailed = true
    stage.problems.push(problem)
  }
  const count = (what: string): void => void (tally[`${name} ${what}`] = (tally[`${name} ${what}`] ?? 0) + 1)
  const hooks = operator.start({
    ...common,
    stage,
    draw,
    report,
    count,
    pick: <T>(purpose: string, choices: readonly T[]) => choices[Math.floor(draw(purpose) * choices.length)] as T,
    insist: async (call) => insist(stage, call),
    skip(reason) {
      skippedRound = round
      count(`skipped (${reason})`)
    },
    abandon: async (command, steps) => abandon({ stage, name, draw, report, count }, command, steps),
    async perform(command) {
      const result = await perform({ stage, name, draw, report, count }, command)
      count(result.type)
      if (command.isAuxiliary === true || result.type === 'stuck') return result
      if (result.type === 'done' || (await command.tookEffect?.(result.error, result.wasInterrupted)) === true)
        spans.push(...result.spans)
      else lastRefusal = `${command.title}: ${result.error.code}: ${result.error.message}`
      return result
    },
  })
  const reporting = async (work: () => Promise<void> | undefined): Promise<void> => {
    try {
      await work()
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
      report(`alive: a call of the operator or its model fails: ${error.code}: ${error.message}`)
    }
  }
  const main = async (): Promise<void> => {
    for (round = 1; round <= rounds; round++) {
      const atMs = SET_UP_MS + ((round - 1 + draw('start')) * ACTIVE_MS) / rounds
      await simulation.sleep(Math.max(0, atMs - simulation.nowMs))
      if (stage.does(name, round)) await reporting(async () => hooks.act(round))
    }
    // A run in which every command was refused has tested nothing. Try again without faults, then after the repairs.
    for (const isTime of [() => simulation.nowMs > stage.workloadEndMs, () => !stage.running]) {
      if (spans.length > 0 || hasFailed) return
      while (!isTime()) await simulation.sleep(POLL_MS)
      if (!stage.does(name, round)) return
      await reporting(async () => hooks.act(round))
      round++
    }
    if (spans.length === 0 && !hasFailed && skippedRound !== round - 1)
      report(`coverage: no command took effect, even without faults: ${lastRefusal}`)
  }
  return { name, spans, tally, clients: { [name]: main }, settle: async () => reporting(async () => hooks.settle?.()) }
}
