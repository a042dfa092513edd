/** A transaction's operations on one job act as they would in a transaction each, from every state of the job. */
import assert from 'node:assert/strict'
import { codecs, type Client, type JobQueue, type Operation } from '../../index.ts'
import { clusterTest, type Scene } from '../../simulated.testkit.ts'
import { queueView } from '../key-layout.ts'

type Queue = JobQueue<string>
const id = 'a'
const withOutcome = true

const CALLS: Record<string, (queue: Queue, value: string) => Operation<unknown>> = {
  push: ({ op }, value) => op.push(value, { id, withOutcome }),
  pushLater: ({ op }, value) => op.push(value, { id, delay: '2d', withOutcome }),
  replace: ({ op }, value) => op.push(value, { id, replace: true, withOutcome }),
  replaceLater: ({ op }, value) => op.push(value, { id, replace: true, delay: '3d', withOutcome }),
  follow: ({ op }, value) => op.push(value, { id, replace: true, afterActive: true, delay: '4d' }),
  cancel: ({ op }) => op.cancel(id),
  promote: ({ op }) => op.promote(id),
  wake: ({ op }) => op.wake(id),
}

const STATES: Record<string, (queue: Queue) => Promise<unknown>> = {
  absent: async () => undefined,
  waiting: async (queue) => queue.push('old', { id }),
  delayed: async (queue) => queue.push('old', { id, delay: '1d' }),
  active: async (queue) => queue.push('old', { id }).then(async () => queue.take()),
  async followed(queue) {
    await STATES['active']?.(queue)
    await queue.push('next', { id, replace: true, afterActive: true, delay: '1d' })
  },
  async suspended(queue) {
    const worker = queue.work(async (job) => job.waitFor('never', () => undefined, { timeout: '1d' }))
    await queue.push('old', { id })
    while ((await queue.counts()).delayed === 0) continue
    await worker.stop()
  },
}

/** What is stored under the id, and in how many days it is due. One that is due counts as ready. */
async function contentsOf({ clients: [client], simulation }: Scene, name: string) {
  const nowMs = simulation.process('clock').world.clock.wallMs()
  const entries = await queueView(client, { prefix: `${name}/`, codec: codecs.text })
    .scan()
    .all()
  const valueOf = (section: string) => entries.find(({ key }) => key === `${section}/${id}`)?.value
  const days = entries.flatMap(({ key }) =>
    key.startsWith('due/') ? Math.round((parseInt(key.slice(4)) - nowMs) / 864e5) + 0 : [],
  )
  const isReady = valueOf('jobs') === undefined && days[0] === 0
  if (isReady) return { ready: valueOf('later'), later: undefined, days: [] }
  return { ready: valueOf('jobs'), later: valueOf('later'), days }
}

const commit = async (client: Client, operations: readonly Operation<unknown>[]): Promise<readonly unknown[]> =>
  (
    await client
      .txn()
      .do(...operations)
      .commit()
  ).results

async function compare(scene: Scene, state: string, names: readonly string[]): Promise<void> {
  const [client] = scene.clients
  const what = [state, ...names].join('-')
  const [together, apart] = ['together', 'apart'].map((how) => client.queue(`${what}-${how}`, codecs.text)) as [
    Queue,
    Queue,
  ]
  await Promise.all([together, apart].map(async (queue) => STATES[state]?.(queue)))
  const before = await contentsOf(scene, `${what}-together`)
  const operationsOn = (queue: Queue) => names.map((name, i) => (CALLS[name] ?? assert.fail())(queue, `${name} ${i}`))
  const expected: unknown[] = []
  for (const operation of operationsOn(apart)) {
    expected.push(...(await commit(client, [operation]).catch(({ code }) => [code])))
    // A replaced job is stored as due until the next take, so a promotion would still find it.
    if (
      names.includes('promote') &&
      (await contentsOf(scene, `${what}-apart`)).ready !== undefined &&
      state !== 'followed' &&
      state !== 'active'
    )
      await apart.promote(id)
  }
  const actual = await commit(client, operationsOn(together)).catch(({ code }) => code)
  const hasWorker = state === 'active' || state === 'followed'
  const afterCancel = names.includes('cancel') ? names.slice(names.indexOf('cancel')) : []
  const dropsPush = hasWorker && afterCancel.some((name) => name.startsWith('push'))
  const isRefused = dropsPush || expected.includes('already-exists')
  assert.deepEqual(actual, isRefused ? 'already-exists' : expected, what)
  assert.deepEqual(
    await contentsOf(scene, `${what}-together`),
    isRefused ? before : await contentsOf(scene, `${what}-apart`),
    what,
  )
}

