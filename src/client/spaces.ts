/**
 * The calls about spaces, which are keyspaces of their own in one cluster. This file creates, lists and deletes them,
 * and makes the client of one.
 */
import { failure, SkeinError, DEFAULT_COPIES } from '../base/index.ts'
import {
  decodeSpacesResponse,
  decodeSpaceUsersResponse,
  encodeAllowRequest,
  encodeCreateSpaceRequest,
  encodeCreateWideRequest,
  encodeCutSpaceRequest,
  encodeDeleteSpaceRequest,
  encodeLeadSpaceRequest,
  encodeListSpacesRequest,
  encodeDrainRequest,
  encodeMoveSpaceRequest,
  encodeSpaceUsersRequest,
  numberOfRight,
  rightOfNumber,
  SPACE_METADATA,
  SPACE_PATHS,
} from '../wire/index.ts'
import type { AllowRequest, SpaceCopyView, SpacesResponse, SpaceUserView, SpaceView } from '../wire/index.ts'
import type { Bytes } from './bytes.ts'
import type { Call } from './calls/calls.ts'
import type { CallOptions } from './types.ts'
import { newName } from './whole-names.ts'
import type { Right } from './users.ts'

/** A server that has a copy of a space. */
export type SpaceCopyInfo = {
  readonly memberId: bigint
  readonly name: string
  /**
   * Whether the copy is moving: it does not have everything yet, or is deleted once another copy has everything. Left
   * out if it stays.
   */
  readonly state?: string
  /**
   * Why the copy moves. `away`: a server was away for too long. `drained`: a server should have no copies. `balance`:
   * servers had very different numbers of copies. `number`: the space should have more or fewer copies. `asked`: a
   * person asked for it. `apart`: two copies were in one zone or on one machine. `full`: the disk of a server had no
   * room.
   */
  readonly reason?: string
  /** The zone that the server was started with, if any. */
  readonly zone?: string
  readonly machine?: string
  /** True if the asked server has no connection with this one. Left out if it has one. */
  readonly isAway?: true
  /**
   * True if the disk of the server is full, so that it stores nothing. Left out otherwise, as far as the asked server
   * knows.
   */
  readonly isFull?: true
}

export type SpaceInfo = {
  readonly name: string
  /**
   * The cluster id in the headers of this space's answers. If a space is deleted and created again, it has another one.
   */
  readonly clusterId: bigint
  /** The number of copies that the space should have. There are fewer if the cluster has fewer servers. */
  readonly wanted: number
  /** The servers that have a copy. */
  readonly copies: readonly SpaceCopyInfo[]
  /** The server that leads the space. Undefined if the asked server does not know it. Available spaces have none. */
  readonly leader: bigint | undefined
  /** Each part of a wide space is listed by itself, under a name of its own such as `users.7`. */
  readonly kind: 'strong' | 'available' | 'wide'
  /** Only parts of wide spaces have this. */
  readonly part?: PartInfo
  /**
   * The size of what the space has stored, with its history. Servers measure it every few seconds, and it is undefined
   * until then.
   */
  readonly sizeBytes?: number
  /**
   * The average number of writes per second in the last minute. Undefined like `sizeBytes`, and also if the cluster has
   * only the space `default`.
   */
  readonly writesPerSecond?: number
  /** The zone from which the space is to be led, if somebody has asked for one. */
  readonly leadZone?: string
}

/**
 * The keys of a part. Its first key is missing if it is the first part, and `to` if it is the last one. Users who may
 * not use the space get neither.
 */
export type PartInfo = {
  /** The name of the wide space. */
  readonly of: string
  /** The first key. */
  readonly from?: Uint8Array
  /** The first key after the part. */
  readonly to?: Uint8Array
  /** The part from which this one is getting its keys. Left out once it has them. */
  readonly cutFrom?: string
  /**
   * Why it gets them: a person has `asked`, the other part was too large (`size`), so much was added at its end
   * (`end`), or there were so many writes (`load`). Also `folder-full`, for a large part that is not cut because one
   * folder has nearly everything.
   */
  readonly cutWhy?: string
}

/** A user of `default`, and its right in an available space. */
export type SpaceUser = { readonly name: string; readonly right: Right }

export type DrainInfo = {
  /** All spaces. `.files`, which contains the objects of S3's API, is only in this list. */
  readonly spaces: readonly SpaceInfo[]
  /** All members that should have no copies. */
  readonly drained: readonly { readonly memberId: bigint; readonly name: string }[]
}

