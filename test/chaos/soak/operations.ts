/** What happens to the soak's cluster: faults, the rolling upgrade, redeploys, a shard split, procedures and backups. */
import { setTimeout as pause } from 'node:timers/promises'
import { serverName } from '../../../src/lab/real/command-lines.ts'
import { describeFault, drawFault, type NetworkFault } from '../../../src/lab/real/plan.ts'
import type { RealProcess } from '../../../src/lab/real/process.ts'
import type { InjectedFault } from '../../../src/lab/real/report.ts'
import { impairHosts, inflict } from '../../../src/lab/real/testbed.ts'
import { drawsOf } from '../../../src/lab/index.ts'
import { text } from '../../../src/platform/base/index.ts'
import { retry } from './cluster.ts'
import { resetCoverage } from './coverage.ts'
import type { Procedure } from './feature.ts'
import { SPARED_SERVER } from './layout.ts'
import { PARTITION_KEYS, SHARDED_SPACE } from './space-workloads.ts'
import { NEVER_CAUSED_BY_FAULTS, type Soak, WINDOW_MS } from './windows.ts'

const FAULT_INTERVAL_MS = 30_000
const [MIN_FAULT_MS, MAX_FAULT_MS] = [3_000, 12_000]
/** The upgrade begins after this share of the run, but no later than `MAX_OLD_RELEASE_MS`. */
const OLD_RELEASE_SHARE = 0.1
const MAX_OLD_RELEASE_MS = 600_000
const [MIN_BACKUP_INTERVAL_MS, MAX_BACKUP_INTERVAL_MS] = [90_000, 300_000]
/** The time between two procedures, once each has run. */
const PROCEDURE_PAUSE_MS = 240_000
const STOP_LIMIT_MS = 60_000
const BACKUP_RETRY_MS = 10_000

/** Resolves with false if the soak ends first. */
async function until({ timeline, ending }: Soak, atMs: number): Promise<boolean> {
  await pause(Math.max(0, atMs - timeline.nowMs()), undefined, { signal: ending }).catch(() => undefined)
  return !ending.aborted
}

/** Sends SIGTERM, and fails the run unless the process exits in time, and with 0 if it is of this build. */
export async function stopGracefully(
  soak: Soak,
  i: number,
  server: RealProcess = soak.cluster.processes[i] as RealProcess,
): Promise<void> {
  const limit = setTimeout(() => {
    soak.fail(`${serverName(i)} has not exited ${STOP_LIMIT_MS / 1_000} s after SIGTERM`)
    void server.kill()
  }, STOP_LIMIT_MS)
  const code = await server.kill('SIGTERM')
  clearTimeout(limit)
  if (soak.isUpgraded && code !== 0)
    soak.fail(`${serverName(i)} exited with ${code ?? 'a signal'} after SIGTERM: ${server.stderrTail.trim()}`)
}

/** Each of these is added to `events`, and expects every server to recover from it. */
function createActions(soak: Soak, events: InjectedFault[]) {
  const { cluster, timeline, seed } = soak
  const { processes, hosts } = cluster
  const shape = { servers: processes.map((_, i) => serverName(i)), singleLinks: true, losesPackets: true, clients: 0 }
  const testbed = { processes, impair: async (fault: NetworkFault) => impairHosts(hosts, fault) }
  const durations = drawsOf(seed, 'soak', 'durations')
  let faults = 0
  const event = async (kind: string, what: string, run: () => Promise<void>): Promise<void> => {
    const fromMs = timeline.nowMs()
    soak.log(what)
    await run()
    events.push({ fromMs, toMs: timeline.nowMs(), what, kind })
    await cluster.awaitHealthy().catch((error: Error) => soak.fail(`after "${what}": ${error.message}`))
    for (const server of processes) if (!server.isUp) server.start()
  }
  const injectFault = async (): Promise<void> => {
    const i = faults++
    const fault = drawFault(seed, i, shape, SPARED_SERVER)
    await event(fault.type, describeFault(fault, shape), async () => {
      const heal = await inflict(testbed, fault)
      await until(soak, timeline.nowMs() + MIN_FAULT_MS + durations.fraction(i) * (MAX_FAULT_MS - MIN_FAULT_MS))
      await heal()
    })
  }
  return {
    injectFault,
    deploy: async (i: number): Promise<void> =>
      event('upgrade', `${soak.isUpgraded ? 'redeploy' : 'upgrade'} ${serverName(i)}`, async () => {
        await stopGracefully(soak, i)
        // A redeploy keeps the options of a move to an empty disk.
        processes[i]?.start(soak.isUpgraded ? undefined : cluster.commandOf(i))
      }),
    finish: async (): Promise<void> =>
      event('upgrade', 'skein upgrade finish, and a shard split', async () => finishUpgrade(soak)),
    perform: async (procedure: Procedure, round: number): Promise<void> =>
      event('procedure', procedure.name, async () =>
        procedure.run(round, injectFault).catch((error: Error) => soak.fail(`${procedure.name}: ${error.message}`)),
      ),
  }
}

