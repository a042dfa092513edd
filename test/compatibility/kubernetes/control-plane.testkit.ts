/** What the tests of kube-apiserver on real server processes share: failovers, and clients that survive them. */
import type { TestContext } from 'node:test'
import { Skein } from '../../../src/index.ts'
import { pause, serverProcesses, type ServerProcesses } from '../../support/processes.testkit.ts'
import { ApiError, type Apiserver, type KubeList, type KubeObject, type WatchEvent } from './apiserver.testkit.ts'

const TIMEOUT_MS = 120_000
const RETRY_MS = 100

export const SECRETS = '/api/v1/namespaces/default/secrets'
/** Sends every list and watch of ConfigMaps to the store, instead of the apiserver's cache. */
export const UNCACHED_CONFIG_MAPS = '--watch-cache-sizes=configmaps#0'

export async function startServers(t: TestContext, flags: readonly string[] = []): Promise<ServerProcesses> {
  const servers = await serverProcesses(3, flags)
  t.after(() => servers.close())
  await servers.startAll()
  return servers
}

/** Polls until `attempt` returns something other than undefined or false. */
export async function eventually<T>(attempt: () => Promise<T | undefined | false>): Promise<T> {
  const endMs = performance.now() + TIMEOUT_MS
  for (; performance.now() < endMs; await pause(RETRY_MS)) {
    const result = await attempt()
    if (result !== undefined && result !== false) return result
  }
  throw new Error(`not within ${TIMEOUT_MS} ms: ${attempt.toString()}`)
}

/** Kills the leader with SIGKILL, and returns its index. */
export async function killLeader(servers: ServerProcesses): Promise<number> {
  await using client = Skein.connect({ endpoints: servers.endpoints, timeoutMs: TIMEOUT_MS })
  const leader = await eventually(async () => {
    // A busy server may miss a keepalive ping.
    const statuses = await Promise.allSettled(servers.endpoints.map(async (endpoint) => client.status(endpoint)))
    const at = statuses.findIndex(
      (one) => one.status === 'fulfilled' && one.value.leader === one.value.header?.memberId,
    )
    return at >= 0 && at
  })
  await servers.kill(leader)
  return leader
}

/** Sends a request, and retries after a server error as client-go's callers do. */
async function retried<T>(send: (isRetry: boolean) => Promise<T>): Promise<T> {
  let attempts = 0
  return eventually(async () =>
    send(attempts++ > 0).catch((error: unknown) => {
      if (error instanceof ApiError && (error.status >= 500 || error.status === 429)) return undefined
      throw error
    }),
  )
}

/** Creates an object. An attempt that failed may have taken effect, so a retry may find that it exists. */
export async function create(apiserver: Apiserver, path: string, object: KubeObject): Promise<KubeObject> {
  return retried(async (isRetry) =>
    apiserver.call('POST', path, object).catch(async (error: unknown) => {
      if (!isRetry || !(error instanceof ApiError) || error.status !== 409) throw error
      return apiserver.call('GET', `${path}/${object.metadata.name}`)
    }),
  )
}

/** The value of a secret of 1 MB, near the largest that Kubernetes allows. */
export const LARGE_VALUE: string = Buffer.alloc(1_000_000, 'secret').toString('base64')

export const largeName = (number: number): string => `large-${String(number).padStart(5, '0')}`

/**
 * Creates one large secret through the apiserver, kills the apiserver, and copies the secret's record in the store,
 * which is many times faster than creating each.
 */
export async function storeLargeSecrets(
  apiserver: Apiserver,
  endpoints: readonly string[],
  count: number,
): Promise<void> {
  const keyOf = (number: number): string => `/registry/secrets/default/${largeName(number)}`
  await create(apiserver, SECRETS, { metadata: { name: largeName(0) }, data: { value: LARGE_VALUE } })
  await apiserver.kill()
  await using client = Skein.connect({ endpoints, timeoutMs: TIMEOUT_MS })
  const first = Buffer.from((await client.get(keyOf(0)))?.value ?? [])
  const nameAt = first.indexOf(largeName(0))
  for (let number = 1; number < count; number++) {
    const record = Buffer.from(first)
    record.write(largeName(number), nameAt)
    await client.put(keyOf(number), record)
  }
}

/** The number of objects of a collection, from the apiserver's cache if it has one. */
export async function countOf(apiserver: Apiserver, path: string): Promise<number> {
  const { items, metadata } = await retried(async () =>
    apiserver.call<KubeList & { metadata: { remainingItemCount?: number } }>('GET', `${path}?limit=1`),
  )
  return items.length + (metadata.remainingItemCount ?? 0)
}

/**
 * Starts a watch that resumes at its last event whenever it ends, as an informer does. Returns a function that waits
 * for `count` events, closes the watch and returns all it received. Those are fewer only if the apiserver has refused
 * to resume with 410 Gone.
 */
export async function follow(
  apiserver: Apiserver,
  path: string,
  resourceVersion: string,
): Promise<(count: number) => Promise<readonly WatchEvent[]>> {
  const watches = [await apiserver.watch(path, resourceVersion)]
  const received = (): readonly WatchEvent[] =>
    watches.flatMap(({ events }) => events).filter(({ type }) => type !== 'ERROR')
  return async (count) => {
    await eventually(async () => {
      if (received().length >= count) return true
      if (watches.at(-1)?.events.some(({ object }) => 'code' in object && object.code === 410) === true) return true
      const from = received().at(-1)?.object.metadata.resourceVersion ?? resourceVersion
      if (watches.at(-1)?.isOpen() !== true) watches.push(await retried(async () => apiserver.watch(path, from)))
      return false
    })
    for (const watch of watches) watch.close()
    return received()
  }
}
