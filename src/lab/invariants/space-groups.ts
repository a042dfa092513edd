/**
 * Runs the Raft invariants on the groups of spaces, and checks replica removal: a replica is deleted only after a
 * configuration without it has committed, and never rejoins. Also maps replica ids to servers, because the fault budget
 * counts servers.
 */
import { groupId, memberId, spaceId, type GroupId, type MemberId } from '../../platform/base/index.ts'
import type { Config } from '../../raft/index.ts'
import type { ReplicaObserver } from '../../replication/replica/index.ts'
import type { SpaceRecord } from '../../protocol/wire/index.ts'
import type { World } from '../../platform/world/index.ts'
import { createSplitInvariant } from './shard-splits.ts'
import type { OnDisk } from './raft-model.ts'
import { createRaftInvariants, type RaftInvariants } from './raft-safety.ts'

export interface SpaceInvariants {
  /** Returns an observer for a replica that this server opens. */
  observer(name: string, space: GroupId, server: MemberId): ReplicaObserver
  /** Wraps a server's World to detect replica deletions from its log events. */
  listen(name: string, world: World): World
  /** Latest configuration of each observed replica, with replica ids mapped to server ids. */
  configs(): Iterable<Config>
  /** The persisted Raft state of each replica that this server has opened. */
  persistedBy(server: MemberId): readonly OnDisk[]
  /** Reports spaces whose Raft voters differ from the catalogue. Call only while no replica is moving. */
  differences(): readonly string[]
  /** Whether the catalogue lists a child shard whose group has not started yet. */
  isFoundingShard(): boolean
  /**
   * Reports spaces that lost their quorum through member removal. Servers in `lost` lost their disks, which is not
   * blamed on a removal.
   */
  stranded(removed: ReadonlySet<MemberId>, lost: ReadonlySet<MemberId>): readonly string[]
}

type Group = {
  readonly inside: RaftInvariants
  /** The latest committed configuration and its log index. */
  agreed: { readonly index: number; readonly config: Config } | undefined
  readonly deleted: Set<MemberId>
}

/**
 * The servers of a configuration that no Raft log has yet, but that a disk loss can no longer prevent: a new space's
 * founders, or those left by a drain or resize without a successor. Otherwise none.
 */
function plannedVoters({ kind, version, copies }: SpaceRecord): readonly MemberId[] {
  if (kind === 'available' || copies.some(({ state }) => state === 'joining')) return []
  const kept = copies.filter(
    ({ state, reason }) => state !== 'leaving' || (reason !== 'drained' && reason !== 'number'),
  )
  return version === 1 || kept.length < copies.length ? kept.map(({ server }) => server) : []
}

/**
 * Creates the invariant checker for the Raft groups of all spaces. `spaces` returns the records in the latest
 * catalogue.
 */
