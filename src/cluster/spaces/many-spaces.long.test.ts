/** Three servers with hundreds of spaces. */
import assert from 'node:assert/strict'
import { connectClient } from '../../client/index.ts'
import type { SimServer } from '../../lab/index.ts'
import { clusterTest } from '../member/scenario.testkit.ts'

const SPACES = 300
/** Spaces created concurrently. */
const TOGETHER = 20

clusterTest(
  'a hundred spaces fail over within three seconds after their leader is killed',
  { servers: 3 },
  async (it) => {
    await it.leader()
    const endpoints = it.cluster.servers.map(({ address }) => address)
    const client = connectClient(it.simulation.process('operator').world, { endpoints })
    for (let i = 0; i < SPACES; i += TOGETHER)
      await Promise.all(Array.from({ length: TOGETHER }, async (_, j) => client.spaces.create(`s${i + j}`)))
    const leaders = async (): Promise<readonly (bigint | undefined)[]> =>
      (await client.spaces.list()).slice(1).map(({ leader }) => leader)
    while ((await leaders()).includes(undefined)) await it.simulation.sleep(100)
    const before = await leaders()
    const ledBy = (server: SimServer): number => before.filter((leader) => leader === server.running?.memberId).length
    const [dead] = [...(await it.followers())].sort((a, b) => ledBy(b) - ledBy(a))
    assert.ok(dead)
    const id = dead.running?.memberId
    assert.ok(ledBy(dead) >= 90, `it leads ${ledBy(dead)}`)
    dead.crash({ keepWrites: true, silent: false })
    await it.simulation.sleep(3_000)
    const now = await leaders()
    assert.equal(now.length, SPACES)
    assert.ok(
      !now.includes(undefined) && !now.includes(id),
      `${now.filter((one) => one === undefined).length} have none`,
    )
  },
)
