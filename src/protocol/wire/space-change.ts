/**
 * Commands that change the catalogue of spaces in the home group, and the record of each space. The formats are
 * persisted and frozen; a change needs a new version number.
 *
 * Little-endian: version u8 (1; 2: available space; 3: record with `leadZone`; 4: shard record; 5: child shard record;
 * plus 128 for a record that ends with `preferredLeader`),
 * for a change its kind u8, then the fields in table order. Strings and lists have a u32 length prefix.
 */
import { concatBytes, strictText, type GroupId, type MemberId, type Result } from '../../platform/base/index.ts'
import type { Reader } from './reader-writer.ts'
import { fault, finishReader, finishWriter, getBytes, getU8, putU8, startReader, startWriter } from './reader-writer.ts'
import { BOUNDS, withBounds, type ShardBounds, type SpaceShard } from './shard-bounds.ts'
import { isFailureDomainName, isStoredSpaceName, MAX_LISTED_REPLICAS, MAX_REPLICATION_FACTOR } from './space-rules.ts'
import { SCALING_CHANGES, type ScalingChange } from './scaling.ts'
import { PERMISSIONS, type SpacePermission } from './space-permission.ts'
import type { Codec, Fields } from './codec.ts'
import {
  checked,
  elsewhere,
  flag,
  group,
  list,
  member,
  oneOf,
  ownBytes,
  record,
  text,
  u32,
  u64,
  u8,
  word,
} from './codec.ts'

/**
 * A replica only advances from `joining` to `stays` (which it may skip) to `leaving`. So a step computed from a stale
 * catalogue cannot revive a replica whose data may be gone.
 */
export type ReplicaPhase = 'joining' | 'stays' | 'leaving'

/**
 * Why a replica was added or is leaving:
 * - `created`: it is an initial replica.
 * - `number`: the replication factor changed.
 * - `asked`: an operator moved it.
 * - `away`: its server was down for too long.
 * - `drained`: its server is drained or no longer a member.
 * - `balance`: rebalancing.
 * - `apart`: two replicas shared a zone or machine.
 * - `full`: it could not catch up, because its disk was full.
 * - `load`: its server was overloaded.
 *
 * The initial replicas of an automatically split shard carry a `SplitReason`.
 */
export type ReplicaReason =
  | 'created'
  | 'number'
  | 'asked'
  | 'away'
  | 'drained'
  | 'balance'
  | 'apart'
  | 'full'
  | SplitReason
/**
 * Why a shard was split automatically. `size`: it was large, and is halved. `end`: it was large, and most new keys
 * arrive at its upper end. `load`: it overloaded a server, and its requests are halved.
 */
export type SplitReason = 'size' | 'end' | 'load'

/** One server's replica of a space. */
export type SpaceReplica = {
  /** The replica's id: chosen at random when the replica is added, and never reused. */
  readonly id: MemberId
  readonly server: MemberId
  readonly state: ReplicaPhase
  readonly reason: ReplicaReason
}

export type SpaceRecord = {
  /** The Raft group number. It identifies the space's generation: a recreated space gets a new one. */
  readonly number: GroupId
  readonly name: string
  /** Marks an available (eventually consistent) space. Omitted for a strong one. */
  readonly kind?: 'available'
  /**
   * For a shard, its initial key range, which the catalogue never updates. The shard's own log has the current range.
   */
  readonly part?: SpaceShard
  /** The replication factor. */
  readonly wanted: number
  /**
   * Increases when the replication factor or the replicas change. A change carries the version that it was computed
   * from.
   */
  readonly version: number
  readonly copies: readonly SpaceReplica[]
  /**
   * The initial replicas, including removed ones. Each bootstraps its log with the same entry that lists them all,
   * however late it starts. Later replicas start empty and catch up from the others.
   */
  readonly founders: readonly MemberId[]
  /** The preferred leader zone of a strong space. Omitted if there is none. */
  readonly leadZone?: string
  /** The server that should lead a strong space. It has a replica that is not leaving. Needs the feature level `loads`. */
  readonly preferredLeader?: MemberId
}

