/** Administration of spaces (independent keyspaces in one cluster): creation, listing, placement and permissions. */
import { DEFAULT_REPLICAS, failure, refuse, SkeinError } from '../platform/base/index.ts'
import {
  SPACES_RESPONSE,
  SPACE_USERS_RESPONSE,
  ALLOW_REQUEST,
  CREATE_SPACE_REQUEST,
  CREATE_SHARDED_REQUEST,
  SPLIT_SPACE_REQUEST,
  DELETE_SPACE_REQUEST,
  LEAD_SPACE_REQUEST,
  LIST_SPACES_REQUEST,
  DRAIN_REQUEST,
  MOVE_SPACE_REQUEST,
  SPACE_USERS_REQUEST,
  permissionToNumber,
  permissionFromNumber,
  SPACE_PATHS,
  type AllowRequest,
  type SpaceReplicaView,
  type SpacesResponse,
  type SpaceUserView,
  type SpaceView,
} from '../protocol/wire/index.ts'
import type { Bytes } from './base/bytes.ts'
import type { Call, CallOptions } from './rpc/index.ts'
import { encodeWritableName } from './base/well-formed-names.ts'
import type { IfNotExists, PermissionType } from './users.ts'

/** A replica of a space. */
export type ReplicaInfo = {
  /** The member id of the replica's server. */
  readonly memberId: bigint
  /** The name of the replica's server. */
  readonly name: string
  /**
   * The phase of a replica that is being moved: catching up, or awaiting removal until its replacement has caught up.
   */
  readonly state?: string
  /**
   * Why the replica is moving. `away`: a server was down too long. `drained`: a server is being drained. `balance`:
   * rebalancing. `number`: the replica count is being changed. `asked`: an operator's request. `apart`: two replicas
   * shared a zone or machine. `full`: a disk was full.
   */
  readonly reason?: string
  /** The failure zone that the replica's server was started with, if any. */
  readonly zone?: string
  /** The machine that the replica's server was started with, if any. */
  readonly machine?: string
  /** Set if the server that answered the listing is not connected to this replica's server. */
  readonly isAway?: true
  /** Set if the server's disk is known to be full. */
  readonly isFull?: true
}

/** A space, or one shard of a sharded space. */
export type SpaceInfo = {
  /** The name of the space or shard. */
  readonly name: string
  /** The cluster id in this space's response headers. It changes if the space is deleted and recreated. */
  readonly clusterId: bigint
  /** The replication factor. There are fewer replicas if the cluster has fewer servers. */
  readonly wanted: number
  /** Its replicas. */
  readonly replicas: readonly ReplicaInfo[]
  /** For `default`, the data servers, which have no replica of it. Absent if there are none. */
  readonly dataServers?: readonly ReplicaInfo[]
  /** The leader's member id. Undefined if unknown, and for available spaces. */
  readonly leader: bigint | undefined
  /** Each shard of a sharded space is listed separately, under a name such as `users.7`. */
  readonly kind: 'strong' | 'available' | 'sharded'
  /** Set only for shards. */
  readonly shard?: ShardInfo
  /** The stored size, including history. Measured every few seconds, and undefined before the first time. */
  readonly sizeBytes?: number
  /** The space's mean write rate over the last minute. Undefined until measured, and if `default` is the only space. */
  readonly writesPerSecond?: number
  /** The preferred zone for the leader, if set. */
  readonly leadZone?: string
}

/**
 * A shard's key range. The first shard has no `from` and the last no `to`; users without access to the space see
 * neither.
 */
export type ShardInfo = {
  /** The name of the sharded space. */
  readonly of: string
  /** The shard's first key (inclusive). */
  readonly from?: Uint8Array
  /** The end of the shard's key range (exclusive). */
  readonly to?: Uint8Array
  /** The parent shard, while a split is in progress. */
  readonly parent?: string
  /**
   * The reason for the split: `asked` (an operator), `size`, `end` (many appends at the range's end) or `load`.
   * `folder-full` marks a large shard that cannot split because one partition key holds nearly all its data.
   */
  readonly splitReason?: string
}

