/** The cluster's failure margin: how many more servers its weakest Raft group or placement group can lose. */
import type { SpaceInfo } from '../../client/index.ts'
import { failureMargin, OBJECT_METADATA_SPACE } from '../../protocol/wire/index.ts'
import { singleSample, type Sample, type Scrape } from './prometheus.ts'
import type { Finding } from './findings.ts'
import { isFull, isUp, writableVoters, votersIn, type ClusterState } from './cluster-state.ts'

export type GroupMargin = {
  /** The name of a space, or `placement group N`. */
  readonly group: string
  /** How many more servers this Raft or placement group can lose. Negative if it is already unavailable. */
  readonly servers: number
}

export type Margin = GroupMargin & {
  /** How many Raft groups and placement groups were examined. */
  readonly groups: number
  /** False if some Raft or placement groups could not be examined, so that the true failure margin may be lower. */
  readonly isComplete: boolean
}

export type MarginSources = {
  readonly cluster: ClusterState
  /** The cluster's spaces. Undefined if they could not be listed. */
  readonly spaces: readonly SpaceInfo[] | undefined
  /**
   * Each server's metrics, in the order of `cluster.probes`. They are the only source on object metadata and placement
   * groups.
   */
  readonly scrapes: readonly (Scrape | undefined)[]
}

const MARGIN = 'skein_failure_margin'
const PLACEMENT_GROUP = 'placement group '

/** Finds the group that can lose the fewest servers. On a tie it names the space `default`. */
export function marginOf(sources: MarginSources): Margin {
  const { cluster, spaces = [], scrapes } = sources
  const margins = [
    { group: 'default', servers: failureMargin('quorum', votersIn(cluster), writableVoters(cluster)) },
    ...spaces.flatMap((space) => (space.name === 'default' ? [] : [marginOfSpace(space, cluster)])),
    ...marginOfMetadata(sources),
    ...marginOfPlacement(scrapes),
  ]
  const weakest = margins.reduce((weaker, margin) => (margin.servers < weaker.servers ? margin : weaker))
  const isSkein = cluster.probes.some(({ status }) => status?.knownLevel !== undefined)
  const hasMetrics = !isSkein || scrapes.some((scrape) => scrape?.has(MARGIN)) || areAllScraped(sources)
  return { ...weakest, groups: margins.length, isComplete: sources.spaces !== undefined && hasMetrics }
}

/** Formats the name of a Raft or placement group for a message, as in `the space orders`. */
export function describeGroup(group: string): string {
  if (group === OBJECT_METADATA_SPACE) return `object metadata (${OBJECT_METADATA_SPACE})`
  return group.startsWith(PLACEMENT_GROUP) ? `${group} of large objects` : `the space ${group}`
}

function marginOfSpace(
  { name, kind, replicas }: SpaceInfo,
  { probes, leader, isParticipating }: ClusterState,
): GroupMargin {
  const complete = replicas.filter(({ state }) => state !== 'joining')
  const usable = complete.filter((replica) => {
    const index = probes.findIndex(({ id }) => id === replica.memberId)
    const server = probes[index]
    // Prefer each server's own status to the space list's view of it: the server that listed the spaces may be
    // partitioned.
    if (server === undefined) return replica.isAway !== true && replica.isFull !== true
    return (leader === undefined ? isUp(server) : isParticipating[index] === true) && !isFull(server)
  })
  return {
    group: name,
    servers: failureMargin(kind === 'available' ? 'one' : 'quorum', complete.length, usable.length),
  }
}

function marginOfMetadata({ scrapes }: MarginSources): readonly GroupMargin[] {
  const best = bestView(
    scrapes,
    ({ space, placement_group: placement }) => space === OBJECT_METADATA_SPACE && !placement,
  )
  return best === undefined ? [] : [{ group: OBJECT_METADATA_SPACE, servers: best.value }]
}

function marginOfPlacement(scrapes: MarginSources['scrapes']): readonly GroupMargin[] {
  const best = bestView(scrapes, (labels) => labels['placement_group'] !== undefined)
  if (best === undefined) return []
  const has = (metric: string): boolean => scrapes.some((scrape) => (singleSample(scrape, metric) ?? 0) > 0)
  // During a repair, count one server less: blobs are acknowledged on two of three replicas, so a lagging one may lack
  // some.
  const isRepairing = has('skein_files_late_parts') || (has('skein_files_unchecked_shards') && has('skein_files_parts'))
  const servers = isRepairing && best.value > 0 ? best.value - 1 : best.value
  return [{ group: `${PLACEMENT_GROUP}${best.labels['placement_group']}`, servers }]
}

/**
 * Returns the highest failure margin that any server reports for a group, as a partitioned server sees every group as
 * lost.
 */
function bestView(
  scrapes: MarginSources['scrapes'],
  matches: (labels: Sample['labels']) => boolean,
): Sample | undefined {
  const views = scrapes.flatMap((scrape) => scrape?.get(MARGIN) ?? []).filter(({ labels }) => matches(labels))
  return views.toSorted((a, b) => b.value - a.value)[0]
}

const ofMetadata = (scrapes: MarginSources['scrapes'], metric: string): readonly number[] =>
  scrapes.flatMap(
    (scrape) => scrape?.get(metric)?.find(({ labels }) => labels['space'] === OBJECT_METADATA_SPACE)?.value ?? [],
  )

const areAllScraped = ({ cluster, scrapes }: MarginSources): boolean =>
  cluster.probes.every((server, i) => !isUp(server) || scrapes[i] !== undefined)

/**
 * Reports an unavailable object metadata group or blob placement group, neither of which appears in the list of spaces.
 */
export function examineObjectGroups(sources: MarginSources): readonly Finding[] {
  const { cluster, scrapes } = sources
  const down = cluster.probes.filter((server) => !isUp(server)).map(({ name }) => name)
  const fix =
    down.length > 0 ? `Bring back ${down.join(', ')}.` : 'Check the disks, and the network between the servers.'
  const findings: Finding[] = []
  const [metadata] = marginOfMetadata(sources)
  const leaders = ofMetadata(scrapes, 'skein_space_has_leader')
  const lacksQuorum = metadata !== undefined && metadata.servers < 0
  if (lacksQuorum || (leaders.length > 0 && !leaders.includes(1) && areAllScraped(sources))) {
    findings.push({
      code: 'files-without-quorum',
      severity: 'error',
      what: `Objects are unavailable: their metadata (${OBJECT_METADATA_SPACE}) has no ${lacksQuorum ? 'quorum' : 'leader'}.`,
      evidence: [
        lacksQuorum ? `its quorum lacks ${-metadata.servers} of its replicas` : 'none of its replicas knows a leader',
      ],
      fix,
    })
  }
  for (const { group, servers } of marginOfPlacement(scrapes)) {
    if (servers >= 0) continue
    const what = 'Some large objects cannot be read: no replica of their placement group can be reached.'
    findings.push({
      code: 'files-unreachable',
      severity: 'error',
      what,
      evidence: [`${group}, and possibly others`],
      fix,
    })
  }
  return findings
}