export function createSpaceInvariants(
  onProblem: (problem: string) => void,
  spaces: () => readonly SpaceRecord[],
): SpaceInvariants {
  const handedKeys = createSplitInvariant(onProblem)
  const groups = new Map<GroupId, Group>()
  const servers = new Map<MemberId, MemberId>()
  const groupOf = (space: GroupId): Group => {
    const known = groups.get(space)
    if (known !== undefined) return known
    const group = {
      inside: createRaftInvariants(onProblem, spaceId(space)),
      agreed: undefined,
      deleted: new Set<MemberId>(),
    }
    groups.set(space, group)
    return group
  }
  /** Maps replica ids to server ids. A replica that never started keeps its own id, so it counts as a healthy voter. */
  const serversOf = (copies: readonly MemberId[]): readonly MemberId[] => copies.map((id) => servers.get(id) ?? id)
  const named = (space: GroupId): SpaceRecord | undefined => spaces().find(({ number }) => number === space)

  const agree = (space: GroupId, group: Group, index: number, config: Config): void => {
    if (index <= (group.agreed?.index ?? -1)) return
    group.agreed = { index, config }
    const back = replicasIn(config).filter((id) => group.deleted.has(id))
    for (const id of back)
      onProblem(
        `replicas: replica ${id.toString(16)} of space ${space} was deleted, but is a member again from entry ${index}`,
      )
  }

  const deletes = (name: string, space: GroupId, replica: MemberId): void => {
    // Deleting a space deletes all its replicas.
    const record = named(space)
    if (record === undefined) return
    if (record.kind === 'available' && record.copies.some(({ id }) => id === replica))
      onProblem(
        `replicas: ${name} deletes replica ${replica.toString(16)} of space ${space}, which the catalogue lists`,
      )
    const group = groupOf(space)
    group.deleted.add(replica)
    if (group.agreed !== undefined && replicasIn(group.agreed.config).includes(replica))
      onProblem(
        `replicas: ${name} deletes replica ${replica.toString(16)} of space ${space}, which is still a member of its group`,
      )
  }

  return {
    observer(name, space, server) {
      const group = groupOf(space)
      const observer = group.inside.observer(`${name}'s replica of space ${space}`)
      return {
        ...observer,
        started(replica, start) {
          servers.set(replica, server)
          observer.started(replica, start)
        },
        ready(ready, now) {
          observer.ready(ready, now)
          if (now.configIndex <= now.commit) agree(space, group, now.configIndex, now.config)
        },
        applied(index, engine, store) {
          observer.applied(index, engine, store)
          handedKeys.applied(name, space, engine, store)
        },
      }
    },
    listen: (name, world) => ({
      ...world,
      diagnostics: {
        enabled: (level) => world.diagnostics.enabled(level),
        log(level, event, fields) {
          if (event === 'copy-leaves')
            deletes(name, groupId(Number(fields?.['space'])), memberId(BigInt(fields?.['copy'] ?? 0)))
          world.diagnostics.log(level, event, fields)
        },
      },
    }),
    *configs() {
      for (const space of spaces()) {
        const voters = plannedVoters(space)
        if (voters.length > 0) yield { voters, votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }
      }
      for (const { inside } of groups.values())
        for (const config of inside.configs())
          yield {
            ...config,
            voters: serversOf(config.voters),
            votersOutgoing: serversOf(config.votersOutgoing),
            learners: serversOf(config.learners),
            learnersNext: serversOf(config.learnersNext),
          }
    },
    persistedBy(server) {
      const replicas = [...servers.keys()].filter((replica) => servers.get(replica) === server)
      return [...groups.values()].flatMap(({ inside }) => replicas.flatMap((id) => inside.persistedBy(id) ?? []))
    },
    stranded: (removed, lost) =>
      spaces().flatMap(({ name, number }) => {
        const { voters = [], votersOutgoing = [] } = groups.get(number)?.agreed?.config ?? {}
        for (const half of [voters, votersOutgoing]) {
          const living = serversOf(half).filter((server) => !lost.has(server))
          const left = living.filter((server) => !removed.has(server))
          if (living.length > half.length / 2 && left.length <= half.length / 2)
            return [
              `quorum: space ${name} has ${half.length} voting replicas, and ${left.length} of their servers are still members`,
            ]
        }
        return []
      }),
    isFoundingShard: () =>
      spaces().some(({ number, part }) => part?.cutFrom !== undefined && groups.get(number)?.agreed === undefined),
    differences: () =>
      spaces().flatMap(({ name, number, kind, copies }) => {
        // An available space has no Raft group.
        if (kind === 'available') return []
        const voters = groups.get(number)?.agreed?.config.voters ?? []
        const isEqual = voters.length === copies.length && copies.every(({ id }) => voters.includes(id))
        if (isEqual || copies.some(({ state }) => state !== 'stays')) return []
        const [wanted, real] = [copies.map(({ id }) => id), voters].map((ids) =>
          ids.map((id) => id.toString(16)).join(),
        )
        return [`replicas: the catalogue says that space ${name} has ${wanted}, and its group has ${real}`]
      }),
  }
}

const replicasIn = ({ voters, votersOutgoing, learners, learnersNext }: Config): readonly MemberId[] => [
  ...voters,
  ...votersOutgoing,
  ...learners,
  ...learnersNext,
]