/** A user (defined in the `default` space) and their permission on an available or sharded space. */
export type SpaceUser = {
  /** The user's name. */
  readonly name: string
  /** The user's permission. */
  readonly right: PermissionType
}

/** The result of `spaces.drain`. */
export type DrainInfo = {
  /** All spaces, including `.files`, the object metadata space, which other listings omit. */
  readonly spaces: readonly SpaceInfo[]
  /** The members that are being or have been drained of their replicas. */
  readonly drained: readonly { readonly memberId: bigint; readonly name: string }[]
}

/** The options of a new space. */
export type NewSpaceOptions = CallOptions & {
  /** The replication factor. Default: 3. */
  readonly replicas?: number
}

/** The options of a new sharded space. */
export type NewShardedSpaceOptions = NewSpaceOptions &
  IfNotExists & {
    /** Ascending split points, none inside a partition key. Default: one shard. */
    readonly splits?: readonly Bytes[]
  }

/** The client's administration of spaces. */
export interface SpaceCalls {
  /** Creates, lists, places and deletes spaces. */
  readonly spaces: {
    /**
     * Creates a space: strong by default, with replication factor `replicas` (default 3). Names have lower-case letters,
     * digits and `-`. Rejects with `space-exists`; with `ifNotExists`, only if that space is of another kind.
     */
    create(
      name: string,
      options?: NewSpaceOptions & IfNotExists & { readonly kind?: 'strong' | 'available' },
    ): Promise<SpaceInfo>
    /**
     * Creates a strong space for `skein restore`, which rejects clients with `restoring` until a backup has been restored
     * into it.
     */
    reserve(name: string, options?: NewSpaceOptions): Promise<SpaceInfo>
    /** Creates a sharded space and resolves with its shards. */
    createSharded(name: string, options?: NewShardedSpaceOptions): Promise<readonly SpaceInfo[]>
    /**
     * Starts an online split, and resolves with the child shard, which gets the keys from `at` to its parent's end.
     * `at` must not be inside a partition key. `list` shows the progress.
     */
    split(name: string, at: Bytes, options?: CallOptions): Promise<SpaceInfo>
    /** Deletes a space and everything in it. Waits 2 to 4 s if one of its servers is unreachable. Rejects with `space-unknown`. */
    delete(name: string, options?: CallOptions): Promise<void>
    /** Lists all spaces, `default` first. With `serializable`, one server answers locally, even without a leader. */
    list(options?: CallOptions & { readonly serializable?: boolean }): Promise<readonly SpaceInfo[]>
    /** Changes a space's replication factor. Replicas are then added or removed online. */
    resize(name: string, replicas: number, options?: CallOptions): Promise<SpaceInfo>
    /** Starts moving a replica between two members, given by their ids from `memberList`. */
    move(name: string, from: bigint, to: bigint, options?: CallOptions): Promise<SpaceInfo>
    /**
     * Sets the preferred zone for the space's leader, or clears it. Replicas do not move for this: rejects with
     * `invalid-request` if the zone has none, and for `default`.
     */
    lead(name: string, zone?: string, options?: CallOptions): Promise<SpaceInfo>
    /**
     * Drains a member: moves its replicas away and places no new ones there until `undo`. Resolves with all spaces and
     * drained members; without `member` it only reads them.
     *
     * A replica of an available space may have unreplicated writes, so the drain waits for an unreachable server. Pass
     * `diskLost` if it will never return; that rejects with `invalid-request` if the server responds.
     */
    drain(
      member?: bigint,
      options?: CallOptions & { readonly undo?: boolean; readonly diskLost?: boolean },
    ): Promise<DrainInfo>
    /** Rejects if `drain` with `diskLost` would, and changes nothing. @internal */
    checkDiskLost(member: bigint, options?: CallOptions): Promise<void>
    /**
     * Sets the permission on a space for a user of `default`; it applies once authentication is enabled there, unless
     * the space has enabled users of its own.
     */
    allow(name: string, user: string, permission: PermissionType, options?: CallOptions): Promise<void>
    /** Revokes a user's permission on a space. Rejects with `invalid-request` if there is none. */
    disallow(name: string, user: string, options?: CallOptions): Promise<void>
    /**
     * Lists the users, besides root, with such a permission. With `serializable`, one server answers
     * locally.
     */
    users(name: string, options?: CallOptions & { readonly serializable?: boolean }): Promise<readonly SpaceUser[]>
  }
}

