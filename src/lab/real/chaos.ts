/** One chaos run: starts a real cluster and clients, injects a fault plan, heals it, and checks the history. */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { failure, SkeinError } from '../../platform/base/index.ts'
import { checkHistory } from '../checkers/index.ts'
import { describeFault, drawPlan, type RealFault, type RealLinkEffect, type PlannedFault } from './plan.ts'
import type { Effect } from './proxy.ts'
import { createRecorder, type Recorder } from './recorder.ts'
import { type ChaosResult, type InjectedFault, type ChaosVerdict, renderReport } from './report.ts'
import { type Deployment, deploy, type LinkProxy, type TargetName } from './targets.ts'
import { runLock, runRegisters } from './workloads.ts'

export type ChaosOptions = {
  readonly target: TargetName
  readonly servers: number
  readonly clients: number
  readonly durationMs: number
  readonly seed: number
  /** The output directory for history.jsonl and report.html. It is created if missing. */
  readonly directory: string
  readonly onProgress: (line: string) => void
}

const START_LIMIT_MS = 30_000
/** How long a run that was stopped early waits for the cluster to recover. */
const RECOVERY_LIMIT_MS = 5_000

/**
 * Starts a chaos run. `stop` heals all faults and checks the history so far. `done` rejects with a `SkeinError` if the
 * cluster does not start.
 */
export function startChaos(options: ChaosOptions): { readonly stop: () => void; readonly done: Promise<ChaosResult> } {
  const stopping = new AbortController()
  return { stop: () => stopping.abort(), done: run(options, stopping.signal) }
}

async function run(options: ChaosOptions, signal: AbortSignal): Promise<ChaosResult> {
  const { target, servers, clients, durationMs, seed, directory, onProgress } = options
  mkdirSync(directory, { recursive: true })
  const data = mkdtempSync(join(tmpdir(), 'skein-chaos-'))
  const history = join(directory, 'history.jsonl')
  const report = join(directory, 'report.html')
  let deployment: Deployment | undefined
  let recorder: Recorder | undefined
  try {
    deployment = await deploy(target, servers, clients, data)
    for (const one of deployment.processes) one.start()
    await listening(target, deployment, signal)
    const live = (recorder = createRecorder(history, durationMs, clients))
    const closed = Array.from({ length: clients }, () => ({ until: 0 }))
    const state = { isOver: false }
    const gate = async (client: number): Promise<void> => {
      for (;;) {
        const left = (closed[client] as { until: number }).until - performance.now()
        if (left <= 0 || state.isOver) return
        await pause(Math.min(left, 50))
      }
    }
    const isOver = (): boolean => state.isOver || live.isFull
    const context = { recorder: live, seed, ports: deployment.clientPorts, clients, isOver, gate }
    const working = target === 'redis-lock' ? runLock(context) : runRegisters(context)
    // If the workload throws, the run ends. `await working` throws the error again below.
    working.catch(() => (state.isOver = true))
    const plan = drawPlan(seed, deployment.shape, durationMs)
    const isEnded = (): boolean => signal.aborted || isOver()
    const happened = await executePlan({ deployment, recorder: live, closed, isEnded, onProgress }, plan)
    const healedMs = live.nowMs()
    const okBefore = live.counts.ok
    let recoveredMs: number | undefined
    const isAwaited = (): boolean =>
      signal.aborted
        ? recoveredMs === undefined && live.nowMs() - healedMs < RECOVERY_LIMIT_MS
        : live.nowMs() < durationMs
    while (!isOver() && isAwaited()) {
      await pause(10)
      if (recoveredMs === undefined && live.counts.ok > okBefore) recoveredMs = Math.round(live.nowMs() - healedMs)
    }
    state.isOver = true
    await working
    live.close()
    const seconds = Math.round(live.nowMs()) / 1_000
    const verdict = checkRecorded(readFileSync(history, 'utf8'))
    const result: ChaosResult = {
      ...verdict,
      target,
      seed,
      seconds,
      answered: live.counts.ok,
      refused: live.counts.fail,
      unknown: live.counts.info,
      faults: happened,
      recoveredMs,
      deaths: deployment.processes.reduce((sum, { deaths }) => sum + deaths, 0),
      history,
      report,
    }
    writeFileSync(report, renderReport(result, live))
    return result
  } catch (error) {
    recorder?.close()
    throw error
  } finally {
    await deployment?.close()
    rmSync(data, { recursive: true, force: true })
  }
}

function checkRecorded(text: string): ChaosVerdict {
  if (text === '')
    return { verdict: 'unknown', operations: 0, objects: 0, explanation: ['nothing was recorded'], lines: [] }
  const found = checkHistory(text, { format: 'skein', model: 'cas-register' })
  if (!found.ok)
    throw new SkeinError(failure('internal', `the recorded history cannot be read: ${found.error.message}`))
  const { verdict, operations, objects, explanation, lines } = found.value
  return { verdict, operations, objects, explanation, lines }
}

