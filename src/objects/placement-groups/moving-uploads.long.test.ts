/** Tests uploads whose placement group moves before they finish. */
import assert from 'node:assert/strict'
import { connectClient } from '../../client/index.ts'
import { contentOf, clusterTest, until, type Harness } from './sim-cluster.testkit.ts'

const UPLOADS = 8
const SIZE_BYTES = 130_000

/** Drains a server, then undrains it. */
async function passBy({ simulation, cluster }: Harness, server: number): Promise<void> {
  const { world } = simulation.process('operator')
  const client = connectClient(world, { endpoints: cluster.endpoints, timeoutMs: 30_000 })
  const id = cluster.servers[server]?.running?.memberId ?? 0n
  const hasLeft = async (): Promise<boolean> => {
    const { servers } = await client.buckets.check()
    return servers.every(({ memberId, parts }) => memberId !== id || parts === 0)
  }
  await client.spaces.drain(id)
  while (!(await hasLeft())) await simulation.sleep(1_000)
  await simulation.sleep(10_000)
  await client.spaces.drain(id, { undo: true })
  client.close()
}

clusterTest(
  'an upload succeeds although its placement group has left the servers that received it',
  { servers: 4, seed: 21 },
  async (b) => {
    const path = (salt: number): string => `/photos/${salt}`
    const first = await b.ask(0, { method: 'PUT', path: '/photos/first', body: contentOf(20_000, 99) })
    assert.equal(first.status, 200)
    // The last bytes arrive after two servers have been drained in turn.
    let done = 0
    const uploads = Array.from({ length: UPLOADS }, async (_, salt) => {
      const body = contentOf(SIZE_BYTES, salt)
      const { status } = await b.ask(salt % 2, {
        method: 'PUT',
        path: path(salt),
        body,
        pieceBytes: 4096,
        pauseMs: 1_200,
      })
      done++
      return status
    })
    await passBy(b, 2)
    await passBy(b, 3)
    assert.equal(done, 0, 'the uploads should last longer than the moves')
    await until(b, 'the ends of all uploads', () => done === UPLOADS)
    assert.deepEqual(new Set(await Promise.all(uploads)), new Set([200]))
    for (let salt = 0; salt < UPLOADS; salt++)
      assert.deepEqual((await b.ask(0, { method: 'GET', path: path(salt) })).body, contentOf(SIZE_BYTES, salt))
  },
)
