/** Sites: the cluster (earth) shares a space with a single server (mars). In each window one of the agents is killed. */
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { type AvailableSpace, connectClient } from '../../../../src/client/index.ts'
import { CLI, skeinCommand, writeClusterKey } from '../../../../src/lab/real/command-lines.ts'
import { APPLICATION_USER } from '../../../../src/lab/scenarios/mixed/users.ts'
import { isUnknownOutcome } from '../../../../src/lab/scenarios/scenario-template.ts'
import { eventually, retry, runCommand } from '../cluster.ts'
import { createDaemon, type Daemon } from '../daemon.ts'
import type { Feature } from '../feature.ts'
import { dump } from '../strong-workloads.ts'
import type { SoakWorkload } from '../windows.ts'
import {
  checkCausal,
  checkConverged,
  counterOf,
  createLedger,
  observeSpace,
  SHARED_SET,
} from './convergence-checker.ts'

const SPACE = 'crew'
const MARS_ENDPOINT = '127.0.0.1:7711'
/** The operations of a window between which its agent is down. */
const [KILL_AT, RESTART_AT] = [3, 10]

type LinkedSite = { readonly name: string; readonly space: AvailableSpace; readonly agent: Daemon }

function workloadOf(earth: LinkedSite, mars: LinkedSite): SoakWorkload {
  const sites = [earth, mars]
  const inDoubt = new Set<string>()
  return {
    name: 'sites',
    clients: sites.length,
    pauseMs: 2_000,
    open({ soak, index, scope }) {
      const [ledger, counter] = [createLedger(sites.length, inDoubt), counterOf(scope)]
      const problems: string[] = []
      return {
        async act({ id, number }, i) {
          const { space, agent } = sites[i] as LinkedSite
          if (number >= RESTART_AT) agent.ensureRunning()
          if (number === KILL_AT && i === index % sites.length) {
            await agent.kill()
            soak.reached('agents killed')
          }
          inDoubt.add(scope + id)
          await space.set(SHARED_SET).add(scope + id)
          inDoubt.delete(scope + id)
          ledger.added[i]?.push(scope + id)
          try {
            await space.counter(counter).add(1)
            ledger.increments.acknowledged++
          } catch (error) {
            if (isUnknownOutcome(error)) ledger.increments.inDoubt++
            throw error
          }
          // Only mars takes all its writes at one replica, which orders them.
          problems.push(...checkCausal(ledger.added[sites.indexOf(mars)] ?? [], await space.set(SHARED_SET).values()))
        },
        async check() {
          const diverged = await eventually(async () => {
            for (const { agent } of sites) agent.ensureRunning()
            return checkConverged(
              ledger,
              await Promise.all(sites.map(async ({ name, space }) => observeSpace(name, space, counter))),
            )
          })
          if (diverged.length === 0)
            soak.reached('site writes converged', Math.min(...ledger.added.map(({ length }) => length)))
          return [...problems, ...diverged]
        },
        history: () => dump(ledger),
        async clear() {
          const set = mars.space.set(SHARED_SET)
          for (const element of await set.values()) await set.delete(element)
          await mars.space.counter(counter).delete({ force: true })
        },
      }
    },
  }
}

export const SITES: Feature = {
  cases: ['site writes converged', 'agents killed'],
  async start(soak) {
    const { cluster, root } = soak
    const directory = join(cluster.directory, 'sites')
    const [carrier, key] = [join(directory, 'carrier'), join(directory, 'link.key')]
    writeClusterKey(directory)
    mkdirSync(carrier)
    const server = createDaemon(soak, 'mars', skeinCommand({ directory, endpoints: [MARS_ENDPOINT] }, 0))
    server.ensureRunning()
    const clients = {
      // The first copy of a resent write could arrive after its element was deleted, and would rightly add it again.
      earth: cluster.connect(APPLICATION_USER, undefined, { resendWrites: false }),
      mars: connectClient(cluster.world, { endpoints: [MARS_ENDPOINT], resendWrites: false }),
    }
    for (const { spaces } of [root, clients.mars])
      await retry(async () => spaces.create(SPACE, { kind: 'available', ifNotExists: true }))
    await retry(async () => root.spaces.allow(SPACE, APPLICATION_USER.username, 'readwrite'))
    const link = async (
      name: keyof typeof clients,
      verb: readonly string[],
      connection: readonly string[],
    ): Promise<LinkedSite> => {
      const flags = ['--dir', join(directory, name), ...connection]
      await runCommand(['site', ...verb, '--as', name, '--space', SPACE, ...flags])
      const sync = ['site', 'sync', '--via', carrier, '--every', '2s', ...flags]
      const agent = createDaemon(soak, `the agent of ${name}`, [process.execPath, CLI, ...sync])
      agent.ensureRunning()
      return { name, agent, space: clients[name].space(SPACE, { kind: 'available' }) }
    }
    const earth = await link('earth', ['invite', 'mars', '--out', key], cluster.rootFlags)
    const mars = await link('mars', ['join', key], ['--endpoints', MARS_ENDPOINT])
    return {
      workloads: [workloadOf(earth, mars)],
      async afterLoad() {
        for (const daemon of [earth.agent, mars.agent, server]) await daemon.kill()
        for (const client of Object.values(clients)) client.close()
      },
    }
  },
}
