/** Runs one load at one size through every maintenance step, and measures each step. */
import { Skein } from '../../src/index.ts'
import { childPids, makeDirectory, removeDirectory, run } from '../cleanup.ts'
import { SKEIN } from '../cluster.ts'
import { spentMs } from '../cpu-usage.ts'
import type { LoadRun, Step } from './aims.ts'
import type { Load, OpenLoad, Target } from './loads.ts'
import { startProbe, type Probe } from './probe.ts'
import { startServers, type Servers } from './servers.ts'

const TENTHS = 10
const ATTEMPTS = 5
const MEMORY_POLL_MS = 500

/** The CPU time of the benchmark and of everything that it has started, running or not. */
function totalCpuMs(): number {
  const ofProcess = (pid: number): number => {
    try {
      return spentMs(pid)
    } catch {
      // It has just been reaped, so its time is this process's.
      return 0
    }
  }
  return [...childPids(), process.pid].reduce((sum, pid) => sum + ofProcess(pid), 0)
}

type Bench = Target & {
  readonly load: Load
  readonly open: OpenLoad
  readonly flags: readonly string[]
  /** The servers under test, and while a backup is restored, those that take it. */
  readonly clusters: [Servers, ...Servers[]]
  readonly probe: Probe
  /** The errors of the current step. */
  readonly errors: string[]
  readonly onStep: (step: Step) => void
}

/** A step that stops a server may cause elections. */
async function measure(bench: Bench, name: string, work: () => Promise<unknown>, stopsServer = false): Promise<Step> {
  const { clusters, probe, errors } = bench
  const [servers] = clusters
  // One failed request must not waste a run of hours.
  const countElections = async (): Promise<number> =>
    stopsServer ? 0 : servers.elections().catch((error: unknown) => (errors.push(String(error)), Number.NaN))
  const electionsBefore = await countElections()
  const memoryNow = (): number => Math.max(...clusters.map((cluster) => cluster.memoryMib()))
  let memoryMib = memoryNow()
  const sampler = setInterval(() => (memoryMib = Math.max(memoryMib, memoryNow())), MEMORY_POLL_MS)
  const [startMs, startCpuMs] = [performance.now(), totalCpuMs()]
  await work().catch((error: unknown) => errors.push(String(error)))
  const [tookMs, cpuMs] = [performance.now() - startMs, totalCpuMs() - startCpuMs]
  clearInterval(sampler)
  const probed = await probe.read()
  const elections = Math.max(0, (await countElections()) - electionsBefore)
  const measured = { name, tookMs, cpuMs, memoryMib, elections, probeMs: probed.longestMs }
  const step = { ...measured, errors: [...errors.splice(0), ...probed.errors] }
  bench.onStep(step)
  return step
}

const skein = async (endpoints: readonly string[], ...words: readonly string[]): Promise<string> =>
  run(process.execPath, [SKEIN, ...words, '--endpoints', endpoints.join()])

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
    await measure(bench, 'backup', async () => skein(endpoints, 'backup', backup, '--all-spaces', '--files')),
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
