/** A shard splits while a watcher lags behind. It gets every change once and in order, or fails with `compacted`. */
import assert from 'node:assert/strict'
import { codeOf } from '../../../platform/base/error-code.testkit.ts'
import type { ShardedSpace } from '../../../client/index.ts'
import { type Scene, clusterTest } from '../../../client/simulated.testkit.ts'
import { httpGet } from '../../../lab/http-get.ts'

/** One key that stays in the parent shard, and one for the child of each split. */
const KEYS = ['a/key', 'n/key', 'y/key'] as const
const LARGE = 'x'.repeat(65_536)
/** Longer than a parent keeps the history of the keys that have moved. */
const DISCARD_MS = 660_000
/** Shorter than the silence after which a client requests progress, which would revive a watch that was forgotten. */
const STALLED_MS = 3_000

type Watch = ReturnType<ShardedSpace['watch']>

async function createUsers({ simulation, clients: [writer, watcher] }: Scene) {
  await writer.spaces.createSharded('users', { replicas: 1 })
  const latest = new Map<string, number>()
  return {
    /** The last version of each key that was read. */
    versions: latest,
    async watch(after?: string): Promise<Watch> {
      const watch = watcher.space('users', { kind: 'sharded' }).watch(after === undefined ? {} : { after })
      await watch.started
      return watch
    },
    /** Each round changes every key. */
    async write(rounds: number, value = 'small'): Promise<void> {
      for (let round = 0; round < rounds; round++)
        for (const key of KEYS) await writer.space('users', { kind: 'sharded' }).put(key, value)
    },
    async split(at: string): Promise<void> {
      await writer.spaces.split('users', at)
      while ((await writer.spaces.list()).some(({ shard }) => shard?.parent !== undefined)) await simulation.sleep(20)
    },
    /** Reads until this many changes were read in all, and checks that each is the next version of its key. */
    async read(watch: Watch, total: number, versions = latest): Promise<void> {
      const batches = watch[Symbol.asyncIterator]()
      while (Array.from(versions.values()).reduce((sum, version) => sum + version, 0) < total) {
        const next = await Promise.race([batches.next(), simulation.sleep(STALLED_MS)])
        assert.ok(next?.done === false, `the watch stops after ${Array.from(versions).join(' ')}`)
        for (const { entry } of next.value.events) {
          assert.equal(entry.version, (versions.get(entry.key) ?? 0) + 1, entry.key)
          versions.set(entry.key, entry.version)
        }
      }
    },
  }
}

/** Returns the number of watches that are open in all shards. */
async function openWatches({ simulation, cluster }: Scene): Promise<number> {
  const { world } = simulation.process('scraper')
  const metrics = await simulation.call<string>((done) =>
    httpGet(world, cluster.endpoints[0] ?? '', '/metrics', (reply) => done(reply?.body ?? '')),
  )
  const counts = Array.from(metrics.matchAll(/^skein_space_watchers\{.*users.*\} (\d+)$/gm), ([, count]) =>
    Number(count),
  )
  assert.ok(counts.length > 0)
  return counts.reduce((sum, count) => sum + count)
}

clusterTest('a watcher that stops reading misses nothing over two splits', async (scene) => {
  const users = await createUsers(scene)
  const watch = await users.watch()
  await users.write(8, LARGE)
  assert.equal(await openWatches(scene), 0, 'the client has paused its watch')
  for (const at of ['x/', 'm/']) {
    await users.split(at)
    await users.write(2)
  }
  await users.read(watch, 12 * KEYS.length)
  await users.write(1)
  await users.read(watch, 13 * KEYS.length)
})

clusterTest('a watcher on a congested connection drains the parent before it follows the child', async (scene) => {
  const users = await createUsers(scene)
  const watch = await users.watch()
  // `started` resolves once the start revisions are known, which may be before the server has the watch.
  while ((await openWatches(scene)) === 0) await scene.simulation.sleep(10)
  // The application reads all the time, so it is the server that has to hold changes back.
  const reading = users.read(watch, 42 * KEYS.length)
  const resume = scene.simulation.stopReading('bob')
  await users.write(40, LARGE)
  await users.split('m/')
  const open = await openWatches(scene)
  await users.write(2)
  resume()
  await reading
  assert.equal(open, 1, 'the parent had changes left to send, and kept the watch')
})

clusterTest('a watch resumes from its token before, at and after the last revision of a split', async (scene) => {
  const users = await createUsers(scene)
  const watch = await users.watch()
  await users.write(1)
  const positions = []
  // One change at a time, because changes that arrive together share a token.
  for (const [i, key] of KEYS.entries()) {
    await scene.clients[0].space('users', { kind: 'sharded' }).put(key, 'small')
    await users.read(watch, KEYS.length + i + 1)
    positions.push({ token: watch.token, versions: new Map(users.versions) })
  }
  assert.equal(new Set(positions.map(({ token }) => token)).size, 3)
  await users.split('m/')
  await users.write(1)
  for (const { token, versions } of positions) await users.read(await users.watch(token), 3 * KEYS.length, versions)
})

clusterTest(
  'a watcher that lags until the parent has dropped the moved keys fails, and skips nothing',
  async (scene) => {
    const users = await createUsers(scene)
    const watch = await users.watch()
    await users.write(2)
    await users.read(watch, 2 * KEYS.length)
    watch.close()
    // Only the last change before the split is missing. An open watch might get it in one batch with an earlier one.
    await scene.clients[0].space('users', { kind: 'sharded' }).put('y/key', 'small')
    await users.split('m/')
    await users.write(1)
    await scene.simulation.sleep(DISCARD_MS)
    const resumed = users.watch(watch.token).then(async (again) => users.read(again, 3 * KEYS.length))
    assert.equal(await codeOf(resumed), 'compacted')
  },
)