/**
 * Injects a fault every half minute. In the pauses between the first ones, it upgrades the servers one by one. Then it
 * redeploys an application every minute, and runs the procedures in turn. It resolves after `durationMs`, but not before
 * the upgraded cluster has had each procedure and a window of load.
 */
export async function injectFaults(
  soak: Soak,
  procedures: readonly Procedure[],
  durationMs: number,
  events: InjectedFault[],
): Promise<void> {
  const { cluster, timeline, ending } = soak
  const { injectFault, deploy, finish, perform } = createActions(soak, events)
  const redeployed = cluster.layout.embedded.filter((i) => i !== SPARED_SERVER)
  let dueMs = FAULT_INTERVAL_MS / 4
  const nextFault = async (): Promise<void> => {
    if (!(await until(soak, dueMs))) return
    // Missed faults are not made up for, because the checks of liveness need the pauses.
    dueMs = timeline.nowMs() + FAULT_INTERVAL_MS
    await injectFault()
  }

  const upgrades = [...cluster.processes.map((_, i) => async () => deploy(i)), finish]
  const upgradeMs = Math.min(MAX_OLD_RELEASE_MS, OLD_RELEASE_SHARE * durationMs)
  // A short run takes several steps at once, to finish the upgrade in its first half.
  const stepsPerPause = Math.ceil((3 * upgrades.length * FAULT_INTERVAL_MS) / durationMs)
  while (upgrades.length > 0) {
    await nextFault()
    if (timeline.nowMs() >= upgradeMs || ending.aborted)
      for (const step of upgrades.splice(0, stepsPerPause)) await step()
  }

  const endMs = Math.max(durationMs, timeline.nowMs() + WINDOW_MS)
  let [performed, procedureDueMs] = [0, 0]
  for (let i = 0; !ending.aborted; i++) {
    // On two cores a redeploy can fill the whole pause, and backups need pauses too.
    if (i % 2 === 0) await deploy(redeployed[(i / 2) % redeployed.length] as number)
    while (procedures.length > 0 && timeline.nowMs() >= procedureDueMs && !ending.aborted) {
      await perform(procedures[performed % procedures.length] as Procedure, Math.floor(performed / procedures.length))
      if (++performed >= procedures.length) procedureDueMs = timeline.nowMs() + PROCEDURE_PAUSE_MS
      dueMs = timeline.nowMs() + FAULT_INTERVAL_MS / 2
    }
    if (dueMs >= endMs) break
    await nextFault()
  }
  await until(soak, endMs)
}

async function finishUpgrade(soak: Soak): Promise<void> {
  await retry(async () => soak.cluster.skein('upgrade', 'finish', '--yes'), BACKUP_RETRY_MS)
  soak.isUpgraded = true
  // What the previous release has reached is no evidence for this one.
  resetCoverage(soak.cluster.directory)
  const { root } = soak
  const at = PARTITION_KEYS[1]
  await retry(async () => {
    const isSplit = (await root.spaces.list()).some(({ shard }) => shard?.from !== undefined && text(shard.from) === at)
    if (!isSplit) await root.spaces.split(SHARDED_SPACE, at)
  })
}

/** Takes incremental backups during the faults. One that a fault interrupts is repeated, as the manual advises. */
export async function takeBackups(soak: Soak, target: string, durationMs: number): Promise<void> {
  const intervalMs = Math.min(MAX_BACKUP_INTERVAL_MS, Math.max(MIN_BACKUP_INTERVAL_MS, durationMs / 2.5))
  for (let i = 1; await until(soak, i * intervalMs); i++) {
    const backUp = async (): Promise<void> =>
      soak.cluster.skein('backup', 'create', target).catch((error: Error) => {
        // A later attempt can succeed by accident, such as after the upgrade.
        if (NEVER_CAUSED_BY_FAULTS.some((code) => error.message.includes(`(${code};`))) throw new Error(error.message)
        soak.log(`backup ${i} is repeated: ${error.message}`)
        throw error
      })
    await retry(backUp, BACKUP_RETRY_MS).then(
      () => soak.log(`backup ${i} is complete`),
      (error: Error) => soak.fail(`backup ${i}: ${error.message}`),
    )
  }
}
