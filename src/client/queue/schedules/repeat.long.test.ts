/** Tests that each tick of a repeated job yields one job, despite restarts, outages and clock skew. */
import assert from 'node:assert/strict'
import type { Client, ClientOptions, RepeatOptions, Repetition, Schedule } from '../../index.ts'
import { codecs, connectClient } from '../../index.ts'
import { clusterTest, type Scene } from '../../simulated.testkit.ts'

const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS
const DAY_MS = 24 * HOUR_MS

const queueOf = (client: Client) => client.queue('reports', codecs.text)
const repeat = (client: Client, schedule: Schedule, options?: RepeatOptions): Repetition =>
  queueOf(client).repeat('report', schedule, 'make it', options)

/** The minutes of the hour whose ticks have become jobs. */
async function minutesAdded(client: Client): Promise<number[]> {
  const jobs = await client.with({ codec: codecs.bytes, prefix: 'reports/jobs/report-' }).scan({ keysOnly: true }).all()
  return jobs.map(({ key }) => new Date(Number(key)).getUTCMinutes())
}

/** Sleeps until this minute of the hour. The simulation starts on the hour. */
async function untilMinute({ simulation }: Scene, minute: number): Promise<void> {
  const nowMs = simulation.process('ann').world.clock.wallMs()
  await simulation.sleep((minute * MINUTE_MS - (nowMs % HOUR_MS) + HOUR_MS) % HOUR_MS)
}

/** Connects another client, and records its warnings. */
function join({ simulation, cluster }: Scene, name: string, options: Partial<ClientOptions> = {}) {
  const warnings: string[] = []
  const warn = (code: string, message: string): void => void warnings.push(`${code}: ${message}`)
  const world = { ...simulation.process(name).world, warn }
  return { client: connectClient(world, { endpoints: cluster.endpoints, ...options }), warnings }
}

clusterTest('continues after a compaction and a server restart', async (scene) => {
  const { cluster, simulation, clients } = scene
  const [client] = clients
  const errors: unknown[] = []
  repeat(client, '*/10 * * * *', { onError: (error) => void errors.push(error) })
  await untilMinute(scene, 11)
  const { revision } = await client.put('a', '1')
  await client.compact(revision)
  cluster.servers[0]?.stop()
  await simulation.sleep(MINUTE_MS)
  cluster.servers[0]?.start()
  await untilMinute(scene, 31)
  assert.deepEqual([await minutesAdded(client), errors], [[10, 20, 30], []])
})

clusterTest('catches up on only the last tick missed during an application restart', async (scene) => {
  const [ann, bob] = scene.clients
  const before = repeat(ann, '*/5 * * * *')
  await untilMinute(scene, 6)
  before.stop()
  await untilMinute(scene, 22)
  const after = repeat(bob, '*/5 * * * *')
  await untilMinute(scene, 26)
  assert.deepEqual(await minutesAdded(ann), [5, 20, 25])
  after.stop()
  await untilMinute(scene, 37)
  repeat(bob, '*/5 * * * *', { catchUpMs: MINUTE_MS })
  await untilMinute(scene, 41)
  assert.deepEqual(await minutesAdded(ann), [5, 20, 25, 40])
})

clusterTest('catches up on a first tick missed while all instances restarted', async (scene) => {
  const [ann, bob] = scene.clients
  for (const client of scene.clients) {
    const before = repeat(client, '10 * * * *')
    await untilMinute(scene, 5)
    before.stop()
  }
  const [seen] = await queueOf(ann).repeated()
  assert.deepEqual([seen?.name, seen?.lastMs, new Date(seen?.nextMs ?? 0).getUTCMinutes()], ['report', 0, 10])
  assert.deepEqual(await ann.queues(), ['reports'])
  await untilMinute(scene, 20)
  for (const client of [bob, ann]) repeat(client, '10 * * * *')
  await untilMinute(scene, 21)
  assert.deepEqual(await minutesAdded(ann), [10])
  const [after] = await queueOf(ann).repeated()
  assert.equal((after?.nextMs ?? 0) - (after?.lastMs ?? 0), HOUR_MS)
})