function rejectKind(kind: unknown): SkeinError {
  const why = `the kind of a new space must be strong or available, not ${JSON.stringify(kind)}`
  return new SkeinError(failure('invalid-request', kind === 'sharded' ? 'use createSharded for a sharded space' : why))
}

const replicasOf = (options: NewSpaceOptions | undefined): number => options?.replicas ?? DEFAULT_REPLICAS

const splitsOf = (options: NewShardedSpaceOptions | undefined): readonly Uint8Array[] =>
  options?.splits?.map((key) => encodeWritableName('a split point', key)) ?? []

export function createSpaceCalls(call: Call): SpaceCalls['spaces'] {
  const change = async (path: string, message: Uint8Array, options: CallOptions | undefined): Promise<SpaceInfo> => {
    const [space] = infosOf(await call({ path, message, writes: true, decode: SPACES_RESPONSE.decode }, options))
    if (space === undefined) refuse('protocol-error', `the server’s response to ${path} contains no space`)
    return space
  }
  const setPermission = async (invoke: AllowRequest, options: CallOptions | undefined): Promise<void> => {
    const message = ALLOW_REQUEST.encode(invoke)
    await call({ path: SPACE_PATHS.allow, message, writes: true, decode: SPACE_USERS_RESPONSE.decode }, options)
  }
  const list: SpaceCalls['spaces']['list'] = async (options) => {
    const message = LIST_SPACES_REQUEST.encode({ serializable: options?.serializable ?? false, parts: true })
    const rpc = { path: SPACE_PATHS.list, message, writes: false, decode: SPACES_RESPONSE.decode }
    return infosOf(await call(rpc, options))
  }
  /** Resolves with the space or its shards if `error` says that it exists, and the options allow that. */
  const existing = async (
    error: unknown,
    wanted: Pick<SpaceInfo, 'name' | 'kind'>,
    options: (CallOptions & IfNotExists) | undefined,
  ): Promise<readonly [SpaceInfo, ...SpaceInfo[]]> => {
    if (options?.ifNotExists !== true || !(error instanceof SkeinError) || error.code !== 'space-exists') throw error
    const [first, ...rest] = (await list(options)).filter(({ name, shard }) => (shard?.of ?? name) === wanted.name)
    if (first === undefined) throw error
    if (first.kind === wanted.kind) return [first, ...rest]
    return refuse('space-exists', `the space ${wanted.name} exists, and is ${first.kind}`)
  }
  const createSharded: SpaceCalls['spaces']['createSharded'] = async (name, options) => {
    const message = CREATE_SHARDED_REQUEST.encode({ name, copies: replicasOf(options), cuts: splitsOf(options) })
    const rpc = { path: SPACE_PATHS.createWide, message, writes: true, decode: SPACES_RESPONSE.decode }
    return call(rpc, options).then(infosOf, async (error: unknown) =>
      existing(error, { name, kind: 'sharded' }, options),
    )
  }
  const split: SpaceCalls['spaces']['split'] = async (name, at, options) =>
    change(SPACE_PATHS.cut, SPLIT_SPACE_REQUEST.encode({ name, at: encodeWritableName('a split point', at) }), options)
  return {
    async create(name, options) {
      const kind: string = options?.kind ?? 'strong'
      // A space's kind is permanent, so a typo must not default to strong.
      if (kind !== 'strong' && kind !== 'available') throw rejectKind(kind)
      return change(
        kind === 'available' ? SPACE_PATHS.createAvailable : SPACE_PATHS.create,
        CREATE_SPACE_REQUEST.encode({ name, copies: replicasOf(options) }),
        options,
      ).catch(async (error: unknown) => (await existing(error, { name, kind }, options))[0])
    },
    reserve: async (name, options) =>
      change(SPACE_PATHS.reserve, CREATE_SPACE_REQUEST.encode({ name, copies: replicasOf(options) }), options),
    createSharded,
    split,
    resize: async (name, replicas, options) =>
      change(SPACE_PATHS.resize, CREATE_SPACE_REQUEST.encode({ name, copies: replicas }), options),
    move: async (name, from, to, options) =>
      change(SPACE_PATHS.move, MOVE_SPACE_REQUEST.encode({ name, from, to }), options),
    lead: async (name, zone, options) =>
      change(SPACE_PATHS.lead, LEAD_SPACE_REQUEST.encode({ name, zone: zone ?? '' }), options),
    async drain(member, options) {
      const message = DRAIN_REQUEST.encode({
        member: member ?? 0n,
        undo: options?.undo ?? false,
        diskLost: options?.diskLost ?? false,
      })
      const rpc = { path: SPACE_PATHS.drain, message, writes: member !== undefined, decode: SPACES_RESPONSE.decode }
      const response = await call(rpc, options)
      return { spaces: infosOf(response), drained: response.drained }
    },
    async checkDiskLost(member, options) {
      const message = DRAIN_REQUEST.encode({ member: 0n, undo: false, diskLost: false, checkDiskLost: member })
      await call({ path: SPACE_PATHS.drain, message, writes: false, decode: SPACES_RESPONSE.decode }, options)
    },
    async allow(name, user, permission, options) {
      const number = permissionToNumber(permission)
      if (number > 0) return setPermission({ name, user, right: number }, options)
      const rule = 'the permission on a space must be read, write or readwrite'
      refuse('invalid-request', `${rule}, not ${JSON.stringify(permission)}`)
    },
    disallow: async (name, user, options) =>
      setPermission({ name, user, right: permissionToNumber(undefined) }, options),
    async users(name, options) {
      const message = SPACE_USERS_REQUEST.encode({ name, serializable: options?.serializable ?? false })
      const rpc = { path: SPACE_PATHS.users, message, writes: false, decode: SPACE_USERS_RESPONSE.decode }
      return (await call(rpc, options)).users.flatMap(userOf)
    },
    async delete(name, options) {
      await change(SPACE_PATHS.delete, DELETE_SPACE_REQUEST.encode({ name }), options)
    },
    list,
  }
}

