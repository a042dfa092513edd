/**
 * A cluster follows a simulated etcd under writes and crashes, and then replaces it. `follow.long.test.ts` uses
 * Debian's etcd.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { codecs } from '../../client/index.ts'
import { createSimulation } from '../../lab/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { codeOf, makePair } from './follow.testkit.ts'
import { startFollowing, follow } from '../../ops/follow/follower.ts'
import { transition } from '../../ops/follow/phases.ts'
import { cutOver } from '../../ops/node/follow/cutover.ts'

const SEED = Number(process.env['SKEIN_SEED'] ?? 1)
const SEEDS = Number(process.env['SKEIN_SEEDS'] ?? 1)

for (let seed = SEED; seed < SEED + SEEDS; seed++)
  test(`a cluster follows an etcd and takes its place, while servers crash (seed ${seed})`, async () => {
    const simulation = createSimulation({ seed, yieldMacrotask })
    await simulation.runAsync(async () => {
      const pair = await makePair(simulation, 3, async (client) => {
        for (let i = 0; i < 20; i++) await client.put(`key/${i}`, 'before')
        await client.put('with-lease', 'x', { lease: await client.grantLease(5) })
      })
      const clusters = pair.sides('follower')
      const { skein } = clusters
      const etcd = pair.connect('client', pair.old.endpoints)

      // Longer than the lease's TTL: only the etcd may expire it.
      await simulation.sleep(30_000)
      assert.equal(await codeOf(skein.put('mine', 'x', { timeoutMs: 1_000 })), 'following')
      assert.equal(await codeOf(skein.get('key/1', { timeoutMs: 1_000 })), 'following')

      const load = new AbortController()
      const texts = etcd.with({ codec: codecs.text })
      const write = async (): Promise<void> => {
        for (let i = 0; !load.signal.aborted; i++) {
          await etcd
            .txn()
            .do(texts.op.put(`key/${i % 30}`, `${i}`), texts.op.put('last', `${i}`))
            .commit()
          if (i % 7 === 0) await etcd.deleteRange({ prefix: `key/${i % 10}` })
          if (i % 50 === 0) await etcd.put(`short/${i}`, 'x', { lease: await etcd.grantLease(2, { keepAlive: false }) })
          await simulation.sleep(3)
        }
      }
      const writing = Promise.all([write(), write()])
      const crash = async (): Promise<void> => {
        for (let at = 0; at < 3; at++) {
          await simulation.sleep(1_500)
          await pair.crash(at, 500)
        }
      }
      await startFollowing(clusters)
      // The first follower is stopped midway, and a second one resumes.
      let looks = 0
      await Promise.all([crash(), follow(clusters, () => ++looks > 10)])
      load.abort()
      await writing
      const known = await startFollowing(clusters)
      const { revision } = await follow(clusters, (at) => at.revision >= at.etcd)
      assert.equal(
        await codeOf(transition(clusters, { ...known, revision }, { phase: 'open' })),
        'invalid-request',
        'nothing was compared',
      )
      const [there, here] = [pair.old.endpoints[0] as string, pair.endpoints[0] as string]
      const compared = await cutOver(
        clusters,
        { client: etcd, endpoints: [there] },
        { client: skein, endpoints: [here] },
        known,
      )
      assert.ok(compared.leases >= 1)
      const now = await skein.maintenance.follow({ type: 'look' })
      assert.equal(
        await codeOf(transition(clusters, now, { phase: 'cancelled' })),
        'invalid-request',
        'clients may have written',
      )
      assert.equal((await skein.put('mine', 'x')).revision, compared.revision + 1)
      // The lease's owner is gone, so it expires normally in the new cluster.
      await simulation.sleep(30_000)
      assert.equal(await skein.get('with-lease'), undefined)
      for (const client of [etcd, clusters.etcd, skein]) client.close()
    })
  })