clusterTest('a relative schedule yields one job per interval across instances', async (scene) => {
  const { simulation, clients } = scene
  const [ann] = clients
  const { clock } = simulation.process('ann').world
  const added = async (): Promise<number[]> =>
    (await ann.with({ codec: codecs.bytes, prefix: 'reports/jobs/report-' }).scan({ keysOnly: true }).all()).map(
      ({ key }) => Number(key),
    )
  const later = (afterMs: number): number => afterMs + 90_000
  const repetitions = []
  for (const client of [...clients, join(scene, 'eve').client]) {
    repetitions.push(repeat(client, later))
    await simulation.sleep(20_000)
  }
  const beganMs = clock.wallMs() - 60_000
  await simulation.sleep(10 * 90_000)
  // A rolling restart of all instances.
  for (const repetition of repetitions) {
    repeat(ann, later)
    await simulation.sleep(20_000)
    repetition.stop()
  }
  await simulation.sleep(10 * 90_000)
  const ticks = await added()
  for (const [i, tick] of ticks.entries()) if (i > 0) assert.equal(tick - (ticks[i - 1] ?? 0), 90_000)
  assert.equal(ticks.length, Math.floor((clock.wallMs() - beganMs) / 90_000))
})

clusterTest('the ticks of an interval are its multiples, and a new schedule is announced at once', async (scene) => {
  const [ann, bob] = scene.clients
  const first = repeat(ann, { everyMs: 10 * MINUTE_MS })
  await untilMinute(scene, 21)
  assert.deepEqual(await minutesAdded(bob), [10, 20])
  first.stop()
  repeat(bob, '45 * * * *')
  await scene.simulation.sleep(1_000)
  const [seen] = await queueOf(ann).repeated()
  assert.equal(new Date(seen?.nextMs ?? 0).getUTCMinutes(), 45)
  await untilMinute(scene, 46)
  assert.deepEqual(await minutesAdded(bob), [10, 20, 45])
})

clusterTest('a tick during an outage is pushed once a server is back', async (scene) => {
  const { cluster, clients } = scene
  repeat(clients[0], '10 * * * *')
  await untilMinute(scene, 9)
  cluster.servers[0]?.stop()
  await untilMinute(scene, 30)
  cluster.servers[0]?.start()
  await untilMinute(scene, 31)
  assert.deepEqual(await minutesAdded(clients[0]), [10])
})

clusterTest('a stored tick in the future does not block the schedule', async (scene) => {
  const [ann, bob] = scene.clients
  // Older clients use their own clock, and this one was a day ahead.
  const tomorrow = scene.simulation.process('ann').world.clock.wallMs() + DAY_MS
  await bob.put('reports/ticks/report', String(Math.round(tomorrow)).padStart(15, '0'))
  for (const client of [ann, bob]) repeat(client, '*/10 * * * *')
  await untilMinute(scene, 31)
  assert.deepEqual(await minutesAdded(ann), [10, 20, 30])
})

clusterTest('an instance’s clock skew causes no early, late or duplicate tick', async (scene) => {
  const { simulation, clients } = scene
  for (const client of clients) repeat(client, '*/5 * * * *')
  for (const byMs of [DAY_MS, -2 * DAY_MS, DAY_MS]) {
    simulation.process('bob').clock.jumpWall(byMs)
    await simulation.sleep(10 * MINUTE_MS)
  }
  assert.deepEqual(await minutesAdded(clients[0]), [5, 10, 15, 20, 25, 30])
  const noted = await clients[0].get('reports/ticks/report')
  assert.equal(noted?.version, 1 + 6)
})

