/** Applies `riskOf` to all data of the cluster, as this server sees it: for its stop, its leave and its backfill. */
import type { DependentSpace } from '../cluster/member/index.ts'
import { MIN_SERVERS_TO_SPARE, riskOf, type ReplicaSet, type Risk } from '../cluster/placement/index.ts'
import type { ReplicaView } from '../cluster/spaces/index.ts'
import { BLOBS_NAME, type BlobReplicaSets } from '../objects/placement-groups/index.ts'
import type { MemberId } from '../platform/base/index.ts'
import { OBJECT_METADATA_SPACE } from '../protocol/wire/index.ts'

export type DataRisk = Risk & Pick<ReplicaSet, 'name' | 'group' | 'kind'> & { readonly isHosted: boolean }

export type DataRisks = {
  /** Without this server, the newcomers, and the peers that are stopping. */
  withoutSelf(): readonly DataRisk[]
  /** Without the members that are being replaced, or have been removed. */
  withoutReplaced(): readonly DataRisk[]
}

export function createDataRisks(
  self: MemberId,
  viewOf: () => ReplicaView,
  blobs: Pick<BlobReplicaSets, 'list' | 'lagging'>,
): DataRisks {
  const risksWithout = (view: ReplicaView, isAbsent: (server: MemberId) => boolean): readonly DataRisk[] => {
    const assess = (set: ReplicaSet): DataRisk => {
      const { name, group, kind, complete } = set
      return { name, group, kind, isHosted: complete.includes(self), ...riskOf(set, view, isAbsent) }
    }
    const spaces = view.spaces.map(assess)
    const metadata = spaces.find(({ name }) => name === OBJECT_METADATA_SPACE)
    if (metadata === undefined) return spaces
    // Blobs are of no use without their metadata.
    const repair = metadata.repair === 'no-source' ? 'no-source' : 'no-quorum'
    if (!metadata.isServing)
      return [...spaces, { ...UNKNOWN_BLOBS, isServing: false, canMove: metadata.canMove, loses: undefined, repair }]
    const canSpare = view.eligible.length >= MIN_SERVERS_TO_SPARE
    return [...spaces, ...(blobs.list()?.map(assess) ?? [{ ...UNKNOWN_BLOBS, canSpare }])]
  }
  return {
    withoutSelf() {
      const view = viewOf()
      if (view.isAlone || view.isNewcomer(self)) return []
      const eligible = view.eligible.filter((server) => view.isUp(server) || !view.isNewcomer(server))
      const isAbsent = (server: MemberId): boolean =>
        server === self || view.isStopping(server) || view.isNewcomer(server)
      return risksWithout({ ...view, eligible }, isAbsent)
    },
    withoutReplaced() {
      const view = viewOf()
      if (view.awaitsVoters) return [VOTERS]
      if (view.isNewcomer(self)) return [...withLagging(risksWithout(view, view.isReplaced), blobs.lagging()), VOTERS]
      // A server with a vote must not be unready, and so be discarded, because a later one copies.
      const eligible = view.eligible.filter((server) => !view.isNewcomer(server))
      return risksWithout({ ...view, eligible }, (server) => view.isReplaced(server) || view.isNewcomer(server))
    },
  }
}

/** Uploads do not wait for newcomers, so a blob that one has missed may be on a single disk. */
const withLagging = (risks: readonly DataRisk[], lagging: readonly number[]): readonly DataRisk[] =>
  risks.map((risk) =>
    risk.repair === 'complete' && lagging.includes(risk.group ?? -1) ? { ...risk, repair: 'copying' } : risk,
  )

/** Stands for the placement groups until this server has read them. */
const UNKNOWN_BLOBS: DataRisk = {
  name: BLOBS_NAME,
  kind: 'blobs',
  isHosted: true,
  isServing: true,
  canMove: true,
  isMoving: false,
  loses: 'redundancy',
  canSpare: false,
  repair: 'waiting',
}

/** Keeps a backfill from finishing before the newcomers vote. */
const VOTERS: DataRisk = { ...UNKNOWN_BLOBS, name: 'default', kind: 'strong', loses: undefined, repair: 'no-vote' }

/** What depends on this server. Placement groups with the same risk are one entry. */
export function dependentsIn(risks: readonly DataRisk[]): readonly DependentSpace[] {
  const dependents = new Map<string, DependentSpace>()
  for (const { name, isHosted, loses, canSpare } of risks)
    if (isHosted && loses !== undefined)
      dependents.set(`${name} ${loses} ${canSpare}`, { space: name, loses, isAvoidable: canSpare })
  return Array.from(dependents.values())
}
