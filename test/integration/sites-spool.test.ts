/** A site's spool: it keeps a bounded number of files, deletes none of another agent's, and starts over after a loss. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { has, put } from '../../src/replication/crdt/scripted-peers.testkit.ts'
import { linkedSites, MINUTE_MS, type End, type Sites, type SitesOptions } from '../support/sites.testkit.ts'

async function twoSites(tuning: SitesOptions['tuning'] = {}, keepEntries = 10): Promise<Sites> {
  const weather = { delayMs: () => 1_000, loss: 0, duplication: 0, damage: 0 }
  const options = { seed: 1, sites: 2, replicas: 1, keepEntries, everyMs: MINUTE_MS, isQueue: false, weather }
  return linkedSites({ ...options, tuning: { pollMs: MINUTE_MS, ...tuning } })
}

const namesAt = async ({ context }: End): Promise<readonly string[]> =>
  (await context.carrier.list(`${context.outgoing}/`)).map(({ name }) => name)
const errorsOf = ({ agent }: End): string => agent?.status().errors.join() ?? 'no agent'

test('a one-way link keeps a bounded number of files, and still delivers everything', async () => {
  const sites = await twoSites({ spoolFiles: 20 })
  const [here, there] = sites.ends as readonly [End, End]
  sites.stop(there)
  const oldest = new Set<number | undefined>()
  for (let i = 0; i < 100; i++) {
    put(sites.machines.all[0], `key ${i}`)
    await sites.run(MINUTE_MS)
    assert.ok(here.files.size <= 23 && (await namesAt(here)).length <= 22, `after ${i} writes`)
    if (i > 0) oldest.add(here.agent?.status().unacknowledged.oldestMs)
  }
  assert.equal(oldest.size, 1, 'replacing the spool does not make its changes younger')
  await sites.run(2 * MINUTE_MS)
  sites.stop(here)
  sites.start(there)
  await sites.run(5 * MINUTE_MS)
  assert.deepEqual(sites.machines.all[1]?.copy?.vector, sites.machines.all[0]?.copy?.vector)
  assert.ok(has(sites.machines.all[1], 'key 0'))
})

test('two agents with one site name both report it, and keep each other’s files', async () => {
  for (const mode of ['running', 'restarted for each visit', 'a copied directory']) {
    const sites = await twoSites()
    const [here, there] = sites.ends as readonly [End, End]
    sites.stop(there)
    await sites.run(2 * MINUTE_MS)
    const files = new Map(mode === 'a copied directory' ? here.files : [])
    const twin: End = { ...here, site: 1, files, agent: undefined, process: { steps: 0, streams: new Set() }, log: [] }
    sites.start(twin)
    let names: readonly string[] = []
    for (let round = 0; round < 6; round++) {
      if (round === 3) names = await namesAt(here)
      for (const machine of sites.machines.all) put(machine, `key ${round}`)
      if (mode === 'restarted for each visit') for (const end of [here, twin]) sites.start(end)
      await sites.run(MINUTE_MS)
    }
    for (const end of [here, twin]) assert.match(errorsOf(end), /same site name/, mode)
    const now = await namesAt(here)
    assert.ok(names.filter((name) => !now.includes(name)).length <= 2, `${mode}: only heartbeats are replaced`)
  }
})

test('an agent that has lost its directory replaces its old files without an error', async () => {
  const sites = await twoSites()
  const [here] = sites.ends as readonly [End]
  await sites.run(30 * MINUTE_MS)
  const old = await namesAt(here)
  here.files = new Map()
  sites.start(here)
  await sites.run(30 * MINUTE_MS)
  assert.deepEqual([errorsOf(here), (await namesAt(here)).filter((name) => old.includes(name))], ['', []])
})

test('a site that reports lost writes while a delta is open gets both those and the delta’s', async () => {
  // The log is long enough to resend everything as deltas. A snapshot would replace the open one.
  const sites = await twoSites({ pollMs: 5_000 }, 1_000)
  const [here] = sites.ends as readonly [End]
  const [local, remote] = sites.machines.all
  put(local, 'acknowledged')
  await sites.run(5 * MINUTE_MS)
  assert.equal(here.agent?.status().unacknowledged.bundles, 0)
  sites.machines.restart(1, () => ({ base: undefined, entries: [], files: new Map() }))
  await sites.run(100)
  await sites.join(1)
  // With several writes between any two visits, a delta is open whenever a report arrives.
  for (let i = 0; i < 30; i++) {
    put(local, `key ${i}`)
    await sites.run(MINUTE_MS / 4)
  }
  assert.match(here.log.join(), /the other site has lost writes/)
  await sites.run(5 * MINUTE_MS)
  assert.deepEqual([remote?.copy?.vector, here.agent?.status().snapshotsTotal], [local?.copy?.vector, 0])
  assert.ok(has(remote, 'acknowledged'))
})

test('changes count as unacknowledged for as long as the agent cannot read its cluster', async () => {
  const sites = await twoSites()
  const oldestMs = (): number | undefined => sites.ends[1]?.agent?.status().unacknowledged.oldestMs
  await sites.run(5 * MINUTE_MS)
  assert.equal(oldestMs(), undefined)
  sites.machines.restart(1, () => ({ base: undefined, entries: [], files: new Map() }))
  await sites.run(5 * MINUTE_MS)
  const sinceMs = oldestMs()
  await sites.run(5 * MINUTE_MS)
  assert.deepEqual([typeof sinceMs, oldestMs()], ['number', sinceMs])
  await sites.join(1)
  await sites.run(30 * MINUTE_MS)
  assert.equal(oldestMs(), undefined)
})
