/** Declared schedules, overlap and skipped ticks (SCHEDULE-2 to SCHEDULE-9). */
import assert from 'node:assert/strict'
import type { DeclaredSchedule, JobQueue } from '../../index.ts'
import { clusterTest } from '../../simulated.testkit.ts'
import { queueOf } from '../workers.testkit.ts'

const EVERY = { every: '2s' } as const
const setOf = (...names: string[]): Record<string, DeclaredSchedule<string>> =>
  Object.fromEntries(names.map((name) => [name, { schedule: EVERY, value: name }]))

async function namesOf(queue: JobQueue<string>): Promise<string> {
  const names: string[] = []
  for await (const { name } of queue.schedules.list()) names.push(name)
  return names.join()
}

clusterTest('declare removes only what it has declared, and a lower version nothing', async (scene) => {
  const [client] = scene.clients
  const queue = queueOf(client)
  const revision = async () => (await client.range({ key: 'x' })).header?.revision
  for (const name of ['adopted', 'own']) await queue.schedules.set(name, EVERY, 'by set')
  await queue.schedules.declare(setOf('adopted', 'changed', 'digest', '__proto__'), { version: 1 })
  await queue.schedules.set('changed', EVERY, 'by a user')
  await queue.schedules.declare(setOf('daily'), { version: 2 })
  assert.equal(await namesOf(queue), 'changed,daily,own')
  assert.match(scene.warnings.join(), /^schedule-kept: the schedule changed /)

  const before = await revision()
  await queue.schedules.declare(setOf('daily'), { version: 2 })
  await queue.schedules.declare(setOf('digest'), { version: 1 })
  assert.equal(await revision(), before)
  assert.match(scene.warnings.at(-1) ?? '', /^schedules-outdated/)

  await queue.schedules.set('digest', EVERY, 'digest')
  await queue.schedules.declare({}, { version: 2 })
  assert.equal(await namesOf(queue), 'changed,digest,own', 'a name that it has given up is not its own')
})

clusterTest('a slow older release changes nothing after a newer one has overtaken it', async (scene) => {
  const { simulation, cluster, clients } = scene
  for (const { name } of cluster.servers) {
    const link = simulation.link('ann', name)
    link.profile = { ...link.profile, minMs: 100, typicalMs: 110, tailChance: 0 }
  }
  for (let round = 0; round < 12; round++) {
    const [older, newer] = [clients[0].queue<string>(`q${round}`), clients[1].queue<string>(`q${round}`)]
    await Promise.all([
      older.schedules.declare(setOf('a', 'b'), { version: 1 }),
      simulation.sleep(50 * round).then(async () => newer.schedules.declare(setOf('b', 'c'), { version: 2 })),
    ])
    assert.equal(await namesOf(newer), 'b,c', `round ${round}`)
  }
})

clusterTest('the newest of releases that start at once wins, also after interrupted ones', async (scene) => {
  const { simulation, clients } = scene
  for (let round = 0; round < 30; round++) {
    const [older, newer] = clients.map((client) => client.queue<string>(`q${round}`)) as [
      JobQueue<string>,
      JobQueue<string>,
    ]
    const crash = new AbortController()
    void simulation.sleep(round).then(() => crash.abort())
    await older.schedules.declare(setOf('a', 'b'), { version: 1, signal: crash.signal }).catch(() => undefined)
    await Promise.all([
      older.schedules.declare(setOf('b', 'c', 'd'), { version: 2 }),
      simulation.sleep(round / 2).then(async () => newer.schedules.declare(setOf('d', 'e'), { version: 3 })),
    ])
    assert.equal(await namesOf(newer), 'd,e', `round ${round}`)
  }
})

clusterTest('the next call deletes what an interrupted one has left', async ({ simulation, clients: [client] }) => {
  const seen = new Set<string>()
  for (let round = 0; round < 40; round++) {
    const queue = client.queue<string>(`q${round}`)
    await queue.schedules.declare(setOf('a', 'b'), { version: 1 })
    const crash = new AbortController()
    void simulation.sleep(round).then(() => crash.abort())
    await queue.schedules.declare(setOf('c'), { version: 2, signal: crash.signal }).catch(() => undefined)
    seen.add(await namesOf(queue))
    await queue.schedules.declare(setOf('c'), { version: 2 })
    assert.equal(await namesOf(queue), 'c', `round ${round}`)
  }
  assert.ok(seen.has('b'), 'one was interrupted between its deletions')
})

clusterTest('declare refuses a mistake before it changes anything', async ({ clients: [client] }) => {
  const queue = queueOf(client)
  await queue.schedules.declare(setOf('a'), { version: 1 })
  const valid = { schedule: EVERY, value: '' }
  for (const given of [
    [new Map(), { version: 2 }],
    [Promise.resolve({}), { version: 2 }],
    [[], { version: 2 }],
    [{}],
    [{}, { version: '2' }],
    [{}, { version: 2, force: true }],
    [{ b: '* * * * *' }, { version: 2 }],
    [{ b: { ...valid, attempts: 3 } }, { version: 2 }],
    [{ b: { ...valid, options: { overlaps: true } } }, { version: 2 }],
    [{ b: { ...valid, options: { overlap: 'yes' } } }, { version: 2 }],
    [{ b: valid, c: { ...valid, schedule: 'never' } }, { version: 2 }],
  ])
    await assert.rejects(queue.schedules.declare(...(given as [never, never])), { code: 'invalid-request' })
  assert.equal(await namesOf(queue), 'a')
})

clusterTest('a suspended run skips ticks with a warning, unless they may overlap', async (scene) => {
  const { simulation, clients, warnings } = scene
  const queue = queueOf(clients[0])
  const ticks: Record<string, number[]> = { sleeps: [], 'sleeps-overlap': [], slow: [], 'slow-overlap': [], plain: [] }
  const options = (name: string) => ({ overlap: name.endsWith('overlap') })
  for (const name of Object.keys(ticks).slice(0, -1)) await queue.schedules.set(name, EVERY, name, options(name))
  await queue.push('plain')
  const worker = queue.work(
    async (job) => {
      await job.step('note', () => void ticks[job.value]?.push(job.tick?.getTime() ?? -1))
      await (job.value.startsWith('sleeps') ? job.sleep('wait', '1d') : simulation.sleep(30_000))
    },
    { concurrency: 20 },
  )
  await simulation.sleep(11_000)
  const first = ticks['sleeps']?.[0] ?? assert.fail()
  const all = [0, 1, 2, 3, 4].map((n) => first + 2_000 * n)
  assert.equal(first % 2_000, 0)
  assert.deepEqual(
    Object.values(ticks).map((times) => times.slice(0, 5)),
    [[first], all, [first], all, [-1]],
  )
  await queue.schedules.set('sleeps', EVERY, 'changed')
  assert.ok(((await queue.schedules.get('sleeps'))?.skippedTicks ?? 0) >= 4)
  assert.equal((await queue.schedules.get('slow-overlap'))?.skippedTicks, undefined)
  assert.deepEqual(
    new Set(warnings.map((line) => line.split(' of the')[0])),
    new Set(['tick-skipped: the schedule sleeps']),
  )
  await worker.stop()
})
