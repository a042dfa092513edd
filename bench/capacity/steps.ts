/** Runs one load at one size through every maintenance step, and measures each step. */
import { Skein } from '../../src/index.ts'
import { makeDirectory, removeDirectory } from '../cleanup.ts'
import type { LoadRun, Step } from './aims.ts'
import type { Load, OpenLoad, Target } from './loads.ts'
import { measure, skein, type Meter } from './measure.ts'
import { startProbe, type Probe } from './probe.ts'
import { startServers, type Servers } from './servers.ts'

const TENTHS = 10
const ATTEMPTS = 5

type Bench = Target &
  Omit<Meter, 'clusters'> & {
    readonly load: Load
    readonly open: OpenLoad
    readonly flags: readonly string[]
    readonly clusters: [Servers, ...Servers[]]
  }

async function restoreElsewhere(bench: Bench, backup: string): Promise<Step> {
  const restored = await startServers([...bench.flags, '--cluster-token', 'restored'])
  const endpoints = restored.endpoints()
  const client = Skein.connect({ endpoints })
  bench.clusters.push(restored)
  try {
    return await measure(bench, 'restore', async () => {
      await skein(endpoints, 'restore', backup, '--whole-cluster')
      if (bench.load.isEphemeral !== true) await bench.open.list({ client, endpoints })
    })
  } finally {
    bench.clusters.pop()
    client.close()
    await restored.stop()
  }
}

/** The page, and the requests that it makes. No browser renders them. */
async function openConsole({ client, endpoints, open }: Bench): Promise<void> {
  const download = async (url: string): Promise<unknown> => {
    const response = await fetch(url)
    if (!response.ok) throw new Error(`${url} was answered with ${response.status}`)
    return response.arrayBuffer()
  }
  const urls = [`http://${endpoints[0]}/console/`, ...endpoints.map((endpoint) => `http://${endpoint}/metrics`)]
  await Promise.all([...urls.map(download), client.spaces.list(), open.browse()])
}

async function runDoctor({ endpoints }: Bench): Promise<void> {
  // Findings are worth reading, but miss no aim: a busy machine alone causes some.
  await skein(endpoints, 'doctor').catch((error: unknown) => console.log(String(error)))
}

async function maintain(bench: Bench): Promise<readonly Step[]> {
  const { client, endpoints, open } = bench
  const [servers] = bench.clusters
  const backup = makeDirectory('skein-capacity-backup-')
  const steps = [
    await measure(bench, 'restart', async () => servers.restart(client), true),
    await measure(bench, 'replace', async () => servers.replace(client), true),
    await measure(bench, 'backup', async () => skein(endpoints, 'backup', 'create', backup)),
    await restoreElsewhere(bench, backup),
  ]
  removeDirectory(backup)
  return [
    ...steps,
    await measure(bench, 'list', async () => open.list(bench)),
    await measure(bench, 'doctor', async () => runDoctor(bench)),
    await measure(bench, 'console', async () => openConsole(bench)),
    await measure(bench, 'delete', async () => open.delete()),
  ]
}

async function fill(bench: Bench, count: number): Promise<Pick<LoadRun, 'tenths' | 'firstSpilling'>> {
  const { open } = bench
  const tenths: Step[] = []
  let firstSpilling: number | undefined
  for (let i = 0; i < TENTHS; i++) {
    if (firstSpilling === undefined && (await open.isSpilling?.()) === true) firstSpilling = i
    const [from, to] = [Math.round((i * count) / TENTHS), Math.round(((i + 1) * count) / TENTHS)]
    tenths.push(await measure(bench, `load ${i + 1}/${TENTHS}`, async () => open.write(from, to)))
  }
  return { tenths, firstSpilling }
}

export async function runLoad(
  load: Load,
  { count, flags }: { readonly count: number; readonly flags: readonly string[] },
  onStep: Bench['onStep'],
): Promise<LoadRun> {
  const errors: string[] = []
  const insist = async (request: () => Promise<unknown>, attempt: number = 1): Promise<void> => {
    try {
      await request()
    } catch (error) {
      if (attempt === ATTEMPTS) throw error
      errors.push(String(error))
      await insist(request, attempt + 1)
    }
  }
  const servers = await startServers(flags)
  const endpoints = servers.endpoints()
  const client = Skein.connect({ endpoints: [...endpoints] })
  let [open, probe]: [OpenLoad?, Probe?] = []
  try {
    open = await load.open({ client, endpoints, stable: servers.stable, count, insist })
    probe = await startProbe({ endpoints, ...open.probed })
    const bench: Bench = { client, endpoints, load, open, flags, clusters: [servers], probe, errors, onStep }
    return { count, ...(await fill(bench, count)), maintenance: await maintain(bench) }
  } finally {
    await probe?.stop()
    open?.close?.()
    client.close()
    await servers.stop()
  }
}
