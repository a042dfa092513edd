/** `skein up --max-servers`: sets the scaling policy, and starts and stops local servers as it asks. */
import { setTimeout as pause } from 'node:timers/promises'
import { retry } from '../../client/index.ts'
import { MIN_SCALING_VOTERS } from '../../protocol/wire/index.ts'
import type { ClusterDirectory, Supervisor } from '../../ops/node/supervisor/index.ts'
import { addressesOf, serverAddress, serverName } from '../../ops/node/supervisor/index.ts'
import { followSize, type Hook } from '../../ops/scale/index.ts'
import { withWorld } from '../client-session.ts'
import { applyBounds, createThrottledWarning } from '../cluster/scale.ts'
import type { Output } from '../output.ts'
import { asOwner } from './root-auth.ts'

const POLL_MS = 500
/** A round only compares two numbers, and restarts a server that found itself removed. */
const REPEAT_MS = 1_000
const START_MS = 60_000
const TOKEN_MS = 60_000

export type Autoscaling = {
  readonly directory: string
  readonly cluster: ClusterDirectory
  readonly supervisor: Supervisor
  readonly max: number
  readonly signal: AbortSignal
}

/** Sets the policy, and waits for the first election if that is slow. */
export async function setUpPolicy(context: Autoscaling): Promise<void> {
  const endMs = performance.now() + START_MS
  await retry(async () => applyPolicy(context), {
    policy: 'idempotent',
    givesUp: () => context.signal.aborted || performance.now() > endMs,
    pause: async () => pause(POLL_MS),
  })
}

/** Idempotent. A minimum from an earlier run stays, as far as the maximum allows. */
async function applyPolicy({ directory, cluster, max }: Autoscaling): Promise<void> {
  await withWorld(async (connect) => {
    const client = (await asOwner(connect, directory))({ endpoints: addressesOf(cluster), timeoutMs: START_MS })
    // A new cluster needs a moment to reach its feature level.
    if (!cluster.found) await client.maintenance.finishUpgrade()
    const { policy } = await client.scaling.status()
    const min = Math.min(max, policy?.min ?? Math.max(MIN_SCALING_VOTERS, cluster.servers))
    await applyBounds(client, { min, max, shrinkAfterMs: undefined })
  })
}

/** Follows the policy until `signal` aborts. Only one supervisor can own the directory, so no lock is needed. */
export async function followPolicy(context: Autoscaling, output: Output): Promise<void> {
  const { directory, cluster, supervisor, max, signal } = context
  const onError = createThrottledWarning(output)
  let running = cluster.servers
  const hook: Hook = async (read) => {
    const resize = await read()
    if (resize === undefined) return
    // `skein scale set --max` may ask for more processes than this command was allowed to start.
    const servers = Math.max(Math.min(resize.servers, Math.max(max, running)), resize.isGrowOnly ? running : 0)
    // Recorded first, so that the next `skein up` starts every server that may have data.
    if (servers !== running) await cluster.resize(servers)
    const all = Array.from({ length: servers }, (_, i) => ({ name: serverName(i), address: serverAddress(cluster, i) }))
    if (servers !== running && output.json) output.object({ event: 'scaled', servers })
    else if (servers !== running) output.progress(`skein: scaling to ${servers} servers`)
    running = servers
    const [failed] = await supervisor.resize(all)
    if (failed !== undefined) throw new Error(`${failed.name} did not start: ${failed.error.message}`)
  }
  await withWorld(async (connect, world) => {
    const endpoints = addressesOf(cluster)
    // A root token expires, so each round of clients gets a new one.
    while (!signal.aborted) {
      const asRoot = await asOwner(connect, directory)
      const client = asRoot({ endpoints })
      const eachServer = endpoints.map((address) => asRoot({ endpoints: [address] }))
      const round = new AbortController()
      const endRound = (): void => round.abort()
      const timer = setTimeout(endRound, TOKEN_MS)
      signal.addEventListener('abort', endRound)
      const times = { pollMs: POLL_MS, repeatMs: REPEAT_MS }
      await followSize({ world, client, eachServer, hook, signal: round.signal, onError, ...times })
      clearTimeout(timer)
      signal.removeEventListener('abort', endRound)
      for (const connection of [client, ...eachServer]) connection.close()
    }
  })
}
