/**
 * Two real clusters of three servers, whose agents and servers are killed at random while both take writes. The carrier
 * is a directory, or a bucket of MinIO. `SKEIN_SEED` selects the schedule.
 */
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { setTimeout } from 'node:timers/promises'
import { drawsOf, SEED } from '../../replication/crdt/random.testkit.ts'
import { KEY, lacks, startMinio, variablesOf } from '../backup/targets.testkit.ts'
import { runHere, startSkein, untilTrue, type Running } from '../cli.testkit.ts'
import { linkSites, scratch, startSite, succeed, syncWords, type Site } from './site.testkit.ts'

const KILLS = 16

/** What the writers know: increments that were sent and acknowledged, and elements whose addition was acknowledged. */
type Written = { sent: number; acknowledged: number; readonly kept: Set<string>; isOver: boolean }

async function write({ name, crew }: Site, written: Written): Promise<void> {
  for (let i = 0; !written.isOver; i++) {
    written.sent++
    try {
      await crew.counter('days').add(1)
      written.acknowledged++
      await crew.set('aboard').add(`${name}-${i}`)
      written.kept.add(`${name}-${i}`)
      if (i % 3 === 0) {
        written.kept.delete(`${name}-${i}`)
        await crew.set('aboard').delete(`${name}-${i}`)
      }
      if (i % 20 === 0) await crew.register(`photo-${i % 100}`).put(name.repeat(20_000))
    } catch {
      await setTimeout(50)
    }
    await setTimeout(10)
  }
}

async function killAtRandom(t: TestContext, root: string, bucket?: Readonly<Record<string, string>>): Promise<void> {
  t.diagnostic(`SKEIN_SEED=${SEED} npm test -- site-kills`)
  const random = drawsOf(SEED)
  const sites = [await startSite(t, root, 'earth', 3), await startSite(t, root, 'mars', 3)] as const
  const { via } = await linkSites(root, ...sites)
  const start = (site: Site): Running =>
    startSkein(syncWords(site, bucket ? 's3://backups/crew' : via, '--every', '200ms'), { env: bucket ?? {} })
  const agents = sites.map(start)
  const written: Written = { sent: 0, acknowledged: 0, kept: new Set(), isOver: false }
  const writers = Promise.all(sites.map((site) => write(site, written)))
  t.after(() => void (written.isOver = true))

  for (let kill = 0; kill < KILLS; kill++) {
    const side = random() < 0.5 ? 0 : 1
    const [site, agent] = [sites[side], agents[side] as Running]
    await agent.line(/^syncing/)
    await setTimeout(1_000 * random())
    if (kill % 2 === 0) {
      agent.child.kill('SIGKILL')
      assert.equal((await agent.ended()).signal, 'SIGKILL', agent.stderr())
      assert.doesNotMatch(agent.stderr(), /refused|lost writes/)
      agents[side] = start(site)
    } else {
      const server = [`S${1 + Math.floor(random() * 3)}`, '--data', site.data]
      await succeed('kill', ...server)
      await setTimeout(1_000 * random())
      await succeed('restart', ...server)
    }
  }
  written.isOver = true
  await writers

  const fresh = { atMostStaleMs: 0 }
  const stateOf = async ({ crew }: Site) => ({
    days: await crew.counter('days').get(fresh),
    aboard: await crew.set('aboard').values(fresh),
  })
  await untilTrue('the sites converge, and all is acknowledged', async () => {
    for (const { link } of sites)
      if (!/all acknowledged\n.*nothing waits\n$/.test((await runHere(['site', 'status', '--dir', link])).stdout))
        return false
    const states = await Promise.all(sites.map(stateOf)).catch(() => [0, 1])
    return JSON.stringify(states[0]) === JSON.stringify(states[1])
  })
  const { days, aboard } = await stateOf(sites[0])
  t.diagnostic(`${days} increments, ${written.acknowledged} acknowledged, ${written.sent} sent`)
  assert.ok(written.acknowledged > KILLS && written.acknowledged <= days && days <= written.sent)
  assert.deepEqual(
    [...written.kept].filter((element) => !aboard.includes(element)),
    [],
  )
}

test('sites converge over a directory although agents and servers are killed', (t) => killAtRandom(t, scratch(t)))

test('sites converge over MinIO although agents and servers are killed', { skip: lacks('minio') }, async (t) => {
  const directory = scratch(t)
  // A subtest, so that MinIO has exited before its directory is removed.
  await t.test('with MinIO running', async (inner) => {
    const address = await startMinio(inner, directory)
    await killAtRandom(inner, scratch(inner), variablesOf(address, KEY))
  })
})