const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms))

/** Waits until every server accepts connections, before any fault. There may be no leader yet. */
async function listening(
  target: TargetName,
  { processes, clientPorts }: Deployment,
  signal: AbortSignal,
): Promise<void> {
  const end = performance.now() + START_LIMIT_MS
  const answers = async (port: number): Promise<boolean> => {
    if (target === 'redis-lock') {
      const { createRedis } = await import('./resp.ts')
      const redis = createRedis(port)
      const said = await redis.ask(['PING'], 500).catch(() => undefined)
      redis.close()
      return said === 'PONG'
    }
    const asked = fetch(`http://127.0.0.1:${port}/health`, { signal: AbortSignal.timeout(500) })
    return asked.then(
      ({ ok }) => ok,
      () => false,
    )
  }
  for (;;) {
    const up = await Promise.all(clientPorts.map(answers))
    if (up.every(Boolean) || signal.aborted) return
    const gone = processes.find(({ isUp }) => !isUp)
    if (gone !== undefined || performance.now() > end) {
      const said = (gone ?? processes[up.indexOf(false)])?.stderrTail.trim().split('\n').at(-1) ?? ''
      throw new SkeinError({
        ...failure('unreachable', `${target} does not start${said === '' ? '' : `: ${said}`}`),
        hint: 'Check that its program is installed: Debian’s packages are etcd-server and redis-server.',
      })
    }
    await pause(50)
  }
}

type Breaking = {
  readonly deployment: Deployment
  readonly recorder: Recorder
  /** Per client, the time until which a `client-pause` fault stops it from sending. */
  readonly closed: readonly { until: number }[]
  /** Once true, no more faults are injected and active ones are healed. */
  readonly isEnded: () => boolean
  readonly onProgress: (line: string) => void
}

/** Injects the planned faults, and heals them all when the plan ends or the run is stopped. */
async function executePlan(
  { deployment, recorder, closed, isEnded, onProgress }: Breaking,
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
    const what = describeFault(fault, deployment.shape)
    onProgress(`${(fromMs / 1_000).toFixed(1)} s: ${what}`)
    if (fault.type === 'client-pause') (closed[fault.client] as { until: number }).until = performance.now() + forMs
    const heal = await inflict(deployment, fault)
    await until(fromMs + forMs)
    await heal()
    happened.push({ fromMs, toMs: recorder.nowMs(), what, kind: fault.type })
  }
  await Promise.all(plan.map(one))
  for (const gate of closed) gate.until = 0
  // Overlapping faults may leave a proxy impaired or a process down, so heal everything again.
  for (const proxy of deployment.clientProxies) proxy.set(undefined)
  for (const [i, process] of deployment.processes.entries()) {
    for (const { proxy } of deployment.member(i)) proxy.set(undefined)
    process.resume()
    if (!process.isUp) process.start()
  }
  return happened.sort((a, b) => a.fromMs - b.fromMs)
}

/** Injects a fault. Returns a function that heals it. */
async function inflict(deployment: Deployment, fault: RealFault): Promise<() => Promise<void>> {
  const { processes, clientProxies } = deployment
  switch (fault.type) {
    case 'kill': {
      const victims = fault.servers.map((i) => processes[i]).filter((one) => one !== undefined)
      await Promise.all(victims.map(async (one) => one.kill()))
      return async () => {
        for (const one of victims) if (!one.isUp) one.start()
      }
    }
    case 'pause': {
      for (const i of fault.servers) processes[i]?.pause()
      return async () => {
        for (const i of fault.servers) processes[i]?.resume()
      }
    }
    case 'link':
      return affect(deployment.link(fault.from, fault.to), fault.effect)
    case 'member':
      return affect(deployment.member(fault.server), fault.effect)
    case 'clients':
      return affect([{ proxy: clientProxies[fault.server] as LinkProxy['proxy'], forward: 'up' }], fault.effect)
    case 'client-pause':
      return async () => undefined
    default:
      return fault satisfies never
  }
}

function affect(links: readonly LinkProxy[], effect: RealLinkEffect): () => Promise<void> {
  for (const { proxy, forward } of links) {
    if (effect.type === 'reset') proxy.reset()
    else proxy.set(effectOf(effect, forward))
  }
  return async () => {
    if (effect.type !== 'reset') for (const { proxy } of links) proxy.set(undefined)
  }
}

function effectOf(effect: Exclude<RealLinkEffect, { type: 'reset' }>, forward: 'up' | 'down'): Effect {
  if (effect.type !== 'one-way') return effect
  const backward = forward === 'up' ? 'down' : 'up'
  return { type: 'cut', direction: effect.direction === 'up' ? forward : backward }
}
