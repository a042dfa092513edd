/**
 * Data servers and autoscaling: an outage that outlasts `replaceAfterMs`, and a minimum that rises and falls. In both, a
 * hook adds a server and later stops it. The other features' workloads check the data that moves.
 */
import { setTimeout as pause } from 'node:timers/promises'
import { serverName } from '../../../../src/lab/real/command-lines.ts'
import type { RealProcess } from '../../../../src/lab/real/process.ts'
import { EXIT_REMOVED } from '../../../../src/ops/node/command.ts'
import { followSize, type Resize, underLock } from '../../../../src/ops/scale/index.ts'
import { SkeinError } from '../../../../src/platform/base/index.ts'
import { awaitNoProblems, REPLACE_AFTER_MS, retry } from '../cluster.ts'
import { createDaemon } from '../daemon.ts'
import type { Feature } from '../feature.ts'
import { WITH_DATA_SERVERS, zoneOf } from '../layout.ts'
import { AVAILABLE_SPACE } from '../space-workloads.ts'
import { STRONG_SPACE } from '../strong-workloads.ts'
import type { Soak } from '../windows.ts'
import { listSpaces, memberOf } from './listings.ts'
import { checkBlobsRepaired, checkDrained, checkReplicated, checkSize } from './placement-checker.ts'

const { servers: SERVERS, voters: VOTERS } = WITH_DATA_SERVERS
/** The index of the server that the hook starts. */
const ADDED = SERVERS
/** The highest target, because the servers share their cores, so that they look busier than they are. */
const POLICY = { max: SERVERS + 1, shrinkAfterMs: 10_000, targetUtilizationPercent: 80 } as const
const HOOK_REPEAT_MS = 10_000

export const DATA_SERVERS: Feature = {
  layout: WITH_DATA_SERVERS,
  needsZones: true,
  cases: ['outages repaired', 'servers added', 'servers drained and removed'],
  start: (soak) => ({
    procedures: [
      { name: 'the minimum rises and falls', run: async (_, injectFault) => riseAndFall(soak, injectFault) },
      {
        name: 'a data server stays away until it is replaced',
        run: async (round, injectFault) => stayAway(soak, VOTERS + (round % (SERVERS - VOTERS)), injectFault),
      },
    ],
    afterLoad: startHook(soak),
  }),
}

async function riseAndFall(soak: Soak, injectFault: () => Promise<void>): Promise<void> {
  await setMinimum(soak, SERVERS + 1)
  try {
    await injectFault()
    await awaitSize(soak, SERVERS + 1)
    soak.reached('servers added')
    await moveReplicasTo(soak, ADDED)
  } finally {
    await setMinimum(soak, SERVERS)
  }
  await shrink(soak, injectFault)
}

async function stayAway(soak: Soak, server: number, injectFault: () => Promise<void>): Promise<void> {
  const { cluster, root } = soak
  const { id, isData } = await memberOf(root, server)
  if (isData !== true) soak.fail(`unreached: ${serverName(server)} is no longer a data server`)
  await moveReplicasTo(soak, server)
  const victim = cluster.processes[server] as RealProcess
  await victim.kill()
  soak.log(`${serverName(server)} is down`)
  try {
    await pause(REPLACE_AFTER_MS)
    await awaitNoProblems(async () => checkReplicated(await listSpaces(root), id))
    soak.log('its spaces are repaired')
    await awaitNoProblems(async () => checkBlobsRepaired(await root.buckets.check(), id))
    // The minimum counts only servers that are not lost.
    await awaitSize(soak, SERVERS + 1)
    soak.reached('outages repaired')
  } finally {
    victim.start()
  }
  await cluster.awaitHealthy()
  await shrink(soak, injectFault)
  await moveReplicasTo(soak, server)
}

async function shrink(soak: Soak, injectFault: () => Promise<void>): Promise<void> {
  // So that the fault hits the drain.
  await pause(POLICY.shrinkAfterMs)
  await injectFault()
  await awaitSize(soak, SERVERS)
  await awaitNoProblems(async () => checkReplicated(await listSpaces(soak.root)))
  soak.reached('servers drained and removed')
}

async function setMinimum({ root }: Soak, min: number): Promise<void> {
  await retry(async () => root.scaling.setPolicy({ ...POLICY, min }))
}

async function awaitSize(soak: Soak, servers: number): Promise<void> {
  await awaitNoProblems(async () => {
    const status = await soak.root.scaling.status()
    const reasons = status.reasons.map(({ text }) => text).join(', ')
    return checkSize(status, servers).map((problem) => `${problem} (${reasons})`)
  })
  soak.log(`the cluster has ${servers} members`)
}

/** Rebalancing moves a replica only once an hour, so it might leave the server without any. */
async function moveReplicasTo({ root }: Soak, server: number): Promise<void> {
  const { id } = await memberOf(root, server)
  await awaitNoProblems(async () => {
    const problems: string[] = []
    for (const { name, replicas } of await listSpaces(root)) {
      if (name !== STRONG_SPACE && name !== AVAILABLE_SPACE) continue
      const isSettled = replicas.every(({ state }) => state === undefined)
      if (isSettled && replicas.some(({ memberId }) => memberId === id)) continue
      problems.push(`move: no replica of ${name} has moved to ${serverName(server)}`)
      const source = replicas.find(({ zone }) => zone === zoneOf(server))
      if (isSettled && source !== undefined) await root.spaces.move(name, source.memberId, id)
    }
    return problems
  })
}

/** Runs the loop of `skein scale run`. Returns a function that stops it. */
function startHook(soak: Soak): () => Promise<void> {
  const { cluster, root } = soak
  const added = createDaemon(soak, serverName(ADDED), cluster.commandOf(ADDED), EXIT_REMOVED)
  const resize = async ({ servers, isGrowOnly }: Resize): Promise<void> => {
    if (servers < SERVERS || servers > POLICY.max) soak.fail(`bounds: the hook is told to run ${servers} servers`)
    if (servers > SERVERS) return added.ensureRunning()
    if (isGrowOnly || !added.isUp()) return undefined
    for (const problem of checkDrained(await listSpaces(root), serverName(ADDED))) soak.fail(problem)
    return added.kill()
  }
  const stopping = new AbortController()
  const following = followSize({
    world: cluster.world,
    client: root,
    // Only a hook that stops voters must act without a leader.
    eachServer: [],
    hook: underLock(root, resize),
    signal: stopping.signal,
    repeatMs: HOOK_REPEAT_MS,
    onError(error) {
      if (!(error instanceof SkeinError)) soak.fail(`the scaling hook: ${String(error)}`)
    },
  })
  return async () => {
    stopping.abort()
    await following
    await added.kill()
  }
}
