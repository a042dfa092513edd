/** Measures one step of a capacity run, and prints steps and verdicts. */
import { childPids, run } from '../cleanup.ts'
import { SKEIN } from '../cluster.ts'
import { spentMs } from '../cpu-usage.ts'
import type { Step, Verdict } from './aims.ts'
import type { Probe } from './probe.ts'
import type { Servers } from './servers.ts'

const MEMORY_POLL_MS = 500
const MAX_SHOWN_ERRORS = 3

type Measured = Pick<Servers, 'memoryMib' | 'elections'>

export type Meter = {
  /** The servers under test, and while a backup is restored, those that take it. */
  readonly clusters: readonly [Measured, ...Measured[]]
  readonly probe: Pick<Probe, 'read'>
  /** The errors of the current step. */
  readonly errors: string[]
  readonly onStep: (step: Step) => void
}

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

/** A step that stops a server may cause elections. */
export async function measure(
  bench: Meter,
  name: string,
  work: () => Promise<unknown>,
  stopsServer = false,
): Promise<Step> {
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

export const skein = async (endpoints: readonly string[], ...words: readonly string[]): Promise<string> =>
  run(process.execPath, [SKEIN, ...words, '--endpoints', endpoints.join()])

export const printRow = (name: string, ...cells: readonly string[]): void =>
  console.log(`  ${name.padEnd(12)}${cells.map((cell) => cell.padStart(12)).join('')}`)

export function printStep({ name, tookMs, cpuMs, probeMs, memoryMib, elections, errors }: Step): void {
  const seconds = [tookMs, cpuMs].map((ms) => (ms / 1_000).toFixed(1))
  printRow(name, ...seconds, ...[probeMs, memoryMib, elections, errors.length].map((value) => value.toFixed(0)))
  for (const error of [...new Set(errors)].slice(0, MAX_SHOWN_ERRORS)) console.log(`    ${error}`)
}

export const printHeading = (): void =>
  printRow('step', 'time, s', 'CPU, s', 'probe, ms', 'memory, MiB', 'elections', 'errors')

export function printVerdicts(verdicts: readonly Verdict[]): void {
  for (const { aim, isMet, seen } of verdicts) {
    console.log(`  ${isMet ? 'met   ' : 'MISSED'} ${aim} (${seen})`)
    if (!isMet) process.exitCode = 1
  }
}
