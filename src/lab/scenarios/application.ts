/**
 * Scenario for application primitives under restarts and membership changes. Rate limiters run under the fault plan.
 * Job queues and locks run after healing, under targeted faults that must not cause long waits.
 */
import type { RateLimiter } from '../../client/index.ts'
import { CLOCK_FAULTS } from '../faults/clocks.ts'
import { checkLimit, type Limit, type LimitedCall } from '../checkers/index.ts'
import type { Stage } from '../run-case.ts'
import { drawCase, type Scenario } from '../scenario.ts'
import { checkIdleWorkers } from './application-idle-workers.ts'
import { checkJobs } from './application-jobs.ts'
import { checkLocks } from './application-locks.ts'
import { isUnknownOutcome, scenarioFrom, type ScenarioTemplate, type OperationContext } from './scenario-template.ts'

const WORKLOAD = { servers: 3, clients: 4, durationMs: 6_000, planet: 'lan' } as const
/** Range of intervals between membership changes. */
const CHANGES_MS = [1_000, 3_000] as const
const KINDS = ['fixed', 'sliding', 'bucket'] as const
/**
 * Rate limits to test, in calls per window. A sliding window with a small limit records each call's time; one with a
 * larger limit does not.
 */
const SIZES = [4, 1, 16, 17, 40] as const
const WINDOW_MS = 1_000
/** A client reads the servers' clock in whole milliseconds, and to within a round trip of this scenario's LAN. */
const CLOCK_ERROR_MS = 3

const limitsOf = (seed: number): readonly Limit[] =>
  KINDS.map((kind, i) => ({ kind, limit: SIZES[(seed + i) % SIZES.length] as number, windowMs: WINDOW_MS }))

type State = {
  readonly stage: Stage
  readonly calls: ReadonlyMap<Limit, LimitedCall[]>
  readonly problems: string[]
}

const TEMPLATE: ScenarioTemplate<State, readonly [stage: Stage]> = {
  name: 'application',
  summary: 'rate limits over many windows, jobs with lost responses, and contended locks, during failovers',
  begin: (stage) => ({ stage, calls: new Map(limitsOf(stage.seed).map((limit) => [limit, []])), problems: [] }),
  async act(turn, { calls }) {
    const [limit, seen] = Array.from(calls)[turn.integer(0, calls.size)] ?? []
    if (limit === undefined || seen === undefined) return
    // Call the rate limiter in bursts, since one call at a time would never exhaust a large limit.
    const count = 1 + turn.integer(1, Math.ceil(limit.limit / 2))
    await Promise.all(Array.from({ length: count }, async () => take(turn, limit, seen)))
  },
  async settle(_client, { stage, problems }, _sleep, servers) {
    problems.push(...(await checkJobs(stage)))
    if (problems.length === 0) problems.push(...(await checkIdleWorkers(stage, servers)))
    if (problems.length === 0) problems.push(...(await checkLocks(stage, servers)))
  },
  check: ({ calls, problems }) => [
    ...problems,
    ...Array.from(calls).flatMap(([limit, seen]) => checkLimit(limit, seen, CLOCK_ERROR_MS)),
  ],
}

async function take({ client, id, wallMs }: OperationContext, limit: Limit, calls: LimitedCall[]): Promise<void> {
  const limiter: RateLimiter = client.rateLimiter(limit.kind, limit)
  const beganMs = wallMs()
  const note = (allowed: boolean | undefined): void => void calls.push({ by: id, beganMs, endedMs: wallMs(), allowed })
  try {
    const { allowed } = await limiter.take('all')
    note(allowed)
  } catch (error) {
    if (isUnknownOutcome(error)) note(undefined)
    throw error
  }
}

const drawn = scenarioFrom(TEMPLATE)

export const APPLICATION: Scenario = {
  ...drawn,
  // No clock faults: rate limit windows follow the clocks, so the checker could not decide.
  draw: (seed, changes) => drawCase(seed, { ...WORKLOAD, ...changes }, CLOCK_FAULTS, CHANGES_MS),
}
