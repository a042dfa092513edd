/**
 * Rebalances placement groups, on the leader of the object metadata space, using the same placement planner as spaces
 * do. Moves are planned in bulk, because a server may be in all 256 groups, and each round replans from the current
 * state.
 */
import type { AnyFailure, Done, MemberId } from '../../platform/base/index.ts'
import { groupId, ok, whenAll, DEFAULT_REPLICAS } from '../../platform/base/index.ts'
import type { SpaceRecord } from '../../protocol/wire/index.ts'
import type { StepDone, Task, Tasks, Uptime } from '../../platform/tasks/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { CapacityTracker } from './capacity.ts'
import type { PlacementMap } from './placement-map.ts'
import { afterPlanned } from './records.ts'
import { type Plan, type Capacity, createReplicaAges } from '../../cluster/placement/index.ts'

const POLL_MS = 2_000
/** The poll interval while replicas are moving, so that the next moves start promptly. */
const MOVING_MS = 200
/** How often free space is polled when nothing is moving. Replicas are moved off full disks. */
const CAPACITY_POLL_MS = 30_000
/**
 * The delay after changing replica sets, so that the placement map's watch delivers the change before the next
 * rebalancing round.
 */
const WATCH_DELAY_MS = 50

export type RebalancerContext = {
  readonly world: Pick<World, 'clock'>
  readonly tasks: Tasks
  readonly uptime: Uptime
  readonly map: Pick<PlacementMap, 'all' | 'get' | 'change'>
  readonly leads: () => boolean
  /**
   * Calls back once this server knows the current members. With a stale list, the planner would evict the replicas of
   * servers that have joined since, and place replicas on servers that were drained or removed.
   */
  readonly confirmMembers: (done: Done<void>) => void
  /** See `closing.ts`. */
  readonly passFence: (done: Done<number, AnyFailure>) => void
  readonly capacities: Pick<CapacityTracker, 'poll'>
  /** Plans the next replica changes. `ageMs` returns how long a replica has been in its replica set. */
  readonly plan: (
    spaces: readonly SpaceRecord[],
    ageMs: (replica: MemberId) => number,
    room?: Capacity,
  ) => readonly Plan[]
}

export function rebalanceGroups(context: RebalancerContext): Task {
  const { world, tasks, map, leads, confirmMembers, passFence, capacities, plan } = context
  const { clock } = world
  const ages = createReplicaAges(() => clock.monotonicMs(), context.uptime)
  let polledMs = Number.NEGATIVE_INFINITY

  const planned = (room?: Capacity): readonly Plan[] => {
    const spaces = map.all().map(({ number, revision, copies }) => ({
      number: groupId(number),
      name: '',
      wanted: DEFAULT_REPLICAS,
      version: revision,
      copies,
      founders: [],
    }))
    return plan(spaces, ages.ageMs, room)
  }

  const step = (done: StepDone): void => {
    const groups = map.all()
    const now = clock.monotonicMs()
    ages.update(groups)
    if (!leads()) return done()
    const isMoving = groups.some(({ copies }) => copies.some(({ state }) => state === 'joining'))
    if (!isMoving && planned().length === 0 && now < polledMs + CAPACITY_POLL_MS) return done()
    polledMs = now
    return capacities.poll((room) =>
      confirmMembers((confirmed) => {
        if (!confirmed.ok) return done(confirmed)
        if (planned(room).length === 0) return done(ok(), isMoving ? MOVING_MS : POLL_MS)
        return passFence((fence) => (fence.ok ? applyPlans(planned(room), fence.value, done) : done(fence)))
      }),
    )
  }

  const applyPlans = (plans: readonly Plan[], fence: number, stepDone: StepDone): void => {
    if (plans.length === 0) return stepDone(ok(), MOVING_MS)
    const done = whenAll(plans.length, (result) => stepDone(result, WATCH_DELAY_MS))
    for (const { space, copies } of plans) {
      const group = map.get(space.number)
      if (group === undefined) done()
      else map.change(group, afterPlanned(group, copies), done, fence)
    }
    return undefined
  }

  const moving = tasks.begin({ name: 'move-files', everyMs: POLL_MS, step })
  moving.wake()
  return moving
}
