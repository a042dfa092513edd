/** Fetches every server's status and the list of spaces, and runs the health checks of `skein doctor` on them. */
import type { Client, SpaceInfo } from '../../src/client/index.ts'
import {
  type Commands,
  examineAnswers,
  type Health,
  isSlowness,
  type MemberAnswer,
  type Scrape,
} from '../../src/ops/health/index.ts'
import { type Cluster, HOME, type Server } from './cluster.ts'

const ASK_MS = 2_000

/** Replication lag of available spaces in milliseconds, by space name and then server name. */
export type LateCopies = ReadonlyMap<string, ReadonlyMap<string, number>>

export type Survey = {
  /** Addresses of the servers that responded. */
  readonly up: readonly string[]
  readonly health: Health
  readonly servers: readonly Server[]
  readonly spaces: readonly SpaceInfo[]
  readonly late: LateCopies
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
  const early = last === undefined ? undefined : readFigures(cluster, servers, expected)
  const [spaces, told] = await Promise.all([
    cluster.listSpaces({ timeoutMs: ASK_MS }),
    Promise.all(servers.map(async ({ address }) => ask(client, address))),
  ])
  const silence = told.find(({ isSilent }) => isSilent === true)
  // Throwing keeps the previous survey on screen, with its timestamp.
  if (last !== undefined && silence !== undefined && told.every(({ status }) => status === undefined)) throw silence.why
  const up = servers.flatMap(({ address }, at) => (told[at]?.status === undefined ? [] : [address]))
  const judge = (figures: ReadonlyMap<bigint, Scrape> | undefined, isWhole: boolean): Survey => {
    const answers = {
      members: servers.map(({ member }) => member),
      answers: new Map(servers.map(({ member }, at) => [member.id, told[at] ?? {}])),
      ...(figures !== undefined && { figures }),
      spaces,
      commands: commandsOf(cluster),
    }
    const health = examineAnswers(answers, Date.now())
    return { up, health, servers, spaces, late: lateIn([...(figures?.values() ?? [])]), isWhole }
  }
  if (last === undefined) show(judge(undefined, false))
  // If the set of live servers has changed, the early scrape is stale.
  const isSame = up.join() === expected.join()
  return judge((isSame ? await early : undefined) ?? (await readFigures(cluster, servers, up)), true)
}

async function readFigures(
  cluster: Cluster,
  servers: readonly Server[],
  up: readonly string[],
): Promise<ReadonlyMap<bigint, Scrape>> {
  const asked = servers.filter(({ address }) => up.includes(address))
  const told = await Promise.all(asked.map(async ({ address }) => cluster.readFigures(address, up.join())))
  return new Map(asked.flatMap(({ member }, at) => (told[at] === undefined ? [] : [[member.id, told[at]]])))
}

async function ask(client: Client, address: string): Promise<MemberAnswer & { readonly why?: unknown }> {
  const beganMs = performance.now()
  try {
    const status = await client.status(address, { timeoutMs: ASK_MS })
    return { status, latencyMs: performance.now() - beganMs }
  } catch (error) {
    const problem = error instanceof Error ? error.message : String(error)
    return { problem, isSilent: isSlowness(error), why: error }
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
function lateIn(figures: readonly Scrape[]): LateCopies {
  const late = new Map<string, Map<string, number>>()
  for (const { labels, value } of figures.flatMap((one) => one.get('skein_space_behind_seconds') ?? [])) {
    const { space = '', copy = '' } = labels
    const copies = late.get(space) ?? new Map<string, number>()
    late.set(space, copies.set(copy, Math.max(value * 1_000, copies.get(copy) ?? 0)))
  }
  return late
}
