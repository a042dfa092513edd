/** What happens to the soak's cluster: faults, the rolling upgrade, redeploys, a shard split and backups. */
import { setTimeout as pause } from 'node:timers/promises'
import { serverName } from '../../../src/lab/real/command-lines.ts'
import type { Hosts } from '../../../src/lab/real/hosts.ts'
import { describeFault, drawFault, type NetworkFault } from '../../../src/lab/real/plan.ts'
import type { RealProcess } from '../../../src/lab/real/process.ts'
import type { InjectedFault } from '../../../src/lab/real/report.ts'
import { impairHosts, inflict } from '../../../src/lab/real/testbed.ts'
import { drawsOf } from '../../../src/lab/index.ts'
import { ROOT } from '../../../src/lab/scenarios/mixed/users.ts'
import { text } from '../../../src/platform/base/index.ts'
import { retry } from './cluster.ts'
import { resetCoverage } from './coverage.ts'
import { SPARED_SERVER } from './resources.ts'
import { PARTITION_KEYS, SHARDED_SPACE } from './space-workloads.ts'
import type { Soak } from './windows.ts'

const FAULT_INTERVAL_MS = 30_000
const [MIN_FAULT_MS, MAX_FAULT_MS] = [3_000, 12_000]
/** The upgrade begins after this share of the run, but no later than `MAX_OLD_RELEASE_MS`. */
const OLD_RELEASE_SHARE = 0.1
const MAX_OLD_RELEASE_MS = 600_000
const MAX_BACKUP_INTERVAL_MS = 300_000
const STOP_LIMIT_MS = 60_000
const BACKUP_RETRY_MS = 10_000

/** Resolves with false if the soak ends first. */
async function until({ timeline, ending }: Soak, atMs: number): Promise<boolean> {
  await pause(Math.max(0, atMs - timeline.nowMs()), undefined, { signal: ending }).catch(() => undefined)
  return !ending.aborted
}

/**
 * Injects a fault every half minute, and expects every server to recover from it. In the pauses between the first ones,
 * it upgrades the servers one by one, and then redeploys an application every minute. `events` receives all.
 */
export async function injectFaults(
  soak: Soak,
  hosts: Hosts,
  durationMs: number,
  events: InjectedFault[],
): Promise<void> {
  const { cluster, timeline, seed } = soak
  const { processes } = cluster
  const shape = { servers: processes.map((_, i) => serverName(i)), singleLinks: true, losesPackets: true, clients: 0 }
  const testbed = { processes, impair: async (fault: NetworkFault) => impairHosts(hosts, fault) }
  const durations = drawsOf(seed, 'soak', 'durations')
  const event = async (kind: string, what: string, run: () => Promise<void>): Promise<void> => {
    const fromMs = timeline.nowMs()
    soak.log(what)
    await run()
    events.push({ fromMs, toMs: timeline.nowMs(), what, kind })
    await cluster.awaitHealthy().catch((error: Error) => soak.fail(`after "${what}": ${error.message}`))
    for (const server of processes) if (!server.isUp) server.start()
  }
  const deploy = async (verb: 'upgrade' | 'redeploy', i: number): Promise<void> =>
    event('upgrade', `${verb} ${serverName(i)}`, async () => {
      const server = processes[i] as RealProcess
      const limit = setTimeout(() => {
        soak.fail(`${serverName(i)} has not exited ${STOP_LIMIT_MS / 1_000} s after SIGTERM`)
        void server.kill()
      }, STOP_LIMIT_MS)
      const code = await server.kill('SIGTERM')
      clearTimeout(limit)
      if (verb === 'redeploy' && code !== 0)
        soak.fail(`${serverName(i)} exited with ${code ?? 'a signal'} after SIGTERM: ${server.stderrTail.trim()}`)
      server.start(cluster.commandOf(i))
    })
  const redeployed = cluster.embedded.filter((i) => i !== SPARED_SERVER)
  const upgrades = processes.map((_, i) => async () => deploy('upgrade', i))
  upgrades.push(
    async () => event('upgrade', 'skein upgrade finish, and a shard split', async () => finishUpgrade(soak)),
    // So that even the shortest run stops an application of this build.
    async () => deploy('redeploy', redeployed[0] as number),
  )
  const upgradeMs = Math.min(MAX_OLD_RELEASE_MS, OLD_RELEASE_SHARE * durationMs)
  // A short run takes several steps at once, to finish the upgrade in its first half.
  const stepsPerPause = Math.ceil((2 * upgrades.length * FAULT_INTERVAL_MS) / durationMs)
  for (let i = 0; await until(soak, (i + 0.25) * FAULT_INTERVAL_MS); i++) {
    const fault = drawFault(seed, i, shape, SPARED_SERVER)
    await event(fault.type, describeFault(fault, shape), async () => {
      const heal = await inflict(testbed, fault)
      await until(soak, timeline.nowMs() + MIN_FAULT_MS + durations.fraction(i) * (MAX_FAULT_MS - MIN_FAULT_MS))
      await heal()
    })
    // On two cores a redeploy can fill the whole pause, and backups need pauses too.
    if (soak.isUpgraded && i % 2 === 0) await deploy('redeploy', redeployed[(i / 2) % redeployed.length] as number)
    if (timeline.nowMs() >= upgradeMs) for (const step of upgrades.splice(0, stepsPerPause)) await step()
  }
  for (const step of upgrades) await step()
}

async function finishUpgrade(soak: Soak): Promise<void> {
  await retry(async () => soak.cluster.skein('upgrade', 'finish', '--yes'), BACKUP_RETRY_MS)
  soak.isUpgraded = true
  // What the previous release has reached is no evidence for this one.
  resetCoverage(soak.cluster.directory)
  const root = soak.cluster.connect(ROOT)
  const at = PARTITION_KEYS[1]
  await retry(async () => {
    const isSplit = (await root.spaces.list()).some(({ part }) => part?.from !== undefined && text(part.from) === at)
    if (!isSplit) await root.spaces.split(SHARDED_SPACE, at)
  }).finally(() => root.close())
}

/** Takes incremental backups during the faults. One that a fault interrupts is repeated, as the manual advises. */
export async function takeBackups(soak: Soak, target: string, durationMs: number): Promise<void> {
  const intervalMs = Math.min(MAX_BACKUP_INTERVAL_MS, durationMs / 2.5)
  for (let i = 1; await until(soak, i * intervalMs); i++) {
    const backUp = async (): Promise<void> =>
      soak.cluster.skein('backup', target, '--all-spaces', '--files').catch((error: Error) => {
        soak.log(`backup ${i} is repeated: ${error.message}`)
        throw error
      })
    await retry(backUp, BACKUP_RETRY_MS).then(
      () => soak.log(`backup ${i} is complete`),
      (error: Error) => soak.fail(`backup ${i}: ${error.message}`),
    )
  }
}
