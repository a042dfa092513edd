/**
 * Offline clients, which reach the cluster through the simulator's faulty proxy and `serveDevices`. They go offline and
 * restart in turn, and reconnect after the restore.
 */
import { once } from 'node:events'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { type AvailableSpace, type Client, serveDevices } from '../../../../src/client/index.ts'
import {
  type Edge,
  type EdgeRefusal,
  type EdgeWrite,
  openOn,
  openRecordFile,
  type RequestLines,
  type Store,
} from '../../../../src/client/offline/index.ts'
import { APPLICATION_USER } from '../../../../src/lab/scenarios/mixed/users.ts'
import { createFaultyProxy, type FaultyProxy } from '../../../../src/lab/scenarios/offline-client-proxy.ts'
import { completed } from '../../../../src/ops/node/supervisor/index.ts'
import { warn } from '../../../../src/platform/world/node/index.ts'
import { fetchLines, webClock, webRandom } from '../../../../src/platform/world/web/index.ts'
import { awaitNoProblems, eventually, type SoakCluster } from '../cluster.ts'
import type { Feature } from '../feature.ts'
import { AVAILABLE_SPACE } from '../space-workloads.ts'
import { dump } from '../strong-workloads.ts'
import type { Soak, SoakWorkload } from '../windows.ts'
import {
  checkCausal,
  checkConverged,
  counterOf,
  createLedger,
  type Ledger,
  observeSpace,
  SHARED_SET,
} from './convergence-checker.ts'

const PEOPLE = ['ann', 'ben', 'cem'] as const
/** The soak has a network namespace of its own, so every port is free. */
const PORT = 8080
const SYNC_URL = `http://127.0.0.1:${PORT}/skein`
const TOKEN_TTL_SECONDS = 120
/** In each window, one device is offline until this operation. */
const OFFLINE_OPERATIONS = 12
const AFTER_BACKUP = 'written after the backup'

type Device = { readonly person: string; edge: Edge; isOnline: boolean }
type Fleet = {
  readonly soak: Soak
  readonly proxy: FaultyProxy
  readonly devices: readonly Device[]
  /** Those of the current window. */
  ledger: Ledger
  counter: string
}

const spaceOf = (client: Client): AvailableSpace => client.space(AVAILABLE_SPACE, { kind: 'available' })

/** A device returns exactly the values that the servers have lost. */
export function checkReturned(
  person: string,
  refused: readonly Pick<EdgeRefusal, 'name' | 'value' | 'why'>[],
  lost: readonly string[],
): readonly string[] {
  return [
    ...lost
      .filter((one) => !refused.some(({ value }) => value === one))
      .map((one) => `lost: ${person} does not return "${one}"`),
    ...refused
      .filter(({ value }) => value === undefined || !lost.includes(value))
      .map(({ name, value, why }) => `refused: ${person} returns "${value}" of ${name}: ${why}`),
  ]
}

/** The application's sync endpoint. */
async function openGateway(cluster: SoakCluster): Promise<{ readonly client: Client; close(): void }> {
  const client = cluster.connect(APPLICATION_USER)
  const handler = serveDevices(spaceOf(client), {
    allow: ({ headers }) => ({ person: String(headers['person']), write: ['shared/'], ttlSeconds: TOKEN_TTL_SECONDS }),
  })
  const server = createServer(handler).listen(PORT, '127.0.0.1')
  await once(server, 'listening')
  return {
    client,
    close() {
      server.close().closeAllConnections()
      client.close()
    },
  }
}

const noNetwork: RequestLines = (_, { onEnd }) => {
  const timer = setTimeout(() => onEnd(undefined, 'the device is offline'))
  return () => clearTimeout(timer)
}

/** `openEdge`, with the proxy in its transport. */
async function openDevice({ cluster }: Soak, proxy: FaultyProxy, person: string, isOnline: boolean): Promise<Edge> {
  const { world } = cluster
  const files = { disk: world.disk, checksum: world.checksum, directory: join(cluster.directory, person) }
  const store = await completed<Store>((done) => openRecordFile(files, done))
  const ask = isOnline ? proxy.wrap(world, fetchLines) : noNetwork
  const token = async (): Promise<string> =>
    proxy.tokenResponse(world, await (await fetch(`${SYNC_URL}/token`, { headers: { person } })).text())
  return openOn(
    { clock: webClock, random: webRandom, ask, store, warn },
    { url: SYNC_URL, person, keep: ['shared/'], token },
  )
}

