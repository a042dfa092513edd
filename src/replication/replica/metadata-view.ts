/** Decodes a data server's metadata. An update decodes only the records that it changes. */
import { invariant, memberId, type Failure, type MemberId, type SpaceId } from '../../platform/base/index.ts'
import type { EngineReader } from '../../storage/engine/index.ts'
import type { Config } from '../../raft/index.ts'
import type { ClusterRestore, FollowRecord, SpaceRecord } from '../../protocol/wire/index.ts'
import { openAuth, type Auth } from './auth/auth.ts'
import { checkClientsAllowed, loadFollow } from './etcd-mirror.ts'
import { createMembers, type Membership } from './members/members.ts'
import { PARTS } from './metadata-journal.ts'
import { kindOfRecord, readPosition, readU64, recordKeySuffix, type RecordKind } from './metadata-records.ts'
import type { Catalogue, CatalogueParts } from './spaces/catalogue.ts'
import { loadCatalogueParts, openCatalogue, spaceRecordIn } from './spaces/catalogue.ts'
import { loadRestore, restoreRefusal } from './spaces/restoring.ts'
import type { MetadataUpdate } from './types.ts'

/** Decoded metadata. Read-only: a change creates a new view. */
export type MetadataView = {
  readonly config: Config
  readonly membership: Membership
  readonly catalogue: Omit<Catalogue, 'apply' | 'forgetUser'>
  readonly auth: Auth
  readonly progress: {
    refusalOfClients(): Failure | undefined
    following(): FollowRecord | undefined
    clusterRestore(): ClusterRestore | undefined
  }
}

const USER_KINDS: readonly RecordKind[] = ['spaceRight', 'userNumber', 'lastUser']
const URGENT_KINDS: ReadonlySet<RecordKind | undefined> = new Set<RecordKind>([
  'position',
  ...PARTS.progress,
  ...PARTS.auth,
  ...USER_KINDS,
])

const idIn = (key: Uint8Array): bigint => readU64(recordKeySuffix(key), 0)

/** Returns a function that decodes the metadata in `reader`, given the keys that have changed since its last call. */
export function createMetadataDecoder(
  space: SpaceId,
): (reader: EngineReader, changed: readonly Uint8Array[]) => MetadataView {
  const members = createMembers(space)
  let view: MetadataView | undefined
  let parts: CatalogueParts | undefined
  return (reader, changed) => {
    const kinds = new Set(changed.map(kindOfRecord))
    const unchangedView = (wanted: readonly RecordKind[]): MetadataView | undefined =>
      wanted.some((kind) => kinds.has(kind)) ? undefined : view
    const keysOf = (...wanted: RecordKind[]) =>
      changed.filter((key) => wanted.includes(kindOfRecord(key) as RecordKind))
    if (unchangedView(PARTS.members) === undefined) {
      const position = readPosition(reader, space)
      invariant(position !== undefined, 'metadata-has-position')
      const ids = keysOf('member', 'memberRemoved').map((key) => memberId(idIn(key)))
      members.reload(reader, kinds.has('position') ? position.config : members.config, ids)
    }
    const nextCatalogue = (): Catalogue => {
      if (parts === undefined || unchangedView(USER_KINDS) === undefined) parts = loadCatalogueParts(reader, space)
      else parts = { ...parts, spaces: updateSpaces(parts.spaces, reader, keysOf('space')) }
      return openCatalogue(reader, space, parts)
    }
    return (view = {
      config: members.config,
      membership: members.membership,
      catalogue: unchangedView(PARTS.catalogue)?.catalogue ?? nextCatalogue(),
      auth: unchangedView(PARTS.auth)?.auth ?? openAuth(reader, space),
      progress: unchangedView(PARTS.progress)?.progress ?? progressIn(reader, space),
    })
  }
}

/** Returns a new list, in the order of the spaces' numbers, with the present records of these keys. */
function updateSpaces(
  spaces: readonly SpaceRecord[],
  reader: EngineReader,
  keys: readonly Uint8Array[],
): readonly SpaceRecord[] {
  const numbers = new Set(keys.map((key) => Number(idIn(key))))
  const written = keys.flatMap((key) => reader.get(key) ?? []).map(spaceRecordIn)
  return [...spaces.filter(({ number }) => !numbers.has(number)), ...written].sort((a, b) => a.number - b.number)
}

function progressIn(reader: EngineReader, space: SpaceId): MetadataView['progress'] {
  const [follow, restore] = [loadFollow(reader, space), loadRestore(reader, { space })]
  return {
    refusalOfClients: () => checkClientsAllowed(follow) ?? restoreRefusal(restore),
    following: () => follow,
    clusterRestore: () => restore?.cluster,
  }
}

/** The servers that need an update at once: those that it names, or all if it concerns users or the home group. */
export function serversConcerned({ isSnapshot, records }: MetadataUpdate): readonly MemberId[] | 'all' {
  if (isSnapshot) return 'all'
  const servers: MemberId[] = []
  for (const { key, value } of records) {
    const kind = kindOfRecord(key)
    if (kind === 'member' || kind === 'memberRemoved' || kind === 'drained') servers.push(memberId(idIn(key)))
    else if (kind === 'space' && value !== undefined)
      servers.push(...spaceRecordIn(value).copies.map(({ server }) => server))
    // A deleted space no longer names its servers.
    else if (kind === 'space' || URGENT_KINDS.has(kind)) return 'all'
  }
  return servers
}
