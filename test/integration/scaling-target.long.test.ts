/** The target utilisation of a scaling policy, from the command line to the servers and back. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { allListed, startCluster } from '../support/cluster.testkit.ts'
import { Skein } from '../../src/index.ts'
import { runHere } from '../../src/cli/cli.testkit.ts'

test('a target is checked, stored, and kept when the bounds change', async (t) => {
  const cluster = await startCluster(3)
  const client = Skein.connect({ endpoints: cluster.endpoints, timeoutMs: 60_000 })
  t.after(() => client.close())
  t.after(() => cluster.close())
  await allListed(cluster.endpoints)
  const run = (line: string) =>
    runHere([...line.split(' '), '--endpoints', cluster.endpoints.join(), '--timeout', '60s'])
  await run('upgrade finish')
  assert.match((await run('scale set --max 5')).stdout, /3 to 5 servers, shrinking/)
  assert.match((await run('scale set --target-utilization 70')).stdout, /3 to 5 servers at 70 % utilisation/)
  assert.match((await run('scale set --max 6')).stdout, /3 to 6 servers at 70 % utilisation/)
  for (const targetUtilizationPercent of [0, 0.7, 9, 81, Number.NaN]) {
    assert.equal((await run(`scale set --target-utilization ${targetUtilizationPercent}`)).code, 3)
    await assert.rejects(client.scaling.setPolicy({ min: 3, max: 4, targetUtilizationPercent }), /from 10 to 80/)
  }
  const { policy } = await client.scaling.status()
  assert.deepEqual([policy?.max, policy?.targetUtilizationPercent], [6, 70])
})
