/**
 * Upgrades a cluster under the example shop, with clients of the last two releases and this version. They share
 * sessions, a rate limit and a queue before, during and after the switch to server-side job dispatch.
 */
import { test } from 'node:test'
import { dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { Skein } from '../../../src/index.ts'
import { startFleet } from '../../docs/fleet.testkit.ts'
import { buildOlder, missing, RELEASES } from './older.testkit.ts'
import { serverProcesses } from '../../support/processes.testkit.ts'

/** The first of these releases has no server-side job dispatch. */
const OLDER = RELEASES.slice(1)
const INSTANCES = [...OLDER.map((_, i) => `old-${i + 1}`), 'new-1', 'new-2']

test(
  `instances with clients of ${OLDER.map(({ version }) => version).join(', ')} and of this version share a queue while the cluster is upgraded`,
  { skip: OLDER.map(({ commit }) => missing(commit)).find(Boolean) ?? false },
  async (t) => {
    const builds = OLDER.map(({ commit }) => buildOlder(commit))
    const program = builds[0] ?? ''
    const servers = await serverProcesses(3)
    t.after(() => servers.close())
    for (const i of servers.lives.keys()) servers.start(i, { program })
    for (const i of servers.lives.keys()) await servers.healthy(i)
    const client = Skein.connect({ endpoints: servers.endpoints, timeoutMs: 60_000 })
    t.after(() => client.close())
    await client.put('shop/settings/texts', '{}')

    const fleet = startFleet(servers.endpoints, client)
    t.after(() => fleet.close())
    const start = (name: string): void => {
      const older = name.startsWith('old') ? builds[Number(name.at(-1)) - 1] : undefined
      fleet.start(name, older && pathToFileURL(join(dirname(older), '..', 'index.js')).href)
    }
    for (const name of INSTANCES) start(name)
    await fleet.worked(INSTANCES, 3)
    for (const i of servers.lives.keys()) {
      await servers.stop(i)
      servers.start(i)
      await servers.healthy(i)
      await fleet.worked(INSTANCES, 3)
    }
    await client.maintenance.finishUpgrade()
    // These new instances use server-side dispatch from the start, while the others keep the mode they detected.
    for (const name of ['old-1', 'new-1']) {
      await fleet.kill(name)
      start(name)
    }
    await fleet.worked(INSTANCES, 5)
    await fleet.finish()
    t.diagnostic(`${fleet.ordered.length} orders`)
  },
)
