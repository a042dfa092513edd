/** One chaos run: starts a real cluster and clients, injects a fault plan, heals it, and checks the history. */
import { copyFileSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { failure, SkeinError } from '../../platform/base/index.ts'
import { checkHistory } from '../checkers/index.ts'
import { describeFault, drawPlan, type PlannedFault } from './plan.ts'
import { createRecorder, type Recorder } from './recorder.ts'
import { type ChaosResult, type InjectedFault, type ChaosVerdict, renderReport } from './report.ts'
import { createRedis } from './resp.ts'
import type { TargetName } from './targets.ts'
import { inflict, openHostsTestbed, openLoopbackTestbed, type Testbed } from './testbed.ts'
import { runLock, runRegisters } from './workloads.ts'

export type ChaosOptions = {
  readonly target: TargetName
  readonly servers: number
  readonly clients: number
  readonly durationMs: number
  readonly seed: number
  /** The output directory for history.jsonl and report.html. It is created if missing. */
  readonly directory: string
  /** Puts each server on a host of its own. The process must have been started by `runIsolated`. */
  readonly usesHosts?: boolean
  /** How long servers and clients may take to recover once all faults are healed. Default: a minute. */
  readonly recoveryLimitMs?: number
  readonly onProgress: (line: string) => void
}

const START_LIMIT_MS = 60_000
const RECOVERY_LIMIT_MS = 60_000
const PROBE_TIMEOUT_MS = 2_000

/**
 * Starts a chaos run. `stop` heals all faults and checks the history so far. `done` rejects with a `SkeinError` if the
 * cluster does not start.
 */
export function startChaos(options: ChaosOptions): { readonly stop: () => void; readonly done: Promise<ChaosResult> } {
  const stopping = new AbortController()
  return { stop: () => stopping.abort(), done: run(options, stopping.signal) }
}

async function run(options: ChaosOptions, signal: AbortSignal): Promise<ChaosResult> {
  const { directory, usesHosts = false } = options
  mkdirSync(directory, { recursive: true })
  const data = mkdtempSync(join(tmpdir(), 'skein-chaos-'))
  let testbed: Testbed | undefined
  try {
    testbed = await (usesHosts ? openHostsTestbed : openLoopbackTestbed)({ ...options, directory: data })
    for (const server of testbed.processes) server.start()
    await listening(options.target, testbed, signal)
    const result = await runOn(testbed, options, signal)
    if (result.verdict === 'no' || result.failures.length > 0)
      for (const name of testbed.shape.servers) {
        const log = join(data, name, 'server.log')
        if (existsSync(log)) copyFileSync(log, join(directory, `${name}.log`))
      }
    return result
  } finally {
    await testbed?.close()
    rmSync(data, { recursive: true, force: true })
  }
}

/** Runs the clients and the fault plan on servers that have started, and writes the history and the report. */
export async function runOn(testbed: Testbed, options: ChaosOptions, signal: AbortSignal): Promise<ChaosResult> {
  const { target, clients, durationMs, seed, directory, onProgress } = options
  const history = join(directory, 'history.jsonl')
  const report = join(directory, 'report.html')
  const recorder = createRecorder(history, durationMs, clients)
  const closed = Array.from({ length: clients }, () => ({ until: 0 }))
  const state = { isOver: false }
  const gate = async (client: number): Promise<void> => {
    for (;;) {
      const left = (closed[client] as { until: number }).until - performance.now()
      if (left <= 0 || state.isOver) return
      await pause(Math.min(left, 50))
    }
  }
  const isOver = (): boolean => state.isOver || recorder.isFull
  const isEnded = (): boolean => signal.aborted || isOver()
  const context = { recorder, seed, endpoints: testbed.endpoints, clients, isOver, gate }
  const working = target === 'redis-lock' ? runLock(context) : runRegisters(context)
  // If the workload throws, the run ends. `await working` throws the error again below.
  working.catch(() => (state.isOver = true))
  let faults: readonly InjectedFault[]
  let recovery: Recovery
  try {
    const plan = drawPlan(seed, testbed.shape, durationMs)
    faults = await executePlan({ testbed, recorder, closed, isEnded, onProgress }, plan)
    recovery = await awaitRecovery(testbed, options, recorder, isOver)
    while (!isEnded() && recorder.nowMs() < durationMs) await pause(10)
  } finally {
    state.isOver = true
    await working.finally(() => recorder.close())
  }
  const crashes = testbed.processes.flatMap((server, i) =>
    server.crashes.map((cause) => `${testbed.shape.servers[i]} exited unexpectedly with ${cause}`),
  )
  const seconds = Math.round(recorder.nowMs()) / 1_000
  const result: ChaosResult = {
    ...checkRecorded(readFileSync(history, 'utf8')),
    target,
    seed,
    seconds,
    answered: recorder.counts.ok,
    refused: recorder.counts.fail,
    unknown: recorder.counts.info,
    faults,
    recoveredMs: recovery.recoveredMs,
    deaths: crashes.length,
    failures: [...crashes, ...recovery.failures],
    history,
    report,
  }
  writeFileSync(report, renderReport(result, recorder))
  return result
}

type Recovery = { readonly recoveredMs: number | undefined; readonly failures: readonly string[] }

/** Waits until a client has succeeded and every server is healthy, even beyond the run's duration. */
async function awaitRecovery(
  { endpoints, processes, shape }: Testbed,
  { target, recoveryLimitMs = RECOVERY_LIMIT_MS }: ChaosOptions,
  recorder: Recorder,
  haveClientsStopped: () => boolean,
): Promise<Recovery> {
  const healedMs = recorder.nowMs()
  const elapsedMs = (): number => Math.round(recorder.nowMs() - healedMs)
  const within = `within ${recoveryLimitMs / 1_000} s after all faults were healed`
  const failures: string[] = []
  const awaitServer = async (endpoint: string, server: number): Promise<void> => {
    while (!(await isHealthy(target, endpoint))) {
      // A server that has exited is reported as a crash.
      if (processes[server]?.isUp !== true) return
      if (elapsedMs() > recoveryLimitMs) return void failures.push(`${shape.servers[server]} did not recover ${within}`)
      await pause(50)
    }
  }
  const awaitClients = async (): Promise<number | undefined> => {
    const okBefore = recorder.counts.ok
    while (recorder.counts.ok === okBefore) {
      if (haveClientsStopped()) return undefined
      if (elapsedMs() > recoveryLimitMs) return void failures.push(`no request succeeded ${within}`)
      await pause(10)
    }
    return elapsedMs()
  }
  const [recoveredMs] = await Promise.all([awaitClients(), Promise.all(endpoints.map(awaitServer))])
  return { recoveredMs, failures }
}

function checkRecorded(text: string): ChaosVerdict {
  if (text === '')
    return { verdict: 'unknown', operations: 0, objects: 0, explanation: ['nothing was recorded'], lines: [] }
  const found = checkHistory(text, { format: 'skein', model: 'cas-register', needsRead: true })
  if (!found.ok)
    throw new SkeinError(failure('internal', `the recorded history cannot be read: ${found.error.message}`))
  const { verdict, operations, objects, explanation, lines } = found.value
  return { verdict, operations, objects, explanation, lines }
}

async function isHealthy(target: TargetName, endpoint: string): Promise<boolean> {
  if (target === 'redis-lock') {
    const redis = createRedis(endpoint)
    const reply = await redis.ask(['PING'], PROBE_TIMEOUT_MS).catch(() => undefined)
    redis.close()
    return reply === 'PONG'
  }
  return fetch(`http://${endpoint}/health`, { signal: AbortSignal.timeout(PROBE_TIMEOUT_MS) }).then(
    ({ ok }) => ok,
    () => false,
  )
}

/** Waits until every server is healthy. Rejects with a `SkeinError` if one exits or takes too long. */
export async function listening(
  target: TargetName,
  { processes, endpoints }: Pick<Testbed, 'processes' | 'endpoints'>,
  signal?: AbortSignal,
): Promise<void> {
  const end = performance.now() + START_LIMIT_MS
  for (;;) {
    const up = await Promise.all(endpoints.map(async (endpoint) => isHealthy(target, endpoint)))
    if (up.every(Boolean) || signal?.aborted === true) return
    const gone = processes.find(({ isUp }) => !isUp)
    if (gone !== undefined || performance.now() > end) {
      const reason = (gone ?? processes[up.indexOf(false)])?.stderrTail.trim().split('\n').at(-1) ?? ''
      throw new SkeinError({
        ...failure('unreachable', `${target} does not start${reason === '' ? '' : `: ${reason}`}`),
        hint: 'Check that its program is installed: Debian’s packages are etcd-server and redis-server.',
      })
    }
    await pause(50)
  }
}

type Breaking = {
  readonly testbed: Testbed
  readonly recorder: Recorder
  /** Per client, the time until which a `client-pause` fault stops it from sending. */
  readonly closed: readonly { until: number }[]
  /** Once true, no more faults are injected and active ones are healed. */
  readonly isEnded: () => boolean
  readonly onProgress: (line: string) => void
}

/** Injects the planned faults, and heals them all when the plan ends or the run is stopped. */
async function executePlan(
  { testbed, recorder, closed, isEnded, onProgress }: Breaking,
  plan: readonly PlannedFault[],
): Promise<readonly InjectedFault[]> {
  const happened: InjectedFault[] = []
  const until = async (atMs: number): Promise<void> => {
    while (recorder.nowMs() < atMs && !isEnded()) await pause(Math.min(50, Math.max(1, atMs - recorder.nowMs())))
  }
  const one = async ({ atMs, forMs, fault }: PlannedFault): Promise<void> => {
    await until(atMs)
    if (isEnded()) return
    const fromMs = recorder.nowMs()
    const what = describeFault(fault, testbed.shape)
    onProgress(`${(fromMs / 1_000).toFixed(1)} s: ${what}`)
    if (fault.type === 'client-pause') (closed[fault.client] as { until: number }).until = performance.now() + forMs
    const heal = fault.type === 'client-pause' ? undefined : await inflict(testbed, fault)
    await until(fromMs + forMs)
    await heal?.()
    happened.push({ fromMs, toMs: recorder.nowMs(), what, kind: fault.type })
  }
  await Promise.all(plan.map(one))
  for (const gate of closed) gate.until = 0
  // Restart the servers that have crashed, to see whether they recover.
  for (const server of testbed.processes) if (!server.isUp) server.start()
  return happened.sort((a, b) => a.fromMs - b.fromMs)
}
