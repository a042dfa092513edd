/** Runs random workflows with backlogs, crashes and a deploy. Their effects must be those of some run of the interpreter. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createSimCluster, createSimulation, type Simulation } from '../../../lab/index.ts'
import { messageOf } from '../../../platform/base/index.ts'
import { SEED } from '../../../platform/base/property-seed.testkit.ts'
import { asyncContext, yieldMacrotask } from '../../../platform/world/node/index.ts'
import { connectClient, StepError, type Client, type Job, type StepContext, type Tx } from '../../index.ts'
import { violationIn, type Observation } from './interpreter.testkit.ts'
import { CHANNELS, Generator, type Program, type Workflow } from './programs.testkit.ts'

const WORKFLOWS = 100
const ROUNDS = 12
const STOP_MS = 60_000
const COMMAND = `SKEIN_SEED=${SEED} npm test -- steps-oracle`
/** Longer than all waits of a workflow in a row. */
const FINISH_MS = 600_000

type Instance = { readonly simulation: Simulation; readonly client: Client; readonly isDeployed: boolean }

const viewsOf = (client: Client, id: string) => ({
  history: client.with<Observation>({ prefix: `history/${id}/` }),
  inbox: client.with<number>({ prefix: `inbox/${id}/` }),
})

const RUNS = { ifPassed: 'run' } as const

async function handle({ simulation, client, isDeployed }: Instance, job: Job<Workflow>): Promise<string> {
  const { history, inbox } = viewsOf(client, job.id)
  const write = (tx: Tx, name: string): void => tx.do(history.op.put(name, { type: 'wrote', name }))
  const work = async (
    step: StepContext,
    { type, name, ms }: Extract<Program, { name: string; ms: number }>,
  ): Promise<void> => {
    await simulation.sleep(ms)
    if (type === 'failing') step.fail('broken', { final: true })
    if (type === 'flaky' && step.attempt === 1) step.fail('busy', { delayMs: ms === 20 ? 6_000 : 500 })
    return step.transact((tx) => write(tx, name))
  }
  const consume = async (tx: Tx, name: string, channel: number): Promise<unknown> => {
    const [event] = await tx.range(inbox, { prefix: `${channel}/`, limit: 1 })
    if (event !== undefined) tx.do(inbox.op.delete(event.key))
    write(tx, name)
    return event
  }
  // A call that follows a removed step cannot be told from that step under a new name.
  const change = JSON.stringify(job.value).includes('"removed"') && isDeployed ? RUNS : {}
  const run = async (program: Program): Promise<unknown> => {
    switch (program.type) {
      case 'step':
      case 'flaky':
      case 'failing':
        return job.step(program.name, async (step) => work(step, program), change)
      case 'added':
      case 'removed':
        return isDeployed === (program.type === 'added') && job.step(program.name, () => undefined, RUNS)
      case 'sleep':
        return job.sleep(program.name, program.ms, change)
      case 'wait':
        return job.waitFor(program.name, async (tx) => consume(tx, program.name, program.channel), {
          ...change,
          timeoutMs: program.ms,
        })
      case 'io':
        return simulation.sleep(program.ms)
      case 'progress':
        return job.progress(50)
      case 'join':
        return background
      case 'done':
      case 'thrown':
        return undefined
      case 'sequence':
        return run(program.first).then(async () => run(program.second))
      case 'catch':
        return run(program.first).catch(async (error: unknown) => thrownBy(error) && run(program.second))
      case 'finally':
        try {
          return await run(program.first)
        } finally {
          await run(program.second)
        }
      case 'race':
      case 'all':
        return combine(program)
      default:
        return program satisfies never
    }
  }
  const combine = async ({
    type,
    name,
    isNative,
    branches,
    sequels,
  }: Extract<Program, { isNative: boolean }>): Promise<unknown> => {
    const bodies = branches.map((branch, i) => async () => run(branch).then(() => i))
    if (type === 'all') return isNative ? Promise.all(bodies.map(async (body) => body())) : job.all(name, bodies)
    const winner = isNative
      ? await Promise.race(bodies.map(async (body) => body()))
      : (await job.race(name, Object.fromEntries(bodies.entries()))).value
    return run(sequels[winner] as Program)
  }
  const background: Promise<unknown> = run(job.value.background)
  return run(job.value.main).then(() => 'done', thrownBy)
}

