/**
 * The load balancer. On the home group's leader, it feeds the servers' reports to the planner
 * (placement/load-planner.ts) and writes its steps to the catalogue. The groups carry them out as they do any other.
 *
 * All its state is advice, and is lost with the leadership. A wrong view causes needless steps, never unsafe ones.
 */
import { Metrics, whenAll, type Done, type MemberId, type Metric } from '../../../platform/base/index.ts'
import type { StepDone } from '../../../platform/tasks/index.ts'
import { spaceNameOf } from '../../../replication/replica/index.ts'
import { encodeSpaceChange, type SpaceChange } from '../../../protocol/wire/index.ts'
import { loadTuningOf } from '../../member/index.ts'
import type { ClusterLoad, CountGate, LoadInput, LoadPlanner, LoadStep } from '../../placement/index.ts'
import {
  clusterLoadOf,
  createLoadPlanner,
  createMoveRoom,
  isBraking,
  planLoadMove,
  randomReplicaId,
} from '../../placement/index.ts'
import type { SpacesContext } from '../context.ts'
import type { ReplicaRebalancer } from '../replica-rebalancer.ts'
import { REPORT_EVERY_MS } from '../reports.ts'
import type { ShardSplits } from '../sharding/split-requests.ts'

const MAX_STEPS_AT_ONCE = 16

export interface LoadBalancer {
  /** Undefined unless this server leads the home group, at the feature level `loads`. */
  view(): ClusterLoad | undefined
  /** Returns the gate for one round of planning, or undefined if load is not considered. */
  readonly gate: () => CountGate | undefined
  metrics(): readonly Metric[]
}

export function startLoadBalancer(
  context: SpacesContext,
  rebalancer: Pick<ReplicaRebalancer, 'sites' | 'capacity' | 'ageMs'>,
  splits: ShardSplits,
): LoadBalancer {
  const { member, home, served, reports } = context
  const { world, options, tasks } = member
  const { timeFactor } = loadTuningOf(options)
  const stepCounts = { leader: 0, replica: 0, split: 0 }
  let current: { readonly term: number; readonly planner: LoadPlanner } | undefined

  const currentPlanner = (): LoadPlanner | undefined => {
    const { role, term } = home.status()
    if (role !== 'leader') current = undefined
    else if (current?.term !== term)
      current = { term, planner: createLoadPlanner(world.clock.monotonicMs(), timeFactor) }
    return current?.planner
  }
  const currentInput = (): LoadInput => ({
    nowMs: world.clock.monotonicMs(),
    sites: rebalancer.sites(),
    spaces: home.spaces(),
    reportOf: (server) => reports.of(server)?.load,
    leaderOf: served.leaderOf,
  })

  const step = (ended: StepDone): void => {
    const planner = currentPlanner()
    if (planner === undefined) return ended()
    const input = currentInput()
    planner.observe(input)
    if (isBraking(input.sites)) return ended()
    const takeRoom = createMoveRoom({ ...input, ageMs: rebalancer.ageMs, capacity: rebalancer.capacity })
    const steps = planner.plan({ ...input, takeRoom }, MAX_STEPS_AT_ONCE)
    if (steps.length === 0) return ended()
    const done = whenAll(steps.length, ended)
    for (const loadStep of steps) {
      const load = input.reportOf(loadStep.from)?.load ?? 0
      startStep(context, splits, loadStep, (result) => {
        if (result.ok) {
          stepCounts[loadStep.type]++
          recordStep(context, loadStep, load)
        }
        done(result)
      })
    }
    return undefined
  }
  // A World that measures no CPU time has no load to balance.
  if (world.cpu !== undefined) {
    const everyMs = REPORT_EVERY_MS * timeFactor
    tasks.begin({ name: 'balance-load', everyMs, backoff: { firstMs: everyMs, longestMs: everyMs }, step })
  }

  return {
    view() {
      const planner = currentPlanner()
      if (planner === undefined) return undefined
      const input = currentInput()
      return clusterLoadOf(input, world.cpu && planner.lastStepMs(input.nowMs))
    },
    gate: () => world.cpu && currentPlanner()?.gate(currentInput()),
    metrics() {
      const metrics = new Metrics()
      const help = 'Leader transfers, replica moves and splits that this server began for load, as the home leader.'
      for (const [step, count] of Object.entries(stepCounts))
        metrics.counter('skein_load_steps_total', help, count, { step })
      return metrics.list
    },
  }
}

function startStep(
  { member, home, served }: SpacesContext,
  splits: ShardSplits,
  step: LoadStep,
  done: Done<unknown>,
): void {
  const { world, settings } = member
  const deadlineMs = world.clock.monotonicMs() + settings.requestTimeoutMs
  const write = (change: SpaceChange, then: Done<unknown>): void =>
    home.propose({ kind: 'space', bytes: encodeSpaceChange(change), session: undefined, deadlineMs }, then)
  const { number, version, wanted } = step.space
  const prefer = (server: MemberId, then: Done<unknown>): void => write({ type: 'prefer', number, server }, then)
  switch (step.type) {
    case 'leader':
      return prefer(step.to, done)
    case 'replica': {
      const copies = planLoadMove(step.space.copies, step.from, step.to, () => randomReplicaId(world))
      const leads = served.leaderOf(step.space) === step.from
      // The weight that was planned with includes the leader's work, which must not fall to another replica.
      return write({ type: 'place', number, version, wanted, copies }, (placed) =>
        placed.ok && leads ? prefer(step.to, () => done(placed)) : done(placed),
      )
    }
    case 'split':
      return splits.cut({ name: spaceNameOf(step.space), at: step.at, why: 'load' }, undefined, deadlineMs, done)
    default:
      return step satisfies never
  }
}

function recordStep({ member: { world, directory, eventHistory } }: SpacesContext, step: LoadStep, load: number): void {
  const fields = {
    step: step.type,
    space: step.space.name,
    from: directory.nameOf(step.from),
    ...(step.type !== 'split' && { to: directory.nameOf(step.to) }),
    load: Number(load.toFixed(2)),
    weight: Number(step.weight.toFixed(2)),
  }
  world.diagnostics.log('info', 'load-step', fields)
  eventHistory.record({ type: 'relieved', ...fields })
}
