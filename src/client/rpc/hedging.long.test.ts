/** Measures the gain from hedged reads over many seeds. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { followerOf, maxLatencyMs, withCluster } from './balancing.testkit.ts'

test('hedged reads seldom wait for a slow server', async () => {
  /** Returns how many of the reads took long. */
  const slowReads = async (seed: number, hedgeReads: boolean): Promise<number> => {
    let count = 0
    await withCluster(seed, { hedgeReads }, async (client, cluster, simulation) => {
      // Fill the percentile's window first; until then hedges can outpace the budget.
      await maxLatencyMs(simulation, 300, async () => client.get('warm1'))
      const slow = followerOf(cluster)
      // For every tenth read the link is slow.
      const link = simulation.link(slow, 'client')
      const { profile } = link
      for (let i = 0; i < 60; i++) {
        link.profile = i % 10 === 0 ? { ...profile, minMs: 300, typicalMs: 350, tailMs: 350 } : profile
        if ((await maxLatencyMs(simulation, 1, async () => client.get('warm1'))) > 100) count++
      }
    })
    return count
  }
  let [without, hedged] = [0, 0]
  for (let seed = 1; seed <= 24; seed++) {
    without += await slowReads(seed, false)
    hedged += await slowReads(seed, true)
  }
  // Without hedging, the balancer learns only from a slow read. With it, reads are slow only if the budget is spent.
  assert.ok(without >= 5 && hedged <= without / 5, `${without} reads were slow, ${hedged} with hedging`)
})
