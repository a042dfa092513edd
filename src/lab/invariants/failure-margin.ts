/**
 * Invariant: no automatic step lowers the failure margin of a space or placement group, unless an operator has asked for
 * fewer servers or replicas. It counts the committed voters of a strong space, and otherwise the replicas that have
 * finished joining. Why a replica moves is the planner's business.
 */
import { GROUP_RECORDS } from '../../objects/metadata/index.ts'
import { decodePlacementGroup } from '../../objects/placement-groups/index.ts'
import { DEFAULT_REPLICAS, latin1, type GroupId, type MemberId } from '../../platform/base/index.ts'
import { KEY_VALUE } from '../../protocol/etcd/index.ts'
import { OBJECT_METADATA_SPACE, type SpaceRecord, type SpaceReplica } from '../../protocol/wire/index.ts'
import type { ReplicaObserver } from '../../replication/replica/index.ts'
import type { MvccStore } from '../../storage/mvcc/index.ts'
import { NO_HOME_STATE, remainingMembers, type HomeState } from './home-state.ts'

export interface MarginInvariant {
  readonly onHomeState: (state: HomeState) => void
  /** Whether the committed record of some placement group lists the server. */
  readonly hasBlobReplicas: (server: MemberId) => boolean
  /** Returns an observer for a replica of a strong space. */
  observer(space: GroupId): ReplicaObserver
}

type Placement = Pick<SpaceRecord, 'name' | 'version' | 'wanted'> & {
  readonly copies: readonly (SpaceReplica & { readonly wasComplete?: boolean })[]
}

/**
 * What operators have asked of a group since it was last at rest. A step that was planned under a request may still take
 * effect after the request is withdrawn.
 */
type Requests = {
  readonly replicasAtRest: number
  /** The lowest replication factor, and the fewest servers. */
  wanted: number
  servers: number
  /** The replicas on servers that were drained or removed, or have lost files. */
  readonly givenUp: Set<MemberId>
  /** Whether a leaving replica has lacked `wasComplete`, without which no planner can tell an abandoned joiner. */
  hasUnmarked: boolean
}

type TrackedGroup = { placement: Placement; replicas: number; requests: Requests }

const noRequests = (replicasAtRest: number): Requests => ({
  replicasAtRest,
  wanted: Infinity,
  servers: Infinity,
  givenUp: new Set(),
  hasUnmarked: false,
})

const fewestAllowed = ({ replicasAtRest, wanted, servers, givenUp }: Requests): number =>
  Math.min(servers, Math.min(replicasAtRest, wanted) - givenUp.size)

/** `hasLostFiles`: a fault has destroyed files of the server, which then gives up the replicas that it cannot open. */
export function createMarginInvariant(
  report: (problem: string) => void,
  hasLostFiles: (server: MemberId) => boolean,
): MarginInvariant {
  /** By space number, or by the key of a placement group's record. */
  const groups = new Map<GroupId | string, TrackedGroup>()
  const configIndexes = new Map<GroupId, number>()
  /** The replicas that were joining when they were last seen not leaving. */
  const joiners = new Set<MemberId>()
  let home = NO_HOME_STATE
  let servers = 0
  let objectsRevision = 0

  const noteRequests = ({ placement, requests }: TrackedGroup): void => {
    requests.wanted = Math.min(requests.wanted, placement.wanted)
    requests.servers = Math.min(requests.servers, servers)
    for (const { id, server } of placement.copies)
      if (home.drained.has(server) || home.removed.has(server) || hasLostFiles(server)) requests.givenUp.add(id)
  }

  const count = (group: TrackedGroup, replicas: number): void => {
    const fewest = fewestAllowed(group.requests)
    if (replicas < group.replicas && replicas < fewest)
      report(
        `failure-margin: ${group.placement.name} goes from ${group.replicas} to ${replicas} replicas, and no operator has asked for fewer than ${fewest}`,
      )
    group.replicas = replicas
  }

  const countComplete = ({ copies }: Placement, requests: Requests | undefined): number => {
    for (const { id, state, wasComplete } of copies) {
      if (state === 'joining') joiners.add(id)
      else if (state === 'stays') joiners.delete(id)
      else if (requests !== undefined) requests.hasUnmarked ||= wasComplete === undefined
    }
    const isIncomplete = ({ id, state }: SpaceReplica): boolean =>
      requests?.hasUnmarked === true ? state === 'joining' : joiners.has(id)
    return copies.filter((replica) => !isIncomplete(replica)).length
  }

  const place = (id: GroupId | string, placement: Placement, hasVoters: boolean): void => {
    const complete = countComplete(placement, groups.get(id)?.requests)
    const group = groups.get(id) ?? { placement, replicas: complete, requests: noRequests(complete) }
    groups.set(id, group)
    const hasChanged = placement.version !== group.placement.version
    group.placement = placement
    noteRequests(group)
    if (!hasVoters) count(group, complete)
    if (!hasChanged || placement.copies.some(({ state }) => state !== 'stays')) return
    group.requests = noRequests(complete)
    noteRequests(group)
  }

  const readPlacementGroups = (store: MvccStore): void => {
    if (store.revision <= objectsRevision) return
    store.visitChanges(
      Math.max(objectsRevision + 1, store.historyStart()),
      store.revision,
      ({ key, kv, main: revision }) => {
        const id = latin1(key)
        const pair = kv !== undefined && id.startsWith(GROUP_RECORDS) ? KEY_VALUE.decode(kv) : undefined
        const record = pair?.ok === true ? decodePlacementGroup(pair.value.value) : undefined
        if (record?.ok === true)
          place(
            id,
            { name: `placement group ${id}`, version: revision, wanted: DEFAULT_REPLICAS, ...record.value },
            false,
          )
        return true
      },
    )
    objectsRevision = store.revision
  }

  return {
    onHomeState(state) {
      home = state
      servers = remainingMembers(state).filter(({ role }) => role !== 'joining').length
      for (const group of groups.values()) noteRequests(group)
      for (const space of state.spaces) place(space.number, space, space.kind !== 'available')
    },
    hasBlobReplicas: (id) =>
      Array.from(groups).some(
        ([key, { placement }]) => typeof key === 'string' && placement.copies.some(({ server }) => server === id),
      ),
    observer: (space) => ({
      started() {},
      ready(_ready, { config, configIndex, commit }) {
        const group = groups.get(space)
        if (group === undefined || configIndex > commit || configIndex <= (configIndexes.get(space) ?? 0)) return
        configIndexes.set(space, configIndex)
        count(group, config.voters.length)
      },
      persisted() {},
      applied(_index, _engine, store) {
        if (groups.get(space)?.placement.name === OBJECT_METADATA_SPACE) readPlacementGroups(store)
      },
    }),
  }
}