export interface SpaceCalls {
  readonly spaces: {
    /**
     * Creates a space with this number of copies, 3 if it is left out. Its name has lower-case letters, digits and `-`.
     * Rejects with `space-exists`. The space is strong if no other kind is given.
     */
    create(
      name: string,
      options?: CallOptions & { readonly copies?: number; readonly kind?: 'strong' | 'available' },
    ): Promise<SpaceInfo>
    /**
     * Creates a strong space for `skein restore`, which rejects clients with `restoring` until a backup has been restored
     * into it. Rejects with `unimplemented` while an upgrade from 0.4.0 or older is not finished.
     */
    reserve(name: string, options?: CallOptions & { readonly copies?: number }): Promise<SpaceInfo>
    /**
     * Makes a wide space, and resolves with its parts. Each of `cuts` is the first key of another part, in their order.
     * It must not be inside a folder. Without cuts there is one part.
     */
    createWide(
      name: string,
      options?: CallOptions & { readonly copies?: number; readonly cuts?: readonly Bytes[] },
    ): Promise<readonly SpaceInfo[]>
    /**
     * Begins to cut a part of a wide space while it is used. A new part gets the keys from `at` to the end of the part
     * that has them, which `list` shows. Resolves with the new part. `at` must not be inside a folder.
     */
    cut(name: string, at: Bytes, options?: CallOptions): Promise<SpaceInfo>
    /** Deletes a space and everything in it. Rejects with `space-unknown`. */
    delete(name: string, options?: CallOptions): Promise<void>
    /**
     * Resolves with all spaces. `default`, which every cluster has, comes first. With `serializable` one server says
     * what it knows, even if the cluster has no leader.
     */
    list(options?: CallOptions & { readonly serializable?: boolean }): Promise<readonly SpaceInfo[]>
    /**
     * Changes the number of copies that the space should have. They are made or deleted afterwards, while the space
     * goes on working.
     */
    resize(name: string, copies: number, options?: CallOptions): Promise<SpaceInfo>
    /** Begins to move the copy on one member to another one. Both are ids, as `memberList` tells them. */
    move(name: string, from: bigint, to: bigint, options?: CallOptions): Promise<SpaceInfo>
    /**
     * Lets a server in this zone lead the space whenever one can. Without a zone any server may lead it. Copies do not
     * move for this, so the space needs a copy in that zone. Rejects with `invalid-request` if it has none, and for the
     * space `default`.
     */
    lead(name: string, zone?: string, options?: CallOptions): Promise<SpaceInfo>
    /**
     * Moves all copies away from the member, and places no new ones there until it is called with `undo`. Without a
     * member nothing changes. Resolves with all spaces and drained members.
     *
     * A copy of an available space may have writes that no other copy has, so it is waited for until its server is
     * back. Say `diskLost` if it never will be. Rejects with `invalid-request` if the server answers.
     */
    drain(
      member?: bigint,
      options?: CallOptions & { readonly undo?: boolean; readonly diskLost?: boolean },
    ): Promise<DrainInfo>
    /**
     * Gives a user of `default` the right to read or write an available space. The right matters once the space
     * `default` has authentication enabled. An earlier right of this user is replaced. Rejects with `space-kind` if the
     * space is strong, because strong spaces have users and roles of their own.
     */
    allow(name: string, user: string, right: Right, options?: CallOptions): Promise<void>
    /** Takes the user's right away. Rejects with `invalid-request` if it has none. */
    disallow(name: string, user: string, options?: CallOptions): Promise<void>
    /**
     * Lists the users who may use an available space, besides root. With `serializable` one server says what it knows.
     */
    users(name: string, options?: CallOptions & { readonly serializable?: boolean }): Promise<readonly SpaceUser[]>
  }
}

function noKind(kind: unknown): SkeinError {
  const why = `the kind of a new space is strong or available, not ${JSON.stringify(kind)}`
  return new SkeinError(failure('invalid-request', kind === 'wide' ? 'a wide space is made by createWide' : why))
}

