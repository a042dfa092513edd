/** Client scenarios that must give the same result on Skein and etcd. */
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import type { Client } from '../../src/client/index.ts'
import { missing, startEtcd, type EtcdCluster } from '../compatibility/etcd/etcd.testkit.ts'

export type ClientScenarios = Readonly<Record<string, (client: Client) => Promise<unknown>>>

/** Registers one test per scenario, which asserts its expected result. `client` is called when the test runs. */
export function testScenarios(
  scenarios: ClientScenarios,
  expected: Readonly<Record<string, unknown>>,
  client: () => Client,
): void {
  for (const [name, scenario] of Object.entries(scenarios))
    test(name, async () => assert.deepEqual(await scenario(client()), expected[name]))
}

/** Registers the same tests against one Debian etcd server. */
export function testScenariosOnEtcd(
  scenarios: ClientScenarios,
  expected: Readonly<Record<string, unknown>>,
  connect: (endpoints: readonly string[]) => Client,
): void {
  describe('against real etcd', { skip: missing('etcd') }, () => {
    let etcd: EtcdCluster
    let client: Client
    before(async () => {
      etcd = await startEtcd(1)
      client = connect(etcd.endpoints)
    })
    after(async () => {
      client?.close()
      await etcd?.close()
    })
    testScenarios(scenarios, expected, () => client)
  })
}
