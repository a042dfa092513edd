/** Fetches every server's status and the list of spaces, and runs the health checks of `skein doctor` on them. */
import type { AdminClient, SpaceInfo } from '../../src/client/index.ts'
import {
  type Commands,
  examineResponses,
  type Health,
  isTimeout,
  lastBackupSeconds,
  archiveHealthIn,
  type ArchiveHealth,
  type MemberResponse,
  type Scrape,
} from '../../src/ops/health/index.ts'
import { type Cluster, HOME, type Server } from './cluster.ts'
import { type ObjectStorage, objectStorageIn } from './object-storage.ts'
import { type ServerVitals, vitalsIn } from './server-vitals.ts'

const REQUEST_TIMEOUT_MS = 2_000

/** Replication lag of available spaces in milliseconds, by space name and then server name. */
export type ReplicationLag = ReadonlyMap<string, ReadonlyMap<string, number>>

export type Survey = {
  /** Addresses of the servers that responded. */
  readonly up: readonly string[]
  readonly health: Health
  readonly servers: readonly Server[]
  readonly large: Cluster['large']
  readonly spaces: readonly SpaceInfo[]
  readonly objects: ObjectStorage | undefined
  readonly late: ReplicationLag
  /** By member id, for the servers whose metrics were read. */
  readonly vitals: ReadonlyMap<bigint, ServerVitals>
  /** The time of the last complete backup, or 0 if no server knows of one. */
  readonly lastBackupMs: number
  readonly archive: ArchiveHealth | undefined
  /** False until the metrics have arrived. The findings are incomplete until then. */
  readonly isWhole: boolean
}

/**
 * Surveys the cluster, and rejects if no server responds. `last` is the previous survey. `show` gets a partial result
 * before the metrics arrive, for a fast first render.
 */
export async function surveyCluster(
  cluster: Cluster,
  last: Survey | undefined,
  show: (survey: Survey) => void,
): Promise<Survey> {
  const servers = await cluster.findServers()
  const expected = last?.up ?? servers.map(({ address }) => address)
  const client = cluster.client(HOME)
  // The first survey scrapes metrics only after the statuses, which makes the first render faster.
  const early = last === undefined ? undefined : scrapeAll(cluster, servers, expected)
  const [spaces, responses] = await Promise.all([
    cluster.listSpaces({ timeoutMs: REQUEST_TIMEOUT_MS }),
    Promise.all(servers.map(async ({ address }) => ask(client, address))),
  ])
  const silence = responses.find(({ isSilent }) => isSilent === true)
  // Throwing keeps the previous survey on screen, with its timestamp.
  if (last !== undefined && silence !== undefined && responses.every(({ status }) => status === undefined))
    throw silence.why
  const up = servers.flatMap(({ address }, at) => (responses[at]?.status === undefined ? [] : [address]))
  const started = cluster.large?.servers ?? servers.filter(({ member }) => member.name !== '').length
  const diagnose = (metrics: ReadonlyMap<bigint, Scrape> | undefined, isWhole: boolean): Survey => {
    const gathered = {
      members: servers.map(({ member }) => member),
      responses: new Map(servers.map(({ member }, at) => [member.id, responses[at] ?? {}])),
      ...(metrics !== undefined && { metrics }),
      spaces,
      commands: commandsOf(cluster),
    }
    const health = examineResponses(gathered, Date.now())
    const late = replicationLagIn([...(metrics?.values() ?? [])])
    const objects = objectStorageIn(servers, started, metrics)
    const vitals = new Map([...(metrics ?? [])].map(([id, scrape]) => [id, vitalsIn(scrape, last?.vitals.get(id))]))
    const lastBackupMs = lastBackupSeconds([...(metrics?.values() ?? [])]) * 1_000
    const archive = archiveHealthIn([...(metrics?.values() ?? [])])
    return { up, health, servers, large: cluster.large, spaces, objects, late, vitals, lastBackupMs, archive, isWhole }
  }
  if (last === undefined) show(diagnose(undefined, false))
  // If the set of live servers has changed, the early scrape is stale.
  const isSame = up.join() === expected.join()
  return diagnose((isSame ? await early : undefined) ?? (await scrapeAll(cluster, servers, up)), true)
}

async function scrapeAll(
  cluster: Cluster,
  servers: readonly Server[],
  up: readonly string[],
): Promise<ReadonlyMap<bigint, Scrape>> {
  const requested = servers.filter(({ address }) => up.includes(address))
  const responses = await Promise.all(requested.map(async ({ address }) => cluster.readMetrics(address, up.join())))
  return new Map(
    requested.flatMap(({ member }, at) => (responses[at] === undefined ? [] : [[member.id, responses[at]]])),
  )
}

async function ask(client: AdminClient, address: string): Promise<MemberResponse & { readonly why?: unknown }> {
  const beganMs = performance.now()
  try {
    const status = await client.status(address, { timeoutMs: REQUEST_TIMEOUT_MS })
    return { status, latencyMs: performance.now() - beganMs }
  } catch (error) {
    const problem = error instanceof Error ? error.message : String(error)
    return { problem, isSilent: isTimeout(error), why: error }
  }
}

function commandsOf({ own, servers }: Cluster): Commands {
  return {
    name: 'skein',
    line: (words) => `skein ${words}`,
    place: `at ${servers.map(({ address }) => address).join(', ') || own}`,
    howToReach: () => 'Check whether the servers run, and whether this browser can reach them.',
  }
}

/** Reads replication lag from the metrics, because querying each space would need extra connections. */
function replicationLagIn(metrics: readonly Scrape[]): ReplicationLag {
  const late = new Map<string, Map<string, number>>()
  for (const { labels, value } of metrics.flatMap((metric) => metric.get('skein_space_behind_seconds') ?? [])) {
    const { space = '', copy = '' } = labels
    const replicas = late.get(space) ?? new Map<string, number>()
    late.set(space, replicas.set(copy, Math.max(value * 1_000, replicas.get(copy) ?? 0)))
  }
  return late
}