export function createSpaceCalls(call: Call): SpaceCalls['spaces'] {
  const change = async (path: string, message: Uint8Array, options: CallOptions | undefined): Promise<SpaceInfo> => {
    const [space] = infosOf(await call({ path, message, writes: true, decode: decodeSpacesResponse }, options))
    if (space === undefined) throw new SkeinError(failure('protocol-error', 'the answer names no space'))
    return space
  }
  const setRight = async (ask: AllowRequest, options: CallOptions | undefined): Promise<void> => {
    const message = encodeAllowRequest(ask)
    await call({ path: SPACE_PATHS.allow, message, writes: true, decode: decodeSpaceUsersResponse }, options)
  }
  return {
    async create(name, options) {
      const kind: string = options?.kind ?? 'strong'
      // A space keeps its kind for ever, so a mistyped one must not become a strong space.
      if (kind !== 'strong' && kind !== 'available') throw noKind(kind)
      return change(
        kind === 'available' ? SPACE_PATHS.createAvailable : SPACE_PATHS.create,
        encodeCreateSpaceRequest({ name, copies: options?.copies ?? DEFAULT_COPIES }),
        options,
      )
    },
    reserve: async (name, options) =>
      change(
        SPACE_PATHS.reserve,
        encodeCreateSpaceRequest({ name, copies: options?.copies ?? DEFAULT_COPIES }),
        options,
      ),
    async createWide(name, options) {
      const cuts = (options?.cuts ?? []).map((cut) => newName('a cut', cut))
      const message = encodeCreateWideRequest({ name, copies: options?.copies ?? DEFAULT_COPIES, cuts })
      const rpc = { path: SPACE_PATHS.createWide, message, writes: true, decode: decodeSpacesResponse }
      return infosOf(await call(rpc, options))
    },
    cut: async (name, at, options) =>
      change(SPACE_PATHS.cut, encodeCutSpaceRequest({ name, at: newName('a cut', at) }), options),
    resize: async (name, copies, options) =>
      change(SPACE_PATHS.resize, encodeCreateSpaceRequest({ name, copies }), options),
    move: async (name, from, to, options) =>
      change(SPACE_PATHS.move, encodeMoveSpaceRequest({ name, from, to }), options),
    lead: async (name, zone, options) =>
      change(SPACE_PATHS.lead, encodeLeadSpaceRequest({ name, zone: zone ?? '' }), options),
    async drain(member, options) {
      const message = encodeDrainRequest({
        member: member ?? 0n,
        undo: options?.undo ?? false,
        diskLost: options?.diskLost ?? false,
      })
      const rpc = { path: SPACE_PATHS.drain, message, writes: member !== undefined, decode: decodeSpacesResponse }
      const response = await call(rpc, options)
      return { spaces: infosOf(response), drained: response.drained }
    },
    async allow(name, user, right, options) {
      const number = numberOfRight(right)
      if (number > 0) return setRight({ name, user, right: number }, options)
      const rights = 'the right to a space is read, write or readwrite'
      throw new SkeinError(failure('invalid-request', `${rights}, not ${JSON.stringify(right)}`))
    },
    disallow: async (name, user, options) => setRight({ name, user, right: numberOfRight(undefined) }, options),
    async users(name, options) {
      const message = encodeSpaceUsersRequest({ name, serializable: options?.serializable ?? false })
      const rpc = { path: SPACE_PATHS.users, message, writes: false, decode: decodeSpaceUsersResponse }
      return (await call(rpc, options)).users.flatMap(userOf)
    },
    async delete(name, options) {
      await change(SPACE_PATHS.delete, encodeDeleteSpaceRequest({ name }), options)
    },
    async list(options) {
      const message = encodeListSpacesRequest({ serializable: options?.serializable ?? false, parts: true })
      const rpc = { path: SPACE_PATHS.list, message, writes: false, decode: decodeSpacesResponse }
      return infosOf(await call(rpc, options))
    },
  }
}

function infosOf({ spaces }: SpacesResponse): readonly SpaceInfo[] {
  return spaces.map((space) => {
    const { name, clusterId, wanted, leader, copies, isAvailable, sizeBytes, writesAndOne, leadZone, partOf } = space
    return {
      name,
      clusterId,
      wanted,
      copies: copies.map(copyOf),
      leader: leader === 0n ? undefined : leader,
      kind: partOf !== '' ? 'wide' : isAvailable ? 'available' : 'strong',
      ...(partOf !== '' && { part: partInfoOf(space) }),
      ...(sizeBytes > 0 && { sizeBytes }),
      ...(writesAndOne > 0 && { writesPerSecond: (writesAndOne - 1) / 60 }),
      ...(leadZone !== '' && { leadZone }),
    }
  })
}

const partInfoOf = ({ partOf, partStart, partEnd, cutFrom, cutWhy }: SpaceView): PartInfo => ({
  of: partOf,
  ...(partStart.length > 0 && { from: partStart }),
  ...(partEnd.length > 0 && { to: partEnd }),
  ...(cutFrom !== '' && { cutFrom }),
  ...(cutWhy !== '' && { cutWhy }),
})

function userOf({ name, right: number }: SpaceUserView): readonly SpaceUser[] {
  const right = rightOfNumber(number)
  // A newer server may have rights that this version does not know.
  return right === undefined || right === 'unknown' ? [] : [{ name, right }]
}

const copyOf = ({ memberId, name, state, reason, zone, machine, isAway, isFull }: SpaceCopyView): SpaceCopyInfo => ({
  memberId,
  name,
  ...(state !== '' && { state, reason }),
  ...(zone !== '' && { zone }),
  ...(machine !== '' && { machine }),
  ...(isAway && { isAway }),
  ...(isFull && { isFull }),
})

/** Returns the metadata with which calls go to a space. */
export function inSpace(
  metadata: Readonly<Record<string, string>> | undefined,
  name: string,
): Readonly<Record<string, string>> {
  const others = Object.entries(metadata ?? {}).filter(([key]) => key.toLowerCase() !== SPACE_METADATA)
  return { ...Object.fromEntries(others), [SPACE_METADATA]: name }
}