clusterTest('a waiting instance follows a step of the wall clock', async (scene) => {
  const { cluster, simulation, clients } = scene
  const all = [simulation.process('ann'), cluster.servers[0]?.process]
  for (const process of all) process?.clock.jumpWall(DAY_MS)
  repeat(clients[0], '10 * * * *')
  await untilMinute(scene, 5)
  for (const process of all) process?.clock.jumpWall(-DAY_MS)
  await untilMinute(scene, 11)
  assert.deepEqual(await minutesAdded(clients[0]), [10])
})

clusterTest('a permission error goes to onError, or else causes one warning', async (scene) => {
  const { simulation, clients } = scene
  const { users } = clients[0]
  await users.add('root', 'password')
  await users.add('eve', 'password')
  await users.grant('root', 'root')
  await users.enable()
  const auth = { username: 'eve', password: 'password' }
  const { client, warnings } = join(scene, 'eve', { auth })
  const codes: unknown[] = []
  repeat(client, '0 0 1 1 *', { onError: (error) => void codes.push((error as { code: unknown }).code) })
  await simulation.sleep(3_000)
  assert.ok(codes.length > 1 && codes.every((code) => code === 'permission-denied'), codes.join(' '))
  assert.equal(warnings.length, 0)
  repeat(client, '0 0 1 1 *')
  const worker = queueOf(client).work(async () => undefined)
  await simulation.sleep(MINUTE_MS)
  assert.equal(warnings.length, 2, warnings.join('\n'))
  assert.ok(warnings.some((text) => text.startsWith('permission-denied: the repeated job report of the queue reports')))
  assert.ok(warnings.some((text) => text.startsWith('permission-denied: a worker of the queue reports gets no jobs')))
  await worker.stop()
  client.close()
})

clusterTest('a dead-lettered job causes a warning if there is no onError', async (scene) => {
  const { client, warnings } = join(scene, 'eve')
  const id = await queueOf(client).push('bad', { attempts: 1 })
  const worker = queueOf(client).work(async () => {
    throw new Error('no such address')
  })
  await scene.simulation.sleep(1_000)
  await worker.stop()
  assert.deepEqual(warnings, [`error: the queue reports has a dead-lettered job: ${id}: no such address`])
  client.close()
})

for (const [before, after, minutes] of [
  ['1 * * * *', '2,5 * * * *', [1, 5]],
  ['1 * * * *', '* * * * *', [1, 5]],
  ['1,2 * * * *', '3,5 * * * *', [1, 5]],
  ['1,3 * * * *', '2,3,5 * * * *', [1, 3, 5]],
] as const)
  clusterTest(`a change from ${before} to ${after} catches up only on ticks that were scheduled`, async (scene) => {
    const [ann, bob] = scene.clients
    const old = repeat(ann, before)
    await untilMinute(scene, 1.5)
    old.stop()
    await untilMinute(scene, 4.5)
    repeat(bob, after)
    await untilMinute(scene, 5.5)
    assert.deepEqual(await minutesAdded(ann), minutes)
  })

clusterTest('a schedule under the name of one that has ended does not fire for the past', async (scene) => {
  const [ann, bob] = scene.clients
  const onlyMs = Math.floor(scene.simulation.process('ann').world.clock.wallMs() / HOUR_MS) * HOUR_MS + MINUTE_MS
  repeat(ann, (afterMs) => (afterMs < onlyMs ? onlyMs : undefined))
  await untilMinute(scene, 4.5)
  assert.deepEqual(await queueOf(ann).repeated(), [{ name: 'report', lastMs: onlyMs, nextMs: undefined }])
  const successor = repeat(bob, '*/2 * * * *')
  await untilMinute(scene, 5)
  assert.deepEqual(await minutesAdded(ann), [1])
  // The new schedule's own first tick can be missed.
  successor.stop()
  await untilMinute(scene, 7.5)
  repeat(ann, '*/2 * * * *')
  await untilMinute(scene, 8.5)
  assert.deepEqual(await minutesAdded(ann), [1, 6, 8])
})
