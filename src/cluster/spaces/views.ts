/** Builds the client-facing view of each space: its replicas, leader and size. */
import { EMPTY, memberId, type MemberId } from '../../platform/base/index.ts'
import { generationIdOf, isConnected } from '../member/index.ts'
import { keysOfShard, spaceNumbered } from '../../replication/replica/index.ts'
import type {
  SplitReason,
  Handoff,
  ShardRedirect,
  SpaceReplicaView,
  SpaceStats,
  SpaceRecord,
  SpaceView,
} from '../../protocol/wire/index.ts'
import { OBJECT_METADATA_SPACE, shardNameOf, shardedSpaceNameOf } from '../../protocol/wire/index.ts'
import type { SpacesContext } from './context.ts'

/** Returns all spaces that this server knows, `default` first. */
export function allSpaces(context: SpacesContext): readonly SpaceView[] {
  const data = context.member.directory.list().filter(({ isData }) => isData === true)
  const dataServers = data.map(({ id }) => replicaViewOn(context, memberId(id)))
  return [{ ...defaultSpace(context), dataServers }, ...context.home.spaces().map((space) => viewOf(context, space))]
}

export function viewOf(context: SpacesContext, space: SpaceRecord): SpaceView {
  const { served, member } = context
  const { number, name, kind, wanted, leadZone = '', part } = space
  return {
    name,
    wanted,
    clusterId: generationIdOf(member.identity.current.cluster, number, context.home.clusterIdentity()),
    leader: served.leaderOf({ number, name }) ?? 0n,
    isAvailable: kind === 'available',
    dataServers: [],
    ...viewStatsOf(served.statsOf({ number, name })),
    leadZone,
    partOf: part === undefined ? '' : (shardedSpaceNameOf(name) ?? ''),
    ...shardBoundsOf(context, part),
    cutFrom: parentShardOf(context, part),
    cutWhy: splitReasonOf(context, space),
    copies: [
      ...space.copies.map(({ server, state, reason }) =>
        state === 'stays' ? replicaViewOn(context, server) : replicaViewOn(context, server, state, reason),
      ),
      ...(name === OBJECT_METADATA_SPACE
        ? serversWithOnlyBlobs(context, space).map((server) => replicaViewOn(context, server))
        : []),
    ],
  }
}

function shardBoundsOf({ home }: SpacesContext, shard: SpaceRecord['part']): Pick<SpaceView, 'partStart' | 'partEnd'> {
  if (shard === undefined) return { partStart: EMPTY, partEnd: EMPTY }
  const { start, end } = keysOfShard(home.spaces(), shard)
  return { partStart: start, partEnd: end }
}

/** The parent shard's name during a split, otherwise ''. */
function parentShardOf({ home }: SpacesContext, shard: SpaceRecord['part']): string {
  if (shard?.cutFrom === undefined || shard.cutFrom.isOpen) return ''
  const { parent } = shard.cutFrom
  return spaceNumbered(home.spaces(), parent)?.name ?? ''
}

/** The reason for a shard's ongoing split, or why a large shard cannot split. */
function splitReasonOf({ served }: SpacesContext, { number, part, copies: [first] }: SpaceRecord): SpaceView['cutWhy'] {
  if (part !== undefined && served.hasFullPartitionKey(number)) return 'folder-full'
  if (part?.cutFrom === undefined || part.cutFrom.isOpen) return ''
  return first !== undefined && AUTO_SPLIT_REASONS.has(first.reason) ? first.reason : 'asked'
}

const AUTO_SPLIT_REASONS: ReadonlySet<string> = new Set<SplitReason>(['size', 'end', 'load'])

/** The redirect to a child shard, even if the local catalogue does not list it yet. */
export function movedTo(context: SpacesContext, space: string, handoff: Handoff): ShardRedirect {
  const { home, member, served } = context
  const { child, start, end, revision } = handoff
  const record = spaceNumbered(home.spaces(), child)
  if (record !== undefined) return { part: viewOf(context, record), revision }
  const name = shardNameOf(space, child)
  const shard: SpaceView = {
    ...defaultSpace(context),
    name,
    partOf: space,
    clusterId: generationIdOf(member.identity.current.cluster, child, home.clusterIdentity()),
    leader: served.leaderOf({ number: child, name }) ?? 0n,
    partStart: start,
    partEnd: end,
    copies: served.holdersOf(name).map((server) => replicaViewOn(context, server)),
  }
  return { part: shard, revision }
}

/** Servers that store blobs but have no replica of the object metadata space. */
function serversWithOnlyBlobs({ member }: SpacesContext, { copies }: SpaceRecord): readonly MemberId[] {
  return member.directory
    .list()
    .map(({ id }) => memberId(id))
    .filter((id) => copies.every(({ server }) => server !== id) && member.listener().hasBlobs(id))
}

function defaultSpace(context: SpacesContext): SpaceView {
  const { member, home } = context
  const members = member.directory.list().filter(({ isData }) => isData !== true)
  return {
    name: 'default',
    wanted: members.length,
    clusterId: member.identity.current.cluster,
    leader: home.status().leader ?? 0n,
    isAvailable: false,
    dataServers: [],
    leadZone: '',
    partOf: '',
    partStart: EMPTY,
    partEnd: EMPTY,
    cutFrom: '',
    cutWhy: '',
    ...homeStats(context),
    copies: members.map(({ id }) => replicaViewOn(context, memberId(id))),
  }
}

function replicaViewOn({ member, served }: SpacesContext, server: MemberId, state = '', reason = ''): SpaceReplicaView {
  return {
    memberId: server,
    name: member.directory.nameOf(server),
    state,
    reason,
    ...served.siteOf(server),
    isAway: !isConnected(member, server),
    isFull: served.isFull(server),
  }
}

type ViewStats = Pick<SpaceView, 'sizeBytes' | 'writesAndOne'>

export function homeStats({ home, served, member }: SpacesContext): ViewStats {
  const { leader } = home.status()
  if (home.spaces().length > 0) return viewStatsOf(leader && served.homeStatsOf(leader))
  // If `default` is the only space, its size is not measured separately: report the database size.
  return { sizeBytes: member.storage.engine.sizeBytes(), writesAndOne: 0 }
}

function viewStatsOf(stats: SpaceStats | undefined): ViewStats {
  return {
    sizeBytes: stats?.sizeBytes ?? 0,
    writesAndOne: stats === undefined ? 0 : stats.writesPerMinute + 1,
  }
}
