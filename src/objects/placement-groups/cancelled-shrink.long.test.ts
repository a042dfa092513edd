/** A server that was found empty gets objects again, so that finding must not let a later shrink remove it. */
import assert from 'node:assert/strict'
import { equalBytes } from '../../platform/base/index.ts'
import { connectClient } from '../../client/index.ts'
import { clusterTest, contentOf, filesOf, until } from './sim-cluster.testkit.ts'

const OBJECTS = 12

clusterTest(
  'a second shrink moves the objects that servers got after the first was cancelled',
  { seed: 41 },
  async (b) => {
    const { simulation, cluster } = b
    const client = connectClient(simulation.process('operator').world, {
      endpoints: cluster.endpoints,
      timeoutMs: 30_000,
    })
    const put = async (salt: number): Promise<void> =>
      assert.equal(
        (await b.ask(0, { method: 'PUT', path: `/photos/${salt}`, body: contentOf(2_000, salt) })).status,
        200,
      )
    const resize = async (servers: number) => client.scaling.setPolicy({ min: servers, max: servers })
    const eventually = async (isMet: () => Promise<boolean>): Promise<void> => {
      const endMs = simulation.nowMs + 120_000
      for (; !(await isMet()); await simulation.sleep(200)) assert.ok(simulation.nowMs < endMs, isMet.toString())
    }
    const founders = cluster.servers.slice()
    await resize(5)
    const [fourth, fifth] = [cluster.join('S4'), cluster.join('S5')]
    await until(b, 'both serve', () => fourth.running !== undefined && fifth.running !== undefined)
    for (let salt = 0; salt < OBJECTS / 2; salt++) await put(salt)
    await until(b, 'S4 has objects', () => filesOf(fourth).length > 0)

    // S5 is down with the only replica of a space, so the shrink empties S4 and can remove neither.
    const { replicas } = await client.spaces.create('lone', { replicas: 1 })
    const lone = async () => (await client.spaces.list()).find(({ name }) => name === 'lone')?.replicas ?? []
    if (replicas[0]?.name !== 'S5')
      await client.spaces.move('lone', replicas[0]?.memberId ?? 0n, fifth.member?.id ?? 0n)
    await eventually(async () => (await lone()).map(({ name }) => name).join() === 'S5')
    fifth.member?.park()
    await resize(3)
    await until(b, 'S4 is empty', () => filesOf(fourth).length === 0)
    await simulation.sleep(5_000)
    assert.deepEqual((await client.scaling.status()).draining, ['S4', 'S5'])

    await resize(5)
    fifth.member?.unpark()
    for (let salt = OBJECTS / 2; salt < OBJECTS; salt++) await put(salt)
    await until(b, 'S4 has objects again', () => filesOf(fourth).length > 0)

    // Once S4 is the highest, the note of the first shrink would let it go as soon as its replicas of spaces have moved.
    await resize(4)
    await until(b, 'S5 has left', () => fifth.removed)
    for (const { process } of founders)
      process.disk.fault = (_operation, path) => (path.includes('/files/') ? 'disk-full' : undefined)
    await resize(3)
    await simulation.sleep(12_000)
    assert.equal(fourth.removed, false, 'S4 has left although no other server could store its objects')
    for (const { process } of founders) process.disk.fault = undefined
    await until(b, 'S4 has left', () => fourth.removed)
    assert.deepEqual(
      founders.map((server) => filesOf(server).length),
      [OBJECTS, OBJECTS, OBJECTS],
    )
    for (let salt = 0; salt < OBJECTS; salt++)
      assert.ok(equalBytes((await b.ask(1, { method: 'GET', path: `/photos/${salt}` })).body, contentOf(2_000, salt)))
    client.close()
  },
)
