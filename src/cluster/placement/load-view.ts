/** Summarizes the servers' reports, and names the load that no move or split can spread. */
import type { GroupId, MemberId } from '../../platform/base/index.ts'
import { spaceNumbered } from '../../replication/replica/index.ts'
import type { ReplicaLoad, SpaceRecord } from '../../protocol/wire/index.ts'
import type { ClusterLoad, GroupLoad, LoadLimit, ServerLoad } from './cluster-load.ts'
import { mayAddShard, MIN_WEIGHT, OVERLOADED } from './cluster-load.ts'
import type { LoadInput } from './load-planner.ts'

/** The home group, which the catalogue does not list. */
const DEFAULT_GROUP = 1

export function clusterLoadOf({ sites, spaces, reportOf }: LoadInput, lastStepMs: number | undefined): ClusterLoad {
  const maySplit = mayAddShard(spaces, sites, 0)
  const servers: ServerLoad[] = []
  const unreported: MemberId[] = []
  const groups = new Map<GroupId, GroupLoad>()
  for (const { server } of sites) {
    const report = reportOf(server)
    if (report === undefined) {
      unreported.push(server)
      continue
    }
    const { replicas, ...stats } = report
    let fixedLoad = report.relayLoad + report.otherLoad
    for (const replica of replicas) {
      const { space, weight } = replica
      const record = spaceNumbered(spaces, space)
      if (record === undefined && space !== DEFAULT_GROUP) continue
      const limit = limitOf(record, replica, maySplit)
      if (limit !== undefined) fixedLoad += weight
      if (weight > (groups.get(space)?.weight ?? MIN_WEIGHT))
        groups.set(space, { space, name: record?.name ?? 'default', server, weight, limit })
    }
    servers.push({ ...stats, server, fixedLoad })
  }
  return { servers, unreported, groups: [...groups.values()].sort((a, b) => b.weight - a.weight), lastStepMs }
}

function limitOf(
  record: SpaceRecord | undefined,
  { weight, keys }: ReplicaLoad,
  maySplit: boolean,
): LoadLimit | undefined {
  if (record === undefined) return { type: 'default' }
  // A lighter replica fits on a server of its own.
  if (weight <= OVERLOADED) return undefined
  if (record.part === undefined) return { type: 'unsharded' }
  if (keys?.type === 'partition-key') return keys
  return keys?.type === 'moving' || !maySplit ? { type: 'unsplittable' } : undefined
}