function thrownBy(error: unknown): string {
  if (error instanceof StepError) return 'thrown'
  throw error
}

test('random workflows have the effects of a plain interpreter', async () => {
  const simulation = createSimulation({ seed: SEED, yieldMacrotask })
  const { endpoints } = createSimCluster(simulation, 1, {})
  const connect = (name: string): Client =>
    connectClient({ ...simulation.process(name).world, asyncContext }, { endpoints })
  const { random } = simulation.process('generator').world
  const generator = new Generator(() => random.fraction())
  const workflows = Array.from({ length: WORKFLOWS }, () => generator.workflow())
  let executions = 0
  const startWorker = (round: number) => {
    const instance = { simulation, client: connect(`worker-${round}`), isDeployed: round >= ROUNDS / 3 }
    const options = { concurrency: generator.pick(10, WORKFLOWS, WORKFLOWS), ttlSeconds: 2, onError: () => undefined }
    const worker = instance.client
      .queue<Workflow>('q')
      .work(async (job) => ++executions && handle(instance, job), options)
    return { ...instance, worker }
  }
  await simulation.runAsync(async () => {
    await simulation.sleep(3_000)
    const client = connect('producer')
    const queue = client.queue<Workflow>('q')
    const ids = await queue.pushMany(workflows, { attempts: 100, keepResult: '1d', each: (_, i) => ({ id: `w${i}` }) })
    let sent = 100_000
    const send = async (id: string): Promise<unknown> => {
      await simulation.sleep(3_000 * random.fraction())
      const { history, inbox } = viewsOf(client, id)
      const channel = Math.floor(CHANNELS * random.fraction())
      const key = `${channel}/${sent++}`
      return client
        .txn()
        .do(inbox.op.put(key, 1), history.op.put(key, { type: 'sent', channel }), queue.op.wake(id))
        .commit()
    }
    for (let round = 0; round < ROUNDS; round++) {
      const instance = startWorker(round)
      const sending = Promise.all(ids.filter(() => generator.pick(true, false)).map(send))
      await simulation.sleep(generator.pick(200, 4_000, 8_000) * random.fraction())
      if (generator.pick(true, false))
        assert.ok(
          await Promise.race([instance.worker.stop().then(() => true), simulation.sleep(STOP_MS)]),
          `${COMMAND}\na run hangs`,
        )
      instance.client.close()
      await sending
    }
    const last = startWorker(ROUNDS)
    const deadlineMs = simulation.nowMs + FINISH_MS
    const violations: string[] = []
    for (const [i, id] of ids.entries()) {
      const ending = await queue
        .result(id, { timeoutMs: Math.max(1_000, deadlineMs - simulation.nowMs) })
        .catch(messageOf)
      const entries = (await viewsOf(client, id).history.scan().all()).toSorted((a, b) => a.modRevision - b.modRevision)
      const history = entries.flatMap(({ value, version }) => Array.from({ length: version }, () => value))
      const violation = violationIn(workflows[i] as Workflow, history, ending)
      if (violation !== undefined)
        violations.push(
          `${id}: ${violation}\n${entries.map(({ key }) => key).join(' ')}\n${JSON.stringify(workflows[i])}`,
        )
    }
    for (const one of [last.client, client]) one.close()
    const [shortest] = violations.toSorted((a, b) => a.length - b.length)
    assert.ok(shortest === undefined, `${COMMAND}\n${violations.length} violations, such as ${shortest}`)
    assert.ok(executions > 3 * WORKFLOWS, 'too few replays')
  })
})