/** Restarts the device, so that its unsent writes must come from its disk. */
async function setOnline({ soak, proxy }: Fleet, device: Device, isOnline: boolean): Promise<void> {
  if (device.isOnline === isOnline) return
  await device.edge.close()
  device.edge = await openDevice(soak, proxy, device.person, isOnline)
  device.isOnline = isOnline
}

async function checkSynced({ devices, ledger, counter }: Fleet, client: Client): Promise<readonly string[]> {
  const observed = [await observeSpace('the cluster', spaceOf(client), counter)]
  const problems: string[] = []
  for (const { person, edge } of devices) {
    const { unsent, trouble, refused } = edge.state
    if (unsent > 0) problems.push(`stuck: ${person} has ${unsent} unsent writes: ${trouble}`)
    problems.push(...checkReturned(person, refused, []))
    observed.push({ by: person, elements: edge.set(SHARED_SET).values, sum: edge.counter(counter).value })
  }
  return [...problems, ...checkConverged(ledger, observed)]
}

/** A rejected write is reported through `state.refused`. */
async function stored(...writes: readonly EdgeWrite[]): Promise<void> {
  await Promise.all(writes.map(async ({ kept }) => kept))
}

const workloadOf = (fleet: Fleet): SoakWorkload => ({
  name: 'devices',
  clients: PEOPLE.length,
  pauseMs: 2_500,
  open({ soak, client, index, scope }) {
    const { devices, proxy } = fleet
    const [ledger, counter] = [createLedger(devices.length), counterOf(scope)]
    Object.assign(fleet, { ledger, counter })
    const earlierFaults = proxy.faults()
    const problems: string[] = []
    return {
      async act({ client: own, id, number }, i) {
        const device = devices[i] as Device
        await setOnline(fleet, device, i !== index % devices.length || number >= OFFLINE_OPERATIONS)
        await stored(device.edge.set(SHARED_SET).add(scope + id), device.edge.counter(counter).add(1))
        ledger.added[i]?.push(scope + id)
        ledger.increments.acknowledged++
        if (!device.isOnline) soak.reached('offline writes')
        const elements = await spaceOf(own).set(SHARED_SET).values()
        problems.push(...ledger.added.flatMap((written) => checkCausal(written, elements)))
      },
      async check() {
        for (const device of devices) await setOnline(fleet, device, true)
        problems.push(...(await eventually(async () => checkSynced(fleet, client))))
        soak.reached('proxy faults', proxy.faults() - earlierFaults)
        if (problems.length === 0) soak.reached('device writes converged', ledger.increments.acknowledged)
        return problems
      },
      history: () => dump(ledger),
      async clear() {
        const { edge } = devices[index % devices.length] as Device
        const set = edge.set(SHARED_SET)
        await stored(...set.values.map((element) => set.delete(element)), edge.counter(counter).delete({ force: true }))
        fleet.ledger = createLedger(devices.length)
      },
    }
  },
})

export const DEVICES: Feature = {
  cases: ['offline writes', 'proxy faults', 'device writes converged', 'lost values returned'],
  async start(soak) {
    let gateway = await openGateway(soak.cluster)
    const proxy = createFaultyProxy()
    const devices = await Promise.all(
      PEOPLE.map(async (person) => ({ person, isOnline: true, edge: await openDevice(soak, proxy, person, true) })),
    )
    const fleet: Fleet = { soak, proxy, devices, ledger: createLedger(devices.length), counter: counterOf('') }
    const writer = devices[0] as Device
    const awaitSynced = async (): Promise<void> => awaitNoProblems(async () => checkSynced(fleet, gateway.client))
    return {
      workloads: [workloadOf(fleet)],
      afterLoad: awaitSynced,
      async afterBackup() {
        await stored(writer.edge.set(SHARED_SET).add(AFTER_BACKUP))
        fleet.ledger.added[0]?.push(AFTER_BACKUP)
        // The runbook keeps applications away during a restore.
        await awaitSynced().finally(() => gateway.close())
      },
      async afterRestore(restored) {
        gateway = await openGateway(restored)
        // Their backoff has reached half a minute.
        for (const { edge } of devices) edge.connect()
        await awaitNoProblems(async () =>
          devices.flatMap(({ person, edge }) => checkReturned(person, edge.state.refused, [AFTER_BACKUP])),
        )
        for (const refusal of writer.edge.state.refused) refusal.retry()
        await awaitSynced()
        soak.reached('lost values returned')
        for (const { edge } of devices) await edge.close()
        gateway.close()
      },
    }
  },
}
