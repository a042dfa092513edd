/**
 * Chooses which servers of a large cluster to examine. Asking all takes time in proportion to their number, so one
 * server's view, from the list of spaces, picks the worst and summarises the rest.
 */
import { SkeinError } from '../../platform/base/index.ts'
import type { Client, SpaceInfo } from '../../client/index.ts'
import type { Member } from '../../protocol/etcd/index.ts'
import { memberIdentity } from './examine.ts'
import type { Finding } from './findings.ts'

/** Up to this size, every server is examined. */
export const MAX_SMALL_CLUSTER = 32
/** How many servers besides the voters are examined in a large cluster, and how many items a list about it shows. */
export const WORST_COUNT = 20

export type LargeCluster = {
  readonly servers: number
  /** The voters and the worst other servers, in the order of the member list. */
  readonly examined: readonly Member[]
  /** The names of all servers that the responding server cannot reach, and of those with a full disk. */
  readonly away: readonly string[]
  readonly full: readonly string[]
  /** Why the spaces could not be listed, if so. Nothing is then known about the unexamined servers. */
  readonly problem: string | undefined
}

/** Summarises a large cluster from one list of spaces. Undefined for a small one, whose servers are all examined. */
export async function summariseCluster(
  client: { readonly spaces: Pick<Client['spaces'], 'list'> },
  members: readonly Member[],
  timeoutMs: number,
): Promise<LargeCluster | undefined> {
  if (members.length <= MAX_SMALL_CLUSTER) return undefined
  try {
    return summaryOf(members, await client.spaces.list({ timeoutMs, serializable: true }))
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error
    // The voters are still worth examining: they tell why the list failed.
    return { ...summaryOf(members, []), problem: error.message }
  }
}

/** Ranks unreachable servers first, then full disks, membership changes, and the most replicas. */
function summaryOf(members: readonly Member[], spaces: readonly SpaceInfo[]): LargeCluster {
  const [unreachable, full] = [new Set<bigint>(), new Set<bigint>()]
  const replicas = new Map<bigint, number>()
  for (const space of spaces)
    for (const { memberId, isAway, isFull } of [...space.replicas, ...(space.dataServers ?? [])]) {
      replicas.set(memberId, (replicas.get(memberId) ?? 0) + 1)
      if (isAway === true) unreachable.add(memberId)
      if (isFull === true) full.add(memberId)
    }
  const problemScore = ({ id, name, joining, leaves }: Member): number =>
    unreachable.has(id) ? 3 : full.has(id) ? 2 : Number(name === '' || joining === true || leaves === true)
  const skipped = new Set(
    members
      .filter((member) => memberIdentity(member).votes === false)
      .sort((a, b) => problemScore(b) - problemScore(a) || (replicas.get(b.id) ?? 0) - (replicas.get(a.id) ?? 0))
      .slice(WORST_COUNT),
  )
  const namesIn = (ids: ReadonlySet<bigint>): string[] =>
    members.filter(({ id }) => ids.has(id)).map((member) => memberIdentity(member).name)
  return {
    servers: members.length,
    examined: members.filter((member) => !skipped.has(member)),
    away: namesIn(unreachable),
    full: namesIn(full),
    problem: undefined,
  }
}

/** For example `1000 servers: 3 unreachable, 0 with a full disk. Examined: the voters and the 20 worst others.` */
export function describeLargeCluster({ servers, away: unreachable, full, problem }: LargeCluster): string {
  const state =
    problem === undefined
      ? `${unreachable.length} unreachable, ${full.length} with a full disk`
      : `the state of most is unknown (${problem})`
  return `${servers} servers: ${state}. Examined: the voters and the ${WORST_COUNT} worst others.`
}

/** Reports failed servers for which there was no room among the examined ones. */
export function examineUnexamined(
  { examined, away: unreachable, full, problem }: LargeCluster,
  line: (words: string) => string,
): Finding[] {
  const fix = `Examine every server: ${line('doctor --all')}`
  if (problem !== undefined) {
    const what = 'Most servers were not examined, and the list of spaces, which tells their state, could not be read.'
    return [{ code: 'more-servers-failing', severity: 'warning', what, evidence: [problem], fix }]
  }
  const examinedNames = new Set(examined.map((member) => memberIdentity(member).name))
  const names = [...new Set([...unreachable, ...full])].filter((name) => !examinedNames.has(name))
  if (names.length === 0) return []
  return [
    {
      code: 'more-servers-failing',
      severity: 'error',
      what: `${names.length} more ${names.length === 1 ? 'server is' : 'servers are'} unreachable or out of disk space.`,
      evidence: [`${names.slice(0, WORST_COUNT).join(', ')}${names.length > WORST_COUNT ? ', …' : ''}`],
      fix,
    },
  ]
}
