/** The placement groups as replica sets, for the guards that ask what a server's absence puts at risk. */
import type { Blocker, ReplicaSet } from '../../cluster/placement/index.ts'
import { DEFAULT_REPLICAS, type MemberId } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { GroupStatsTable } from './group-stats.ts'
import type { PlacementMap } from './placement-map.ts'
import { pollAll, type Survey, type SurveyContext } from './poll-servers.ts'
import { completeReplicas, type GroupReplica, type PlacementGroup } from './records.ts'

/** What messages call the placement groups. It is no valid name of a space. */
export const BLOBS_NAME = 'object content'
const TIMEOUT_MS = 3_000

export interface BlobReplicaSets {
  /** Undefined while the placement map is not current. */
  list(): readonly ReplicaSet[] | undefined
  /** The placement groups whose local replica has joined, but lacks blobs or was not checked since this server started. */
  lagging(): readonly number[]
  /** Asks the servers with joining replicas whether they are stuck, which `list` then reports. */
  pollJoining(done: () => void): void
}

const serversIn = (replicas: readonly GroupReplica[], state: GroupReplica['state']): readonly MemberId[] =>
  replicas.filter((replica) => replica.state === state).map(({ server }) => server)

export function createReplicaSets(
  { clock }: Pick<World, 'clock'>,
  map: Pick<PlacementMap, 'all' | 'current'>,
  context: SurveyContext,
  statsOf: GroupStatsTable['get'],
): BlobReplicaSets {
  let survey: Survey = new Map()
  return {
    list() {
      const down = new Set(context.places().flatMap(({ server, awayMs }) => (awayMs > 0 ? [server] : [])))
      return map.current()?.map((group) => {
        const complete = completeReplicas(group)
        const blocker = blockerOf(group, survey, down)
        return {
          name: BLOBS_NAME,
          group: group.number,
          kind: 'blobs',
          wanted: DEFAULT_REPLICAS,
          complete: complete.map(({ server }) => server),
          leaving: serversIn(complete, 'leaving'),
          joining: serversIn(group.copies, 'joining'),
          blocker,
        }
      })
    },
    lagging: () =>
      map
        .all()
        .filter(
          ({ number, copies }) => serversIn(copies, 'stays').includes(context.self) && statsOf(number)?.late !== 0,
        )
        .map(({ number }) => number),
    pollJoining(done) {
      const joining = new Set(map.all().flatMap(({ copies }) => serversIn(copies, 'joining')))
      const places: SurveyContext['places'] = () => context.places().filter(({ server }) => joining.has(server))
      pollAll({ ...context, places }, clock.monotonicMs() + TIMEOUT_MS, (responses) => {
        survey = responses
        done()
      })
    },
  }
}

function blockerOf(
  { number, copies }: PlacementGroup,
  survey: Survey,
  down: ReadonlySet<MemberId>,
): Blocker | undefined {
  const joining = serversIn(copies, 'joining')
    .filter((server) => !down.has(server))
    .map((server) => survey.get(server))
  if (joining.length === 0) return undefined
  if (joining.every((stats) => stats?.roomAndOne === 1)) return 'no-target'
  // Repair gives up on a leaving replica that is down, but waits for any other.
  if (!copies.some(({ server, state }) => state !== 'leaving' && down.has(server))) return undefined
  // Anti-entropy has fetched what the reachable replicas hold, and the rest may be on the one that is down.
  const lacksBlobs = joining.every((stats) => stats?.groups.some(({ group, late }) => group === number && late > 0))
  return lacksBlobs ? 'no-source' : undefined
}
