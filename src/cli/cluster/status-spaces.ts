/** The section of `skein status` on spaces other than `default`. */
import type { SpaceInfo } from '../../client/index.ts'
import { SkeinError } from '../../platform/base/index.ts'
import type { CommandSession } from '../client-session.ts'
import { shortReason } from '../../ops/doctor/index.ts'
import { describeLag, fetchLag, type LagBySpace } from './replication-lag.ts'
import { canStore, WORST_COUNT } from '../../ops/health/index.ts'
import { paint, type Output } from '../output.ts'
import { allServersIn } from '../../ops/members/index.ts'

const REQUEST_TIMEOUT_MS = 1_000
/** If the replicas of more available spaces than this have converged, the spaces are counted instead of named. */
const MAX_LISTED_SPACES = 5

export type SpaceSurvey = {
  readonly spaces: readonly SpaceInfo[]
  readonly distances: LagBySpace
  /** Server names by zone. Servers without `--zone` are omitted. */
  readonly zones: Zones
  /** Why the spaces could not be listed. */
  readonly problem?: string
}
export type Zones = ReadonlyMap<string, readonly string[]>

export async function surveySpaces({ connect, options, endpoints }: CommandSession): Promise<SpaceSurvey> {
  const client = connect({ ...options, endpoints: endpoints.addresses })
  let problem: string | undefined
  const spaces = await client.spaces
    .list({ timeoutMs: REQUEST_TIMEOUT_MS, serializable: true })
    .catch((error: unknown): readonly SpaceInfo[] => {
      // `unimplemented` is not reported: the server may be etcd, which has no spaces.
      if (!(error instanceof SkeinError)) problem = String(error)
      else if (error.code !== 'unimplemented') problem = shortReason(error)
      return []
    })
  return {
    ...(problem !== undefined && { problem }),
    spaces: spaces.filter(({ name }) => name !== 'default'),
    distances: await fetchLag(client, spaces),
    zones: zonesIn(spaces),
  }
}

/** Groups server names by zone. */
export function zonesIn(spaces: readonly SpaceInfo[]): Zones {
  const zones = new Map<string, readonly string[]>()
  for (const { name, zone } of allServersIn(spaces))
    if (zone !== undefined) zones.set(zone, [...(zones.get(zone) ?? []), name])
  return zones
}

export function spaceJson(
  { name, kind, wanted, replicas, leader }: SpaceInfo,
  distances: LagBySpace,
): Record<string, unknown> {
  const nameOf = replicas.find(({ memberId }) => memberId === leader)?.name
  const distance = distances.get(name)
  return {
    name,
    kind,
    leader: nameOf,
    replicas: replicas.map((replica) => replica.name),
    wanted,
    ...(distance !== undefined && { distance }),
  }
}

/** Returns one summary line, plus a line for each unhealthy space. `isBrief` shortens the lists of a large cluster. */
export function spaceLines(surveyed: SpaceSurvey, output: Output, isBrief = false): readonly string[] {
  const { spaces, zones, problem } = surveyed
  const leaderless = spaces.filter(({ leader, kind }) => leader === undefined && kind !== 'available')
  const count = spaces.length === 1 ? '1 space' : `${spaces.length} spaces`
  const withoutStorage = spaces.filter(
    (space) => (space.leader !== undefined || space.kind === 'available') && !canStore(space),
  )
  const healthyCount = spaces.length - leaderless.length - withoutStorage.length
  const zoneTexts = Array.from(zones, ([zone, names]) => `${zone} has ${isBrief ? names.length : names.join(', ')}`)
  const summary = [
    ...(problem === undefined ? [] : [paint(output, 'yellow', `The spaces could not be listed: ${problem}.`)]),
    ...(zoneTexts.length === 0 ? [] : [`Zones: ${zoneTexts.join('; ')}.`]),
    ...(spaces.length === 0
      ? []
      : [`Besides default there ${spaces.length === 1 ? 'is' : 'are'} ${count}; ${healthyCount} can be written.`]),
  ]
  const details = [
    ...leaderless.map(({ name, replicas }) => {
      const servers = replicas.map((replica) => replica.name).join(', ')
      return paint(output, 'red', `${name} has no leader. A quorum of its replicas must be up; they are on ${servers}.`)
    }),
    ...withoutStorage.map(({ name, replicas }) => {
      const servers = replicas.flatMap((replica) => (replica.isFull === true ? [replica.name] : [])).join(', ')
      const reason = servers === '' ? 'its replicas are down' : `the disks of ${servers} are full`
      return paint(output, 'red', `${name} cannot be written, because ${reason}.`)
    }),
    ...lagLines(surveyed, output),
  ]
  if (!isBrief || details.length <= WORST_COUNT) return [...summary, ...details]
  return [...summary, ...details.slice(0, WORST_COUNT), `And ${details.length - WORST_COUNT} more.`]
}

/** Returns one line for all converged available spaces, and one for each that lags or is unreachable. */
function lagLines({ spaces, distances }: SpaceSurvey, output: Output): readonly string[] {
  const unmeasured = spaces.filter(({ name, kind }) => kind === 'available' && !distances.has(name))
  const lags = Array.from(distances, ([name, replicas]) => ({ name, distance: describeLag(replicas) }))
  const equal = lags.filter(({ distance }) => distance === '').map(({ name }) => name)
  const names = equal.length > MAX_LISTED_SPACES ? `${equal.length} available spaces` : equal.join(', ')
  return [
    ...(equal.length === 0 ? [] : [`All replicas of ${names} are equal.`]),
    ...lags.flatMap(({ name, distance }) =>
      distance === '' ? [] : [paint(output, 'yellow', `Replicas of ${name} differ: ${distance}.`)],
    ),
    ...unmeasured.map(({ name }) => paint(output, 'yellow', `Whether the replicas of ${name} are equal is not known.`)),
  ]
}
