/**
 * Runs random sequences of steps, waits and maps with failures, lost claims and lost responses. Each body must run as
 * often as the manual says, and at that time. `../steps-oracle/` covers their nesting.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkCases } from '../../../platform/base/cases.testkit.ts'
import { asyncContext } from '../../../platform/world/node/index.ts'
import type { Job } from '../../index.ts'
import { runScene } from '../../simulated.testkit.ts'
import { CHILD_QUEUES, drawCall, drawCrashes, drawMap, JOB_ATTEMPTS } from './calls-model.testkit.ts'
import type { Child, Context, Event, ModelCall } from './calls-model.testkit.ts'
import { stepsSceneOf } from './steps.testkit.ts'

const JOBS = 10
const MAX_EXECUTIONS = 40
const LONGEST_MS = 120_000
/** For requests, and the backoff of a resent checkpoint. */
const SLACK_MS = 280
/** One more than a checkpoint has children, and than the first read of a journal has steps. */
const [LARGE_MAP, LONG_JOURNAL] = [51, 33]

type Shared = Omit<Context, 'id' | 'name' | 'note'>

function drawWorkflow(shared: Shared, index: number) {
  const { simulation } = shared.scene
  const id = `job-${index}`
  const events: Event[] = []
  let lastMs: number | undefined
  const note = (text: string): void => {
    events.push({ text, afterMs: simulation.nowMs - (lastMs ?? simulation.nowMs) })
    lastMs = simulation.nowMs
  }
  const calls = shared.dice.list(3, 4, (i): ModelCall => {
    const context = { ...shared, id, name: `call-${i}`, note }
    if (index === 0 && i === 0) return drawMap(context, LARGE_MAP)
    return index === 1 && i === 0 ? drawCrashes(context, LONG_JOURNAL) : drawCall(context)
  })
  const returned = (i: number, value: unknown): string => `call-${i} returned ${JSON.stringify(value)}`
  // A replay adds an event only if it gets another value.
  const noteOnce = (text: string): unknown => events.some((event) => event.text === text) || note(text)
  let executions = 0
  const handle = async (job: Job<unknown>): Promise<void> => {
    if (++executions > MAX_EXECUTIONS) return job.fail('the job makes no progress', { final: true })
    noteOnce('started')
    for (const [i, { run }] of calls.entries()) noteOnce(returned(i, await run(job)))
    return undefined
  }
  const check = (): void => {
    const expected = [
      { text: 'started', afterMs: 0 },
      ...calls.flatMap((call, i) => call.events.concat({ text: returned(i, call.value), afterMs: call.lastsMs })),
    ]
    const rounded = events.map(({ text, afterMs }, i) => {
      const dueMs = expected[i]?.afterMs ?? 0
      return { text, afterMs: Math.abs(afterMs - dueMs) <= SLACK_MS ? dueMs : afterMs }
    })
    assert.deepEqual({ id, events: rounded }, { id, events: expected })
  }
  return { id, handle, check, writes: calls.flatMap(({ writes }) => writes) }
}

async function checkWorkflows(shared: Shared): Promise<void> {
  const { clients, client, data, queue, simulation, work } = shared.scene
  const workflows = Array.from({ length: JOBS }, (_, i) => drawWorkflow(shared, i))
  work(async (job) => workflows[job.value as number]?.handle(job), { concurrency: 2 * JOBS })
  const runChild = async ({ value: { key, ms, fails } }: Job<Child>): Promise<string> => {
    await Promise.all([data.put(key, 1), simulation.sleep(ms)])
    return fails ? Promise.reject(new Error(key)) : key
  }
  for (const name of CHILD_QUEUES) clients[0].queue<Child>(name).work(runChild, { concurrency: 64, onError() {} })
  for (const [i, { id }] of workflows.entries()) await queue.push(i, { id, attempts: JOB_ATTEMPTS, backoffMs: 0 })

  const endMs = simulation.nowMs + LONGEST_MS
  do await simulation.sleep(1_000)
  while (simulation.nowMs < endMs && (await client.range({ prefix: 'q/about/', countOnly: true })).count > 0)
  for (const { check } of workflows) check()
  const written = (await data.scan().all()).map(({ key, version }) => [key, version])
  const expected = workflows.flatMap(({ writes }) => writes).toSorted()
  assert.deepEqual(
    written,
    expected.map((key) => [key, 1]),
    'each write commits once',
  )
  assert.equal(new Set(shared.idempotencyKeys.values()).size, shared.idempotencyKeys.size)
  assert.deepEqual(await shared.scene.keysOfRuns(), [])
  for (const name of CHILD_QUEUES) assert.equal((await client.range({ prefix: `${name}/results/` })).count, 0)
}

test('each call of a workflow runs as often as promised, and on time', async () => {
  const reaches = [
    ['throws', 'delays', 'gives up', 'hangs', 'handled', 'dead'],
    ['loses its claim', 'loses its header', 'loses its record'],
    ['sleep and wake', 'sleep and promote', 'map interrupted', 'map resent', 'race', 'all'],
    ['event woken', 'event polled', 'event unnoticed', 'event late'],
  ].flat()
  await checkCases({ word: 'steps/model', count: 1, reaches }, async (dice, reach) =>
    runScene(
      async (scene) => checkWorkflows({ scene: stepsSceneOf(scene), dice, reach, idempotencyKeys: new Map() }),
      {},
      { asyncContext },
    ),
  )
})