function infosOf({ spaces }: SpacesResponse): readonly SpaceInfo[] {
  return spaces.map((space) => {
    const {
      name,
      clusterId,
      wanted,
      leader,
      copies: replicas,
      isAvailable,
      sizeBytes,
      writesAndOne,
      leadZone,
      partOf,
    } = space
    return {
      name,
      clusterId,
      wanted,
      replicas: replicas.map(replicaInfoOf),
      ...(space.dataServers.length > 0 && { dataServers: space.dataServers.map(replicaInfoOf) }),
      leader: leader === 0n ? undefined : leader,
      kind: partOf !== '' ? 'sharded' : isAvailable ? 'available' : 'strong',
      ...(partOf !== '' && { shard: shardInfoOf(space) }),
      ...(sizeBytes > 0 && { sizeBytes }),
      ...(writesAndOne > 0 && { writesPerSecond: (writesAndOne - 1) / 60 }),
      ...(leadZone !== '' && { leadZone }),
    }
  })
}

const shardInfoOf = ({ partOf, partStart, partEnd, cutFrom, cutWhy }: SpaceView): ShardInfo => ({
  of: partOf,
  ...(partStart.length > 0 && { from: partStart }),
  ...(partEnd.length > 0 && { to: partEnd }),
  ...(cutFrom !== '' && { parent: cutFrom }),
  ...(cutWhy !== '' && { splitReason: cutWhy }),
})

function userOf({ name, right: number }: SpaceUserView): readonly SpaceUser[] {
  const permission = permissionFromNumber(number)
  // Skip a permission type that this client does not know, which a newer server may send.
  return permission === undefined || permission === 'unknown' ? [] : [{ name, right: permission }]
}

const replicaInfoOf = ({
  memberId,
  name,
  state,
  reason,
  zone,
  machine,
  isAway,
  isFull,
}: SpaceReplicaView): ReplicaInfo => ({
  memberId,
  name,
  ...(state !== '' && { state, reason }),
  ...(zone !== '' && { zone }),
  ...(machine !== '' && { machine }),
  ...(isAway && { isAway }),
  ...(isFull && { isFull }),
})
