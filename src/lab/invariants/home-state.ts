/** Ground truth about members and spaces: the home group's state on the server with the highest applied index. */
import { spaceId, type MemberId } from '../../platform/base/index.ts'
import type { ClusterIdentity, SpaceRecord } from '../../protocol/wire/index.ts'
import type { Config } from '../../raft/index.ts'
import { createMembers, openCatalogue, type MemberView, type ReplicaObserver } from '../../replication/replica/index.ts'
import { checkSlots } from './slots.ts'

const HOME = spaceId(1)

export type HomeState = {
  readonly spaces: readonly SpaceRecord[]
  readonly members: readonly Pick<MemberView, 'id' | 'role' | 'instance' | 'leaves' | 'replaces'>[]
  readonly drained: ReadonlySet<MemberId>
  readonly removed: ReadonlySet<MemberId>
  readonly level: number
  readonly identity: ClusterIdentity | undefined
  /** The names that tombstones of deleted spaces hold. */
  readonly tombstones: readonly string[]
}

export const NO_HOME_STATE: HomeState = {
  spaces: [],
  members: [],
  drained: new Set(),
  removed: new Set(),
  level: 0,
  identity: undefined,
  tombstones: [],
}

export interface HomeStateTracker {
  /** Returns a home group observer for one incarnation of a server. */
  observer(): ReplicaObserver
  /** Empty at cluster feature level 0, which has no catalogue. */
  current(): HomeState
}

export function trackHomeState(
  report: (problem: string) => void,
  listeners: readonly ((state: HomeState) => void)[],
): HomeStateTracker {
  let newestIndex = 0
  let state = NO_HOME_STATE
  return {
    current: () => state,
    observer() {
      let config: Config | undefined
      return {
        started() {},
        ready: (_ready, status) => void (config = status.config),
        persisted() {},
        applied(index, engine) {
          if (index <= newestIndex || config === undefined || (config.level ?? 0) === 0) return
          newestIndex = index
          const catalogue = openCatalogue(engine, HOME)
          for (const problem of checkSlots(catalogue, engine, config)) report(problem)
          const members = createMembers(HOME)
          members.load(engine, config)
          const { spaces, drained, identity } = catalogue
          const { removed, membership } = members
          const tombstones = Array.from(catalogue.tombstoneNames().values())
          state = {
            spaces,
            drained,
            members: membership.members,
            removed,
            level: config.level ?? 0,
            identity,
            tombstones,
          }
          for (const onChange of listeners) onChange(state)
        },
      }
    },
  }
}

/** The members that have started, and are neither drained nor leaving. */
export const remainingMembers = ({ members, drained }: HomeState): HomeState['members'] =>
  members.filter(
    ({ id, role, instance, leaves }) => instance !== undefined && role !== 'leaving' && !leaves && !drained.has(id),
  )

/** The number of servers to which replicas may move. Infinity while unknown. */
export function countTargets(state: HomeState): number {
  if (state.members.length === 0) return Number.POSITIVE_INFINITY
  const replaced = new Set(state.members.map(({ replaces }) => replaces))
  return remainingMembers(state).filter(({ id }) => !replaced.has(id)).length
}
