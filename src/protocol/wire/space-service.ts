/**
 * Messages of `skein.v1.Spaces`, which creates, lists, moves and deletes spaces. Any server accepts these calls. Field
 * numbers never change; fields may be added.
 */
import type { MessageCodec } from '../etcd/index.ts'
import {
  bigUint64Field,
  boolField,
  BYTES,
  bytesField,
  message,
  optional,
  repeatedField,
  stringField,
  uint64Field,
} from '../etcd/index.ts'

export const SPACE_PATHS = {
  create: '/skein.v1.Spaces/Create',
  /** Creates an available space. A separate RPC, so that older servers reject it instead of creating a strong space. */
  createAvailable: '/skein.v1.Spaces/CreateAvailable',
  /**
   * Creates a strong space that rejects clients until a backup has been restored into it. Takes a `CreateSpaceRequest`.
   */
  reserve: '/skein.v1.Spaces/Reserve',
  /** Creates a sharded space from a `CreateShardedRequest`, and returns its shards. */
  createWide: '/skein.v1.Spaces/CreateWide',
  /** Takes a `ShardsRequest` and returns the space's shards in key order. */
  parts: '/skein.v1.Spaces/Parts',
  /** Splits a shard (`SplitSpaceRequest`) and returns the child shard, which receives its keys afterwards. */
  cut: '/skein.v1.Spaces/Cut',
  delete: '/skein.v1.Spaces/Delete',
  list: '/skein.v1.Spaces/List',
  /** Changes a space's replication factor. Takes a `CreateSpaceRequest`. */
  resize: '/skein.v1.Spaces/Resize',
  move: '/skein.v1.Spaces/Move',
  drain: '/skein.v1.Spaces/Drain',
  lead: '/skein.v1.Spaces/Lead',
  allow: '/skein.v1.Spaces/Allow',
  users: '/skein.v1.Spaces/Users',
} as const

/** gRPC metadata of a client's handshake: its release. Clients up to 0.11.0 send none, and no server refuses one for it. */
export const CLIENT_VERSION_METADATA = 'skein-client-version'
/** The gRPC metadata key that selects a call's space. */
export const SPACE_METADATA = 'skein-space'
/**
 * gRPC metadata that marks a forwarded call. The receiver must serve it or report that it has no replica, never forward
 * it.
 */
export const FORWARDED_METADATA = 'skein-passed-on'
/**
 * gRPC metadata of a forwarding server that relays large ranges in slices. Range then refuses a large response, and
 * RangeStream starts with its size. Older servers ignore it.
 */
export const RELAY_METADATA = 'skein-relay'
/** gRPC metadata that marks an object metadata write that frees storage, and so may use the quota's reserve. */
export const FREES_METADATA = 'skein-frees'
/** gRPC metadata of a write that a claimed job needs to finish. A full store has some room for it. */
export const CLAIMED_METADATA = 'skein-claimed'
/** gRPC metadata of a transaction that may exceed etcd's limit of operations. */
export const LARGE_TXN_METADATA = 'skein-large'
/** gRPC trailer of a delete that the disk has no room for: how many of its first keys would fit. */
export const MAX_KEYS_METADATA = 'skein-max-keys'
/** gRPC metadata that requests a lease read. Older servers ignore it and serve an ordinary read. */
export const TRUST_CLOCKS_METADATA = 'skein-trust-clocks'

export type SpaceReplicaView = {
  /** The member id of the replica's server. */
  readonly memberId: bigint
  readonly name: string
  /** Empty for a settled replica, `joining` while it catches up, `leaving` until it has been replaced. */
  readonly state: string
  /** Why the replica is joining or leaving: a `ReplicaReason`. */
  readonly reason: string
  /** The server's zone and machine. Empty if the server has none. */
  readonly zone: string
  readonly machine: string
  /** The responding server is disconnected from the replica's server. */
  readonly isAway: boolean
  /** The server's disk is full, so the replica cannot store writes. */
  readonly isFull: boolean
}

