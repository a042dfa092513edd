/** Tests blob replication while a single-server cluster grows. */
import assert from 'node:assert/strict'
import { areEqual, contentOf, filesOf, clusterTest, until } from './sim-cluster.testkit.ts'

/** Longer than it takes to detect an unreachable server. */
const LONGEST_REFUSAL_MS = 10_000
const SIZE = 3_000

clusterTest(
  'a single-server cluster accepts uploads while it grows, and soon stores each on two disks',
  { servers: 1, seed: 21 },
  async (b) => {
    const { simulation, cluster } = b
    let written = 0
    /** Writes an object, and returns how many disks had it when it was acknowledged. */
    const put = async (): Promise<number> => {
      const known = new Set(cluster.servers.flatMap(filesOf))
      const endMs = simulation.nowMs + LONGEST_REFUSAL_MS
      const request = { method: 'PUT', path: `/photos/${written++}`, body: contentOf(SIZE, written) }
      while ((await b.ask(0, request)).status !== 200) {
        assert.ok(simulation.nowMs < endMs, 'uploads are refused for long')
        await simulation.sleep(100)
      }
      const isNew = (file: string): boolean => !known.has(file) && !file.endsWith('.new')
      return cluster.servers.filter((server) => filesOf(server).some(isNew)).length
    }
    assert.equal(await put(), 1)
    for (const name of ['N1', 'N2']) cluster.join(name)
    // From here on, most placement groups have a second replica that is still backfilling.
    while ((await put()) < 2) await simulation.sleep(50)
    const late: number[] = []
    for (let i = 0; i < 40; i++) {
      late.push(await put())
      await simulation.sleep(100)
    }
    assert.deepEqual(
      late.slice(20).filter((disks) => disks < 2),
      [],
    )
    // A joining server that stays unreachable does not block writes.
    const [, , third] = cluster.servers
    third?.crash()
    for (let i = 0; i < 5; i++) await put()
    third?.start()
    await until(b, 'three copies', () => cluster.servers.length === 3 && areEqual(b))
  },
)
