/**
 * Chooses which servers of a large cluster to examine. Asking all takes time in proportion to their number, so one
 * server's view, from the list of spaces, picks the worst and summarises the rest.
 */
import type { SpaceInfo } from '../../client/index.ts'
import type { Member } from '../../protocol/etcd/index.ts'
import { aboutMember } from './examine.ts'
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
  /** False if the spaces could not be listed, so that nothing is known about the unexamined servers. */
  readonly isKnown: boolean
}

/** Ranks unreachable servers first, then full disks, membership changes, and the most replicas. */
export function summariseCluster(members: readonly Member[], spaces: readonly SpaceInfo[] | undefined): LargeCluster {
  const [away, full] = [new Set<bigint>(), new Set<bigint>()]
  const replicas = new Map<bigint, number>()
  for (const { copies, dataServers = [] } of spaces ?? [])
    for (const { memberId, isAway, isFull } of [...copies, ...dataServers]) {
      replicas.set(memberId, (replicas.get(memberId) ?? 0) + 1)
      if (isAway === true) away.add(memberId)
      if (isFull === true) full.add(memberId)
    }
  const badness = ({ id, name, joining, leaves }: Member): number =>
    away.has(id) ? 3 : full.has(id) ? 2 : Number(name === '' || joining === true || leaves === true)
  const skipped = new Set(
    members
      .filter((member) => aboutMember(member).votes === false)
      .sort((a, b) => badness(b) - badness(a) || (replicas.get(b.id) ?? 0) - (replicas.get(a.id) ?? 0))
      .slice(WORST_COUNT),
  )
  const namesIn = (ids: ReadonlySet<bigint>): string[] =>
    members.filter(({ id }) => ids.has(id)).map((member) => aboutMember(member).name)
  return {
    servers: members.length,
    examined: members.filter((member) => !skipped.has(member)),
    away: namesIn(away),
    full: namesIn(full),
    isKnown: spaces !== undefined,
  }
}

/** For example `1000 servers: 3 unreachable, 0 with a full disk. Examined: the voters and the 20 worst others.` */
export function describeLargeCluster({ servers, away, full, isKnown }: LargeCluster): string {
  const state = isKnown ? `${away.length} unreachable, ${full.length} with a full disk` : 'the state of most is unknown'
  return `${servers} servers: ${state}. Examined: the voters and the ${WORST_COUNT} worst others.`
}

/** Reports failed servers for which there was no room among the examined ones. */
export function examineUnexamined({ examined, away, full }: LargeCluster, line: (words: string) => string): Finding[] {
  const known = new Set(examined.map((member) => aboutMember(member).name))
  const names = [...new Set([...away, ...full])].filter((name) => !known.has(name))
  if (names.length === 0) return []
  return [
    {
      code: 'more-servers-failing',
      severity: 'error',
      what: `${names.length} more ${names.length === 1 ? 'server is' : 'servers are'} unreachable or out of disk space.`,
      evidence: [`${names.slice(0, WORST_COUNT).join(', ')}${names.length > WORST_COUNT ? ', …' : ''}`],
      fix: `Examine every server: ${line('doctor --all')}`,
    },
  ]
}
