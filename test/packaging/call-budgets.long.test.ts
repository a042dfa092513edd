/**
 * Budgets for the JavaScript calls of one awaited operation, so that a feature cannot add work to every operation
 * unnoticed. Before raising one, find the new calls with `npm run bench -- cost --detail`, and time them.
 */
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { startCounting } from '../../bench/cost/coverage.ts'
import { countCalls, startApplication, THIS_CHECKOUT } from '../../bench/cost/meters.ts'
import { OPERATION_NAMES, type OperationName } from '../../bench/cost/operations.ts'
import { runScene } from '../../src/client/simulated.testkit.ts'

const CALLS: Readonly<Record<OperationName, number>> = {
  get: 730,
  page: 8_550,
  put: 1_810,
  transact: 3_600,
  job: 8_990,
  'job-id': 11_430,
  'job-group': 11_600,
  'job-delay': 10_970,
  'lone-group': 11_740,
}
const SLACK = 1.1
const STREAM = { jobs: 200, callsPerJob: 11_570 } as const
/** The simulator's own files. */
const SIMULATOR = /^lab\/|\.testkit\.js /

function assertWithinBudget(t: TestContext, name: string, calls: number, budget: number): void {
  t.diagnostic(`${name}: ${calls} calls`)
  assert.ok(calls <= budget * SLACK, `${name} makes ${calls} calls, over 10 % more than ${budget}`)
  assert.ok(calls > budget / 2, `${name} makes only ${calls} calls: lower its budget, or repair the meter`)
}

test('each operation stays within its budget of calls', async (t) => {
  const application = await startApplication('calls', THIS_CHECKOUT, 1)
  t.after(async () => application.stop())
  for (const name of OPERATION_NAMES)
    assertWithinBudget(t, name, (await countCalls(application, name)).total, CALLS[name])
})

// In real time, the machine's speed would decide how many jobs share a take.
test('a job in a simulated stream of awaited pushes stays within its budget of calls', async (t) => {
  const takeCalls = await startCounting()
  await runScene(async ({ simulation, clients: [client] }) => {
    const queue = client.queue<number>('stream')
    let completed = 0
    queue.work(async () => undefined, {
      concurrency: 48,
      onEvent: ({ type }) => void (completed += Number(type === 'completed')),
    })
    const stream = async (): Promise<void> => {
      for (let i = 0; i < STREAM.jobs; i++) await queue.push(i, { attempts: 3, backoffMs: 500 })
      await simulation.sleep(100)
    }
    await stream()
    await takeCalls()
    await stream()
    const own = Object.entries(await takeCalls()).filter(([where]) => !SIMULATOR.test(where))
    const total = own.reduce((sum, [, count]) => sum + count, 0)
    assert.equal(completed, 2 * STREAM.jobs)
    assertWithinBudget(t, 'a job in a stream', Math.round(total / STREAM.jobs), STREAM.callsPerJob)
  })
})