/** A space as clients see it. */
export type SpaceView = {
  readonly name: string
  /** The cluster id in this space's response headers. It changes if the space is recreated. */
  readonly clusterId: bigint
  /** The replication factor. */
  readonly wanted: number
  readonly copies: readonly SpaceReplicaView[]
  /** The leader's member id. 0 if the responding server does not know it. */
  readonly leader: bigint
  /** True for an available space, which is leaderless and accepts writes at every replica. */
  readonly isAvailable: boolean
  /** The space's total size, including its history. 0 if unknown. */
  readonly sizeBytes: number
  /** The space's writes in the last minute, plus one, so that protobuf's default 0 means unknown. */
  readonly writesAndOne: number
  /** The preferred leader zone. Empty if there is none. */
  readonly leadZone: string
  /** For a shard, the name of its sharded space. Otherwise empty. */
  readonly partOf: string
  /** The shard's key range [start, end). Empty means unbounded; both are empty if the caller lacks permission. */
  readonly partStart: Uint8Array
  readonly partEnd: Uint8Array
  /** The parent shard while a split is in progress. Empty once this shard is open. */
  readonly cutFrom: string
  /**
   * The reason for the split: `asked` by an operator, or a `SplitReason`. `folder-full` for a large shard that cannot be
   * split because one partition key holds nearly all its data. Otherwise empty.
   */
  readonly cutWhy: string
  /** For `default`, the members without a replica of it, so that its view describes every server. */
  readonly dataServers: readonly SpaceReplicaView[]
}

export type CreateSpaceRequest = { readonly name: string; readonly copies: number }
/** Creates a sharded space. `cuts` are the split keys: each is the first key of a shard. */
export type CreateShardedRequest = CreateSpaceRequest & { readonly cuts: readonly Uint8Array[] }
/** Splits a shard. `at` is the first key of the child shard. */
export type SplitSpaceRequest = { readonly name: string; readonly at: Uint8Array }
export type DeleteSpaceRequest = { readonly name: string }
/** Moves a space's replica between servers. `from` and `to` are member ids. */
export type MoveSpaceRequest = { readonly name: string; readonly from: bigint; readonly to: bigint }
/** An empty zone clears the leader zone preference. */
export type LeadSpaceRequest = { readonly name: string; readonly zone: string }
/**
 * Drains all replicas from `member` (0: changes nothing), or with `undo` lets it host replicas again. `diskLost`
 * declares its data unrecoverable, so the drain does not wait for its replicas.
 */
export type DrainRequest = {
  readonly member: bigint
  readonly undo: boolean
  readonly diskLost: boolean
  /** A dry run of `diskLost` for this member. `member` is 0 then, so that an older server changes nothing either. */
  readonly checkDiskLost?: bigint
}
/** Sets the permission of a user of `default` on an available space. `right` is a number from space-permission.ts. */
export type AllowRequest = { readonly name: string; readonly user: string; readonly right: number }
/** Lists a space's users. With `serializable`, the server reads its local, possibly stale state. */
export type SpaceUsersRequest = { readonly name: string; readonly serializable: boolean }
/** The response to `Allow` and `Users`: the users other than root who may access the space. */
export type SpaceUsersResponse = { readonly users: readonly SpaceUserView[] }
export type SpaceUserView = { readonly name: string; readonly right: number }
export type ListSpacesRequest = {
  /** Reads the server's local state, which works even if the home group has no leader. */
  readonly serializable: boolean
  /**
   * The client understands shards. Otherwise each sharded space is listed as one available space, because an older
   * client would mistake each shard for a strong space.
   */
  readonly parts: boolean
}
export type ShardsRequest = {
  /** The name of a sharded space. */
  readonly name: string
  /** The client's shard map is stale, so the server must get a newer one from a leader. */
  readonly fresh: boolean
  /** With `fresh`: fail without a leader, instead of answering from the local catalogue. */
  readonly linearizable?: boolean
  /** The `fingerprint` of the client's shard map. If it still matches, the response lists no shards. */
  readonly fingerprint?: number
}
/** The response of the Spaces RPCs: the created, changed or deleted space, or all spaces. */
export type SpacesResponse = {
  readonly spaces: readonly SpaceView[]
  /** The drained members. Set only by `List` and `Drain`. */
  readonly drained: readonly DrainedView[]
  /** A non-zero hash of the shards' bounds, leaders and replicas. Set only by `Parts`, and not by older versions. */
  readonly fingerprint?: number
}
export type DrainedView = { readonly memberId: bigint; readonly name: string }

