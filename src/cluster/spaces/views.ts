/** Builds the client-facing view of each space: its replicas, leader and size. */
import type { MemberId } from '../../platform/base/index.ts'
import { EMPTY, memberId } from '../../platform/base/index.ts'
import { lifeIdOf } from '../member/index.ts'
import { keysOfPart } from '../../replication/replica/index.ts'
import type {
  CutReason,
  Gift,
  PartMoved,
  SpaceCopyView,
  SpaceFigures,
  SpaceRecord,
  SpaceView,
} from '../../protocol/wire/index.ts'
import { FILES_SPACE, partNameOf, wideNameOf } from '../../protocol/wire/index.ts'
import type { SpaceKeeping } from './keeping.ts'

/** Returns all spaces that this server knows, `default` first. */
export function allSpaces(keeping: SpaceKeeping): readonly SpaceView[] {
  return [defaultSpace(keeping), ...keeping.home.spaces().map((space) => viewOf(keeping, space))]
}

export function viewOf(keeping: SpaceKeeping, space: SpaceRecord): SpaceView {
  const { served, member } = keeping
  const { number, name, kind, wanted, leadZone = '', part } = space
  return {
    name,
    wanted,
    clusterId: lifeIdOf(member.identity.current.cluster, number),
    leader: served.leaderOf({ number, name }) ?? 0n,
    isAvailable: kind === 'available',
    ...figuresIn(served.figuresOf({ number, name })),
    leadZone,
    partOf: part === undefined ? '' : (wideNameOf(name) ?? ''),
    ...keysIn(keeping, part),
    cutFrom: giverOf(keeping, part),
    cutWhy: whyCut(keeping, space),
    copies: [
      ...space.copies.map(({ server, state, reason }) =>
        state === 'stays' ? copyOn(keeping, server) : copyOn(keeping, server, state, reason),
      ),
      ...(name === FILES_SPACE ? serversWithFilesAlone(keeping, space).map((server) => copyOn(keeping, server)) : []),
    ],
  }
}

function keysIn({ home }: SpaceKeeping, part: SpaceRecord['part']): Pick<SpaceView, 'partStart' | 'partEnd'> {
  if (part === undefined) return { partStart: EMPTY, partEnd: EMPTY }
  const { start, end } = keysOfPart(home.spaces(), part)
  return { partStart: start, partEnd: end }
}

/** The parent shard's name during a split, otherwise ''. */
function giverOf({ home }: SpaceKeeping, part: SpaceRecord['part']): string {
  if (part?.cutFrom === undefined || part.cutFrom.isOpen) return ''
  const { giver } = part.cutFrom
  return home.spaces().find(({ number }) => number === giver)?.name ?? ''
}

/** The reason for a shard's ongoing split, or why a large shard cannot split. */
function whyCut({ served }: SpaceKeeping, { number, part, copies: [first] }: SpaceRecord): SpaceView['cutWhy'] {
  if (part !== undefined && served.hasFullFolder(number)) return 'folder-full'
  if (part?.cutFrom === undefined || part.cutFrom.isOpen) return ''
  return first !== undefined && BY_ITSELF.has(first.reason) ? first.reason : 'asked'
}

const BY_ITSELF: ReadonlySet<string> = new Set<CutReason>(['size', 'end', 'load'])

/** The redirect to a child shard, even if the local catalogue does not list it yet. */
export function movedTo(keeping: SpaceKeeping, space: string, gift: Gift): PartMoved {
  const { home, member, served } = keeping
  const { heir, start, end, revision } = gift
  const record = home.spaces().find(({ number }) => number === heir)
  if (record !== undefined) return { part: viewOf(keeping, record), revision }
  const name = partNameOf(space, heir)
  const part: SpaceView = {
    ...defaultSpace(keeping),
    name,
    partOf: space,
    clusterId: lifeIdOf(member.identity.current.cluster, heir),
    leader: served.leaderOf({ number: heir, name }) ?? 0n,
    partStart: start,
    partEnd: end,
    copies: served.holdersOf(name).map((server) => copyOn(keeping, server)),
  }
  return { part, revision }
}

/** Servers that store blobs but have no replica of the object metadata space. */
function serversWithFilesAlone({ member }: SpaceKeeping, { copies }: SpaceRecord): readonly MemberId[] {
  return member.directory
    .list()
    .map(({ id }) => memberId(id))
    .filter((id) => copies.every(({ server }) => server !== id) && member.listener().hasFiles(id))
}

function defaultSpace(keeping: SpaceKeeping): SpaceView {
  const { member, home } = keeping
  const members = member.directory.list()
  return {
    name: 'default',
    wanted: members.length,
    clusterId: member.identity.current.cluster,
    leader: home.status().leader ?? 0n,
    isAvailable: false,
    leadZone: '',
    partOf: '',
    partStart: EMPTY,
    partEnd: EMPTY,
    cutFrom: '',
    cutWhy: '',
    ...homeFigures(keeping),
    copies: members.map(({ id }) => copyOn(keeping, memberId(id))),
  }
}

function copyOn({ member, served }: SpaceKeeping, server: MemberId, state = '', reason = ''): SpaceCopyView {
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

export function isConnected({ self, links }: SpaceKeeping['member'], server: MemberId): boolean {
  return server === self || links.isUp(server, 'control')
}

type ViewFigures = Pick<SpaceView, 'sizeBytes' | 'writesAndOne'>

function homeFigures({ home, served, member }: SpaceKeeping): ViewFigures {
  const { leader } = home.status()
  if (home.spaces().length > 0) return figuresIn(leader && served.homeFiguresOf(leader))
  // With only `default`, sizes are not measured: report the database size.
  return { sizeBytes: member.storage.engine.sizeBytes(), writesAndOne: 0 }
}

function figuresIn(figures: SpaceFigures | undefined): ViewFigures {
  return {
    sizeBytes: figures?.sizeBytes ?? 0,
    writesAndOne: figures === undefined ? 0 : figures.writesPerMinute + 1,
  }
}
