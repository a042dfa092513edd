/**
 * Upgrades a cluster under the example shop, with clients of the previous release and this version. They share
 * sessions, a rate limit and a queue before, during and after the upgrade.
 */
import { test } from 'node:test'
import { Skein } from '../../../src/index.ts'
import { startFleet } from '../../docs/fleet.testkit.ts'
import { buildOlder, missing, olderModule, PREVIOUS } from './older.testkit.ts'
import { serverProcesses } from '../../support/processes.testkit.ts'

const INSTANCES = ['old-1', 'old-2', 'new-1', 'new-2']

test(
  `instances with clients of ${PREVIOUS.version} and of this version share a queue while the cluster is upgraded`,
  { skip: missing(PREVIOUS.commit) },
  async (t) => {
    const program = buildOlder(PREVIOUS.commit)
    const servers = await serverProcesses(3)
    t.after(() => servers.close())
    for (const i of servers.lives.keys()) servers.start(i, { program })
    for (const i of servers.lives.keys()) await servers.healthy(i)
    const client = Skein.connect({ endpoints: servers.endpoints, timeoutMs: 60_000 })
    t.after(() => client.close())
    await client.put('shop/settings/texts', '{}')

    const fleet = startFleet(servers.endpoints, client)
    t.after(() => fleet.close())
    const start = (name: string): void =>
      fleet.start(name, name.startsWith('old') ? olderModule(PREVIOUS.commit) : undefined)
    for (const name of INSTANCES) start(name)
    await fleet.worked(INSTANCES, 3)
    for (const i of servers.lives.keys()) {
      await servers.stop(i)
      servers.start(i)
      await servers.healthy(i)
      await fleet.worked(INSTANCES, 3)
    }
    await client.maintenance.finishUpgrade()
    // These instances first meet the cluster at its new feature level.
    for (const name of ['old-1', 'new-1']) {
      await fleet.kill(name)
      start(name)
    }
    await fleet.worked(INSTANCES, 5)
    await fleet.finish()
    t.diagnostic(`${fleet.ordered.length} orders`)
  },
)