const REPLICA: MessageCodec<SpaceReplicaView> = message('SpaceCopy', {
  memberId: bigUint64Field(1),
  name: stringField(2),
  state: stringField(3),
  reason: stringField(4),
  zone: stringField(5),
  machine: stringField(6),
  isAway: boolField(7),
  isFull: boolField(8),
})

const DRAINED: MessageCodec<DrainedView> = message('Drained', {
  memberId: bigUint64Field(1),
  name: stringField(2),
})

export const SPACE: MessageCodec<SpaceView> = message('Space', {
  name: stringField(1),
  clusterId: bigUint64Field(2),
  wanted: uint64Field(3),
  copies: repeatedField(4, REPLICA),
  dataServers: repeatedField(30, REPLICA),
  leader: bigUint64Field(5),
  isAvailable: boolField(6),
  sizeBytes: uint64Field(7),
  writesAndOne: uint64Field(8),
  leadZone: stringField(9),
  partOf: stringField(10),
  partStart: bytesField(11),
  partEnd: bytesField(12),
  cutFrom: stringField(13),
  cutWhy: stringField(14),
})

export const CREATE_SPACE_REQUEST: MessageCodec<CreateSpaceRequest> = message('CreateSpaceRequest', {
  name: stringField(1),
  copies: uint64Field(2),
})

export const CREATE_SHARDED_REQUEST: MessageCodec<CreateShardedRequest> = message('CreateWideRequest', {
  name: stringField(1),
  copies: uint64Field(2),
  cuts: repeatedField(3, BYTES),
})

export const SPLIT_SPACE_REQUEST: MessageCodec<SplitSpaceRequest> = message('CutSpaceRequest', {
  name: stringField(1),
  at: bytesField(2),
})

export const DELETE_SPACE_REQUEST: MessageCodec<DeleteSpaceRequest> = message('DeleteSpaceRequest', {
  name: stringField(1),
})

export const MOVE_SPACE_REQUEST: MessageCodec<MoveSpaceRequest> = message('MoveSpaceRequest', {
  name: stringField(1),
  from: bigUint64Field(2),
  to: bigUint64Field(3),
})

export const LEAD_SPACE_REQUEST: MessageCodec<LeadSpaceRequest> = message('LeadSpaceRequest', {
  name: stringField(1),
  zone: stringField(2),
})

export const DRAIN_REQUEST: MessageCodec<DrainRequest> = message('DrainRequest', {
  member: bigUint64Field(1),
  undo: boolField(2),
  diskLost: boolField(3),
  checkDiskLost: optional(bigUint64Field(4)),
})

export const ALLOW_REQUEST: MessageCodec<AllowRequest> = message('AllowRequest', {
  name: stringField(1),
  user: stringField(2),
  right: uint64Field(3),
})

export const SPACE_USERS_REQUEST: MessageCodec<SpaceUsersRequest> = message('SpaceUsersRequest', {
  name: stringField(1),
  serializable: boolField(2),
})

const USER: MessageCodec<SpaceUserView> = message('SpaceUser', {
  name: stringField(1),
  right: uint64Field(2),
})

/** Among a backup's users, it records that the users of `default` protected the space. It grants nothing. */
export const PROTECTED_SPACE: SpaceUserView = { name: 'root', right: 0 }

export const SPACE_USERS_RESPONSE: MessageCodec<SpaceUsersResponse> = message('SpaceUsersResponse', {
  users: repeatedField(1, USER),
})

export const LIST_SPACES_REQUEST: MessageCodec<ListSpacesRequest> = message('ListSpacesRequest', {
  serializable: boolField(1),
  parts: boolField(2),
})

export const SHARDS_REQUEST: MessageCodec<ShardsRequest> = message('PartsRequest', {
  name: stringField(1),
  fresh: boolField(2),
  fingerprint: optional(uint64Field(3)),
  linearizable: optional(boolField(4)),
})

export const SPACES_RESPONSE: MessageCodec<SpacesResponse> = message('SpacesResponse', {
  spaces: repeatedField(2, SPACE),
  drained: repeatedField(3, DRAINED),
  fingerprint: optional(uint64Field(4)),
})