export type SpaceChange =
  | ScalingChange
  /** Creates a space. All listed replicas become its founders (initial replicas). */
  | ({ readonly type: 'create' } & Pick<SpaceRecord, 'name' | 'kind' | 'wanted' | 'copies'>)
  /** Creates a strong space that rejects clients until a backup has been restored into it. */
  | ({ readonly type: 'reserve' } & Pick<SpaceRecord, 'name' | 'wanted' | 'copies'>)
  /**
   * `number` is the generation to delete, or 0 if there is none. It keeps a delayed deletion from removing a new space
   * with the same name.
   */
  | { readonly type: 'delete'; readonly name: string; readonly number: GroupId }
  /** Removes the tombstone of a deleted generation. Requires the feature level `tombstones`. */
  | { readonly type: 'fenced'; readonly name: string; readonly number: GroupId }
  /** Adds replicas to a space and changes the states of others. A no-op unless `version` matches the space's record. */
  | ({ readonly type: 'place' } & Pick<SpaceRecord, 'number' | 'version' | 'wanted' | 'copies'>)
  /** Moves all replicas off the server, and places no new ones there until the drain is undone. */
  | { readonly type: 'drain'; readonly server: MemberId; readonly isDrained: boolean }
  /** Sets the permission of a user of `default` on an available space. Undefined revokes it. */
  | {
      readonly type: 'allow'
      readonly number: GroupId
      readonly user: string
      readonly right: SpacePermission | undefined
    }
  /** Creates a sharded space. The shards' ranges are contiguous and cover all keys. */
  | { readonly type: 'createWide'; readonly name: string; readonly parts: readonly NewShard[] }
  /**
   * Creates a child shard for the keys from `at` on, with all replicas as founders. A no-op unless `version` matches
   * the parent's record.
   */
  | ({ readonly type: 'cut'; readonly number: GroupId; readonly at: Uint8Array } & Pick<
      SpaceRecord,
      'version' | 'wanted' | 'copies'
    >)
  /** Marks a child shard as open, or deletes it if its split was aborted. */
  | { readonly type: 'settle'; readonly number: GroupId; readonly isOpen: boolean }
  /** Sets a strong space's preferred leader zone. An empty zone clears it. */
  | { readonly type: 'lead'; readonly number: GroupId; readonly zone: string }
  /** Sets a strong space's preferred leader. Fails unless the server has a replica that is not leaving. */
  | { readonly type: 'prefer'; readonly number: GroupId; readonly server: MemberId }
  /** Assigns a user of `default` a numeric id, which records in other spaces can refer to. */
  | { readonly type: 'numberUser'; readonly user: string }
  /** Sets or clears the marks of servers. Requires the feature level `dataServers`. */
  | { readonly type: 'mark'; readonly marks: readonly MarkChange[] }
  /** Gives the cluster its identity, unless it has one. Requires the feature level `identity`. */
  | { readonly type: 'identify'; readonly id: bigint }

/** `away`: neither a home server nor a partner reaches the server. `isolated`: only partners do. `full`: its disk is. */
export const SERVER_MARKS = ['away', 'isolated', 'full'] as const
export type ServerMark = (typeof SERVER_MARKS)[number]
export type MarkChange = { readonly server: MemberId; readonly mark: ServerMark | undefined }

export type NewShard = ShardBounds & Pick<SpaceRecord, 'wanted' | 'copies'>

const VERSION = { strong: 1, available: 2, zoned: 3, part: 4, child: 5 } as const
const HAS_PREFERRED_LEADER = 128
type Replicas = Pick<SpaceRecord, 'wanted' | 'copies'>

const REPLICAS: Fields<Replicas> = {
  wanted: checked(
    u8,
    (wanted) => wanted > 0 && wanted <= MAX_REPLICATION_FACTOR,
    'a number of copies that no space has',
  ),
  copies: list(
    record<SpaceReplica>({
      id: member,
      server: member,
      state: word<ReplicaPhase>('state of a copy', ['joining', 'stays', 'leaving']),
      reason: word<ReplicaReason>('reason of a copy', [
        'created',
        'number',
        'asked',
        'away',
        'drained',
        'balance',
        'apart',
        'full',
        'size',
        'end',
        'load',
      ]),
    }),
    1,
    MAX_LISTED_REPLICAS,
  ),
}
export const spaceName: Codec<string> = checked(text(), isStoredSpaceName, 'a name that no space has')
const user = text()
/**
 * Every release decodes a zone name with invalid UTF-8 as empty. Keep that: all servers must accept the same log
 * entries.
 */
const zone = checked(
  { ...text(), get: (reader) => strictText(getBytes(reader)) ?? '' },
  isFailureDomainName,
  'a malformed zone',
)

