/** Runs a directed test of continuous backup in the simulator. */
import assert from 'node:assert/strict'
import { codecs, httpGetText, type Client } from '../../../client/index.ts'
import { yieldMacrotask } from '../../../platform/world/node/index.ts'
import { unexpectedCrashes } from '../../problems.ts'
import { simulationOf } from '../../sim/simulation.ts'
import { Site, type SiteMachine, type SiteOptions } from './site.ts'

export async function onSite(options: SiteOptions, play: (site: Site) => Promise<void>): Promise<void> {
  const simulation = simulationOf({ seed: 1, yieldMacrotask })
  await simulation.runAsync(async () => play(new Site(simulation, options)), { untilMs: 3_600_000 })
  assert.deepEqual(unexpectedCrashes(simulation), [])
}

/** A running store whose archive has the key `order`. */
export async function beginStore(site: Site): Promise<{ readonly machine: SiteMachine; readonly client: Client }> {
  await site.init()
  const machine = site.addMachine()
  await site.start(machine)
  const client = site.connect(machine)
  await client.put('order', 'paid')
  await client.maintenance.archived()
  return { machine, client }
}

/** Kills the machine, and starts another on an empty disk. */
export async function replaceMachine(site: Site, machine: SiteMachine): Promise<Client> {
  site.kill(machine, false)
  const next = site.addMachine()
  await site.start(next)
  return site.connect(next)
}

export const textOf = async (client: Client, key: string): Promise<string | undefined> =>
  (await client.with({ codec: codecs.text }).get(key))?.value

export const warningsOf = ({ events }: SiteMachine): readonly string[] =>
  events.flatMap((event) =>
    event.type === 'warning' && event.code?.startsWith('backup-') === true ? [event.code] : [],
  )

export const metricsOf = async ({ simulation }: Site, { address }: SiteMachine): Promise<string> =>
  (await httpGetText(simulation.process('application').world, {
    address,
    path: '/metrics',
    timeoutMs: 5_000,
    maxBytes: 1e7,
  })) ?? ''
