/**
 * Producers and workers that err: their clocks are wrong, they know one endpoint, and they hand jobs to transactions of
 * another space. A call may fail, but:
 *
 * - `job-lost`: every acknowledged job runs in its own queue;
 * - `job-early`: none runs before its delay has passed;
 * - `schedule-postponed`: no worker moves a schedule's next tick into the future.
 */
import { connectClient, type Client, type JobQueue } from '../../../client/index.ts'
import type { Stage } from '../../run-case.ts'
import { connectImperfect } from '../imperfect-client.ts'
import type { OperationContext, ScenarioTemplate } from '../scenario-template.ts'
import { createSpaceWithRetries } from '../space-plan.ts'
import { eventually, insist } from './retry.ts'

export const ERRANDS: string = 'errands'
const OTHER_SPACE = 'elsewhere'
const QUEUE = 'errands'
const TICKS = 'ticks'
const DELAY_MS = 2_500
const TICK_MS = 1_000
/** A client's estimate of the servers' time is off by up to half of a slow round trip. */
const TOLERANCE_MS = 1_100
/** Beyond this, a server's clock counts as wrong. */
const MAX_ERROR_MS = 100
const SAMPLE_MS = 20

type State = {
  readonly stage: Stage
  /** By value: the simulated time before which an acknowledged job must not run. */
  readonly acknowledged: Map<string, number>
  /** By value: when a job first ran. */
  readonly ran: Map<string, number>
  /** The servers whose clocks were ever wrong. CONSISTENCY-7 promises nothing about times if that is more than one. */
  readonly wrongClocks: Set<string>
  readonly problems: string[]
  readonly tally: { refused: number; delayed: number }
  worker: Client | undefined
  isOver: boolean
}

export const IMPERFECT_CLIENTS: ScenarioTemplate<State, readonly [stage: Stage]> = {
  name: 'imperfect',
  summary: 'clients with wrong clocks, one endpoint, or jobs for another space lose no job and run none early',
  begin: (stage) => ({
    stage,
    acknowledged: new Map(),
    ran: new Map(),
    wrongClocks: new Set(),
    problems: [],
    tally: { refused: 0, delayed: 0 },
    worker: undefined,
    isOver: false,
  }),
  async prepare(client, state, sleep) {
    const { simulation, cluster, access } = state.stage
    const root = connectClient(simulation.process('settle').world, { ...cluster.access, endpoints: cluster.endpoints })
    await createSpaceWithRetries(root, OTHER_SPACE, {}, sleep).finally(() => root.close())
    await client.queue(TICKS).schedules.set(TICKS, { everyMs: TICK_MS }, '')
    const { world } = simulation.process('errand-worker')
    state.worker = connectClient(world, { ...access, endpoints: cluster.endpoints })
    for (const space of [state.worker, state.worker.space(OTHER_SPACE)])
      space
        .queue<string>(QUEUE)
        .work(
          async ({ value }) => Promise.resolve(void state.ran.set(value, state.ran.get(value) ?? simulation.nowMs)),
          { onError: () => undefined },
        )
    void sampleClocks(state)
  },
  async act(turn, state) {
    const client = connectImperfect(state.stage, `${turn.id.replace(/-\d+$/, '')}-imperfect`, turn.fraction)
    const kind = turn.fraction(4)
    try {
      if (kind < 0.5) await pushDelayed(turn, client, state)
      else if (kind < 0.85) await pushElsewhere(turn, client, state)
      else await fireTicks(turn, client)
    } finally {
      client.close()
    }
  },
  async settle(client, state) {
    const { stage, acknowledged, ran, problems } = state
    // A majority of wrong clocks may postpone a delayed job for long.
    const isDue = (dueMs: number): boolean => dueMs === 0 || state.wrongClocks.size <= 1
    const missing = (): readonly string[] =>
      Array.from(acknowledged).flatMap(([value, dueMs]) => (isDue(dueMs) && !ran.has(value) ? [value] : []))
    if (!(await eventually(stage, () => missing().length === 0)))
      problems.push(`job-lost: ${missing().join(', ')} never ran`)
    const { nextMs = 0 } = (await insist(stage, async () => client.queue(TICKS).schedules.get(TICKS))) ?? {}
    const aheadMs = nextMs - stage.simulation.process('settle').world.clock.wallMs()
    if (aheadMs > TICK_MS + TOLERANCE_MS && state.wrongClocks.size <= 1)
      problems.push(`schedule-postponed: the next tick is in ${Math.round(aheadMs)} ms`)
    state.isOver = true
    state.worker?.close()
  },
  tally: ({ tally }) => tally,
  check({ acknowledged, ran, wrongClocks, problems }) {
    const early = Array.from(acknowledged).filter(
      ([value, dueMs]) => (ran.get(value) ?? Infinity) < dueMs - TOLERANCE_MS,
    )
    const tooSoon = early.map(
      ([value, dueMs]) => `job-early: ${value} ran at ${ran.get(value)}, and was due at ${dueMs}`,
    )
    return wrongClocks.size <= 1 ? [...problems, ...tooSoon] : problems
  },
}

async function sampleClocks(state: State): Promise<void> {
  const { simulation, cluster } = state.stage
  const { clock } = simulation.process('settle').world
  for (; !state.isOver; await simulation.sleep(SAMPLE_MS))
    for (const { name, process } of cluster.servers) {
      // Cluster time follows a leap of the leader's monotonic clock, whatever the others say.
      if (Math.abs(process.clock.localMs(simulation.nowMs) - simulation.nowMs) > MAX_ERROR_MS)
        for (const server of cluster.servers) state.wrongClocks.add(server.name)
      if (Math.abs(process.world.clock.wallMs() - clock.wallMs()) > MAX_ERROR_MS) state.wrongClocks.add(name)
    }
}

async function pushDelayed({ id, fraction, passedMs }: OperationContext, client: Client, state: State): Promise<void> {
  const queue: JobQueue<string> = client.queue(QUEUE)
  const [dueMs, options] = [passedMs() + DELAY_MS, { delayMs: DELAY_MS }]
  if (fraction(5) < 0.5) await queue.push(id, options)
  else await client.writeMany([queue.op.push(id, options)])
  state.acknowledged.set(id, dueMs)
  state.tally.delayed++
}

/** The transaction's space has workers only for the queue `errands`. */
async function pushElsewhere({ id, integer }: OperationContext, client: Client, state: State): Promise<void> {
  const spaces = [client, client.space(OTHER_SPACE), client.space('default')]
  const [from = client, to = client] = [spaces[integer(5, 3)], spaces[integer(6, 2)]]
  // Nobody works in `default`, so all its jobs must be refused.
  const name = from === spaces[2] && integer(7, 2) === 0 ? 'unknown' : QUEUE
  const commit = to.txn().do(from.queue<string>(name).op.push(id)).commit()
  await commit.catch((error: unknown) => {
    if (error instanceof Error && error.message.includes('cannot span spaces')) state.tally.refused++
    throw error
  })
  state.acknowledged.set(id, 0)
}

async function fireTicks({ sleep }: OperationContext, client: Client): Promise<void> {
  client.queue(TICKS).work(async () => Promise.resolve(), { onError: () => undefined })
  await sleep(TICK_MS)
}