const NAMES = Object.keys(CALLS)

clusterTest('all pairs of job operations act as they would in order', async (scene) => {
  for (const state of Object.keys(STATES))
    for (const first of NAMES) await Promise.all(NAMES.map(async (second) => compare(scene, state, [first, second])))
})

clusterTest('longer sequences of job operations act as they would in order', async (scene) => {
  const { random } = scene.simulation.process('dice').world
  const pick = (all: readonly string[]): string => all[Math.floor(random.fraction() * all.length)] as string
  const sequences = Array.from({ length: 120 }, () => [
    pick(Object.keys(STATES)),
    ...[0, 1, 2, 3].map(() => pick(NAMES)),
  ])
  for (const [state = '', ...names] of new Map(sequences.map((one) => [one.join(), one])).values())
    await compare(scene, state, names)
})

clusterTest('equal ids are deduplicated in a transaction function, a nesting and a completion', async (scene) => {
  const [client] = scene.clients
  const [restock, orders] = [client.queue<number>('restock'), client.queue<number>('orders')]
  const pushes = (name: string) => [1, 2].map((n) => restock.op.push(n, { id: name }))
  const same = restock.op.push(1, { id: 'same' })
  await client.transact((tx) => tx.do(...pushes('function')))
  await commit(client, [same, same])
  await commit(
    client,
    pushes('nested').map((push) => client.txn().do(push).nested()),
  )
  const seen: number[] = []
  const worker = orders.work(async (job) => {
    seen.push(job.value)
    const next = (n: number, replace = false) => orders.op.push(n, { id: job.id, replace })
    if (job.value === 0) return [next(1), next(2), pushes('returned'), client.txn().do(...pushes('returned'))]
    return job.value === 1 ? [next(3), next(4, true)] : [next(5), orders.op.cancel(job.id)]
  })
  await orders.push(0, { id: 'chain', attempts: 1 })
  await scene.simulation.sleep(10_000)
  await worker.stop()
  assert.deepEqual([seen, await orders.size(), (await orders.counts()).dead], [[0, 1, 4], 0, 0])
  const jobs = await Promise.all(['function', 'same', 'nested', 'returned'].map(async (name) => restock.get(name)))
  assert.deepEqual([jobs.map((job) => job?.value), await restock.size()], [[1, 1, 1, 1], 4])
})

clusterTest('a sequence is planned again if a worker takes the job meanwhile', async ({ clients, simulation }) => {
  const outcomes = new Set<boolean>()
  for (let round = 0; round < 120; round++) {
    const [queue, other] = clients.map((client) => client.queue<string>(`q${round}`)) as [Queue, Queue]
    await other.push('warm-up').then(async () => (await other.take()).complete())
    await queue.push('old', { id })
    const last = round % 2 === 0 ? queue.op.push('new', { id, withOutcome }) : queue.op.promote(id)
    const [results, taken] = await Promise.all([
      simulation
        .sleep(Math.max(0, 6 - round / 10))
        .then(async () => commit(clients[0], [queue.op.cancel(id), last]).catch(({ code }) => code)),
      simulation.sleep(Math.max(0, round / 10 - 6)).then(async () => other.tryTake()),
    ])
    const isCancelled = taken?.value !== 'old'
    outcomes.add(isCancelled)
    const withPush = isCancelled ? [true, { id, isNew: true }] : 'already-exists'
    assert.deepEqual(results, round % 2 === 0 ? withPush : [isCancelled, false], `round ${round}`)
  }
  assert.equal(outcomes.size, 2)
})
