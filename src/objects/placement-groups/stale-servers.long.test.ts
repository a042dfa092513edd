/** A server with stale metadata or a wrong clock must not act on it. */
import assert from 'node:assert/strict'
import { text, utf8 } from '../../platform/base/index.ts'
import { clusterTest } from './sim-cluster.testkit.ts'

/** The shortened day of lifecycle rules. */
const DAY_MS = 60_000
const RULE = '<Rule><Status>Enabled</Status><Filter/><Expiration><Days>1</Days></Expiration></Rule>'

clusterTest('a partitioned server never serves an overwritten object', { seed: 1 }, async (b) => {
  const put = async (server: number, content: string): Promise<number> =>
    (await b.ask(server, { method: 'PUT', path: '/photos/a', body: utf8(content) })).status
  assert.equal(await put(0, 'old'), 200)
  assert.equal(text((await b.ask(2, { method: 'GET', path: '/photos/a' })).body), 'old')
  for (const other of ['S1', 'S2']) b.simulation.partition('S3', other)
  assert.equal(await put(0, 'new'), 200)
  assert.equal((await b.ask(2, { method: 'GET', path: '/photos/a' })).status, 503)
})

clusterTest('one clock that runs days ahead expires no object', { seed: 1, dayMs: DAY_MS }, async (b) => {
  const body = utf8(`<LifecycleConfiguration>${RULE}</LifecycleConfiguration>`)
  assert.equal((await b.ask(0, { method: 'PUT', path: '/photos?lifecycle', body })).status, 200)
  assert.equal((await b.ask(0, { method: 'PUT', path: '/photos/a', body: utf8('new') })).status, 200)
  // One at a time, since any of them may lead.
  for (const { process } of b.cluster.servers) {
    process.clock.jumpWall(5 * DAY_MS)
    await b.simulation.sleep(5_000)
    process.clock.jumpWall(-5 * DAY_MS)
    // Servers exchange clock readings every ten seconds.
    await b.simulation.sleep(11_000)
  }
  assert.equal((await b.ask(0, { method: 'HEAD', path: '/photos/a' })).status, 200)
  await b.simulation.sleep(2 * DAY_MS)
  assert.equal((await b.ask(0, { method: 'HEAD', path: '/photos/a' })).status, 404)
})
