/** Tests the final comparison of replicas while the feature level rises (UPGRADE-9). */
import assert from 'node:assert/strict'
import type { Client } from '../../client/index.ts'
import { type ClusterTest, clusterTest } from '../../cluster/member/scenario.testkit.ts'
import { compareReplicas } from './kv-replicas.ts'

const OLDER = { server: { beginsAsOlder: true } }

/** Finishes the upgrade between the hashes of the second and the third server. `isWrong` falsifies a server's hash. */
async function compareAcrossUpgrade(it: ClusterTest, isWrong: (endpoint: string) => boolean) {
  await it.fill(await it.leader(), 10)
  const hashes: number[] = []
  const keysOf = (client: Client): Client => {
    const hashKv: Client['maintenance']['hashKv'] = async (endpoint, revision) => {
      if (hashes.length === 2) await client.maintenance.finishUpgrade()
      const response = await client.maintenance.hashKv(endpoint, revision)
      hashes.push(response.hash)
      return isWrong(endpoint) ? { ...response, hash: response.hash + 1 } : response
    }
    return { range: client.range.bind(client), maintenance: { hashKv } } as Client
  }
  const problems = await compareReplicas(it.simulation.process('app').world, it.cluster.servers, keysOf, 5_000)
  assert.notEqual(hashes[1], hashes[2], 'the upgrade has changed the hash')
  return problems
}

clusterTest('equal replicas pass although the hash changes during their comparison', OLDER, async (it) => {
  assert.deepEqual(await compareAcrossUpgrade(it, () => false), [])
})

clusterTest('a diverged replica is still found when the hash changes during the comparison', OLDER, async (it) => {
  const problems = await compareAcrossUpgrade(it, (endpoint) => endpoint === it.cluster.endpoints[1])
  assert.match(problems.join('\n'), /^equal: S1 and S2 have different hashes above revision -?\d+$/)
})