const CHANGE = oneOf<SpaceChange>('kind of change', {
  ...SCALING_CHANGES,
  create: [1, { name: spaceName, kind: elsewhere(), ...REPLICAS }],
  delete: [2, { name: spaceName, number: group }],
  place: [3, { number: group, version: u32, ...REPLICAS }],
  drain: [4, { server: member, isDrained: flag }],
  allow: [5, { number: group, user, right: word('right', PERMISSIONS) }],
  lead: [6, { number: group, zone }],
  createWide: [7, { name: spaceName, parts: list(withBounds<NewShard>({ ...BOUNDS, ...REPLICAS }), 1) }],
  numberUser: [8, { user }],
  cut: [9, { number: group, version: u32, at: ownBytes, ...REPLICAS }],
  settle: [10, { number: group, isOpen: flag }],
  reserve: [11, { name: spaceName, ...REPLICAS }],
  identify: [12, { id: checked(u64, (id) => id !== 0n, 'an identity of 0') }],
  fenced: [13, { name: spaceName, number: group }],
  prefer: [25, { number: group, server: member }],
  mark: [20, { marks: list(record<MarkChange>({ server: member, mark: word('mark', [undefined, ...SERVER_MARKS]) })) }],
})

export function encodeSpaceChange(change: SpaceChange): Uint8Array {
  const writer = startWriter()
  putU8(writer, VERSION[(change.type === 'create' && change.kind) || 'strong'])
  CHANGE.put(writer, change)
  return concatBytes(finishWriter(writer))
}

export function decodeSpaceChange(bytes: Uint8Array): Result<SpaceChange> {
  const reader = startReader(bytes)
  const kind = kindOf(reader, getU8(reader))
  const change = CHANGE.get(reader)
  if (kind.kind !== undefined && change.type !== 'create') fault(reader, 'a kind of space that changes')
  return finishReader(reader, 'a change of the catalogue', { ...change, ...kind })
}

type Head = Replicas & Pick<SpaceRecord, 'number' | 'name' | 'version' | 'founders'>
const HEAD = record<Head>({ number: group, name: spaceName, version: u32, ...REPLICAS, founders: list(member) })
const SHARD = withBounds<Omit<SpaceShard, 'cutFrom'>>({ first: group, ...BOUNDS })
const SPLIT_FROM = record<NonNullable<SpaceShard['cutFrom']>>({ parent: group, isOpen: flag })

export function encodeSpaceRecord(space: SpaceRecord): Uint8Array {
  const writer = startWriter()
  const { part, leadZone, preferredLeader } = space
  const shardVersion = part?.cutFrom === undefined ? 'part' : 'child'
  const version =
    VERSION[part !== undefined ? shardVersion : leadZone === undefined ? (space.kind ?? 'strong') : 'zoned']
  putU8(writer, version + (preferredLeader === undefined ? 0 : HAS_PREFERRED_LEADER))
  HEAD.put(writer, space)
  if (part !== undefined) SHARD.put(writer, part)
  if (part !== undefined || leadZone !== undefined) zone.put(writer, leadZone ?? '')
  if (part?.cutFrom !== undefined) SPLIT_FROM.put(writer, part.cutFrom)
  if (preferredLeader !== undefined) member.put(writer, preferredLeader)
  return concatBytes(finishWriter(writer))
}

export function decodeSpaceRecord(bytes: Uint8Array): Result<SpaceRecord> {
  const reader = startReader(bytes)
  const first = getU8(reader)
  const version = first % HAS_PREFERRED_LEADER
  const isShard = version === VERSION.part || version === VERSION.child
  const hasZone = isShard || version === VERSION.zoned
  const kind = hasZone ? {} : kindOf(reader, version)
  const head = HEAD.get(reader)
  const own = isShard && SHARD.get(reader)
  const leadZone = hasZone ? zone.get(reader) : ''
  const cutFrom = version === VERSION.child && { cutFrom: SPLIT_FROM.get(reader) }
  const part = own !== false && { part: { ...own, ...cutFrom } }
  const preferred = first !== version && { preferredLeader: member.get(reader) }
  return finishReader(reader, 'the record of a space', {
    ...head,
    ...kind,
    ...part,
    ...preferred,
    ...(leadZone !== '' && { leadZone }),
  })
}

function kindOf(reader: Reader, version: number): Pick<SpaceRecord, 'kind'> {
  if (version === VERSION.available) return { kind: 'available' }
  if (version !== VERSION.strong) fault(reader, `version ${version} is not ${VERSION.strong} or ${VERSION.available}`)
  return {}
}
