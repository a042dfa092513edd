/**
 * `skein.v1.Spaces`: the messages that create, list, move and delete spaces. Any server accepts these calls. A field's
 * number never changes, and new fields may be added.
 */
import { EMPTY } from '../base/index.ts'
import type { MessageCodec } from '../messages/index.ts'
import {
  bigUint64Field,
  boolField,
  BYTES,
  bytesField,
  message,
  repeatedField,
  stringField,
  uint64Field,
} from '../messages/index.ts'

export const SPACE_PATHS = {
  create: '/skein.v1.Spaces/Create',
  /**
   * Takes a `CreateSpaceRequest`. It is a call of its own, so that servers which know no available spaces refuse it and
   * do not create a strong one.
   */
  createAvailable: '/skein.v1.Spaces/CreateAvailable',
  /** Takes a `CreateSpaceRequest`. The strong space rejects clients until a backup has been restored into it. */
  reserve: '/skein.v1.Spaces/Reserve',
  /** Takes a `CreateWideRequest`, and answers with the parts of the new space. */
  createWide: '/skein.v1.Spaces/CreateWide',
  /** Takes a `PartsRequest`, and answers with the parts of the wide space in the order of their keys. */
  parts: '/skein.v1.Spaces/Parts',
  /** Takes a `CutSpaceRequest`, and answers with the new part, which gets its keys afterwards. */
  cut: '/skein.v1.Spaces/Cut',
  delete: '/skein.v1.Spaces/Delete',
  list: '/skein.v1.Spaces/List',
  /** Takes a `CreateSpaceRequest` with another number of copies. */
  resize: '/skein.v1.Spaces/Resize',
  move: '/skein.v1.Spaces/Move',
  drain: '/skein.v1.Spaces/Drain',
  lead: '/skein.v1.Spaces/Lead',
  allow: '/skein.v1.Spaces/Allow',
  users: '/skein.v1.Spaces/Users',
} as const

/** The metadata that names a call's space. */
export const SPACE_METADATA = 'skein-space'
/**
 * Marks a call that another server has passed on. The server that gets it must answer it, or say that it has no copy.
 */
export const PASSED_ON_METADATA = 'skein-passed-on'
/** Marks a write to the space for files that makes room, so it may use the rest of the quota. */
export const FREES_METADATA = 'skein-frees'
/** Marks a read whose client trusts the clocks of the servers. Servers that do not know it make an ordinary read. */
export const TRUST_CLOCKS_METADATA = 'skein-trust-clocks'

export type SpaceCopyView = {
  /** The id of the server with the copy, as in the list of members. */
  readonly memberId: bigint
  readonly name: string
  /**
   * Empty if the copy stays. A copy that is `joining` does not have everything yet. A copy that is `leaving` is removed
   * after it has been replaced.
   */
  readonly state: string
  /** Why the copy joins or leaves: one of `CopyReason`. */
  readonly reason: string
  /** The server's zone and machine. Empty if the server has none. */
  readonly zone: string
  readonly machine: string
  /** The answering server has no connection with it. */
  readonly isAway: boolean
  /** The disk of the copy's server is full, so the copy stores nothing. */
  readonly isFull: boolean
}

/** A space as clients see it. */
export type SpaceView = {
  readonly name: string
  /**
   * The cluster id in the headers of this space's answers. A space that is deleted and created again has another one.
   */
  readonly clusterId: bigint
  /** How many copies there should be. */
  readonly wanted: number
  readonly copies: readonly SpaceCopyView[]
  /** The server that leads the space. 0 if the answering server does not know it. */
  readonly leader: bigint
  /** True for an available space, which accepts writes at every copy and has no leader. */
  readonly isAvailable: boolean
  /**
   * The size of everything that the space stores, including its history. 0 if the answering server does not know it.
   */
  readonly sizeBytes: number
  /** The writes of the last minute plus one. 0 if the answering server does not know them. */
  readonly writesAndOne: number
  /** The zone from which the space is to be led. Empty if any will do. */
  readonly leadZone: string
  /** The wide space to which this part belongs. Empty if it is a space of its own. */
  readonly partOf: string
  /**
   * The first key of the part, and the first one after it. Each is empty if there is no such bound, and both are if the
   * caller may not use the space.
   */
  readonly partStart: Uint8Array
  readonly partEnd: Uint8Array
  /** The part from which this one is getting its keys. Empty once it has them and is open. */
  readonly cutFrom: string
  /**
   * Why it gets them: a person has `asked`, or the other part is large by its `size`, or because new keys come at its
   * `end`, or because of its `load` of writes. For a large part that is not cut because one folder has nearly
   * everything this is `folder-full`. Otherwise empty.
   */
  readonly cutWhy: string
}

export type CreateSpaceRequest = { readonly name: string; readonly copies: number }
/** Each cut is the first key of another part. */
export type CreateWideRequest = CreateSpaceRequest & { readonly cuts: readonly Uint8Array[] }
/** `at` is the first key of the new part. */
export type CutSpaceRequest = { readonly name: string; readonly at: Uint8Array }
export type DeleteSpaceRequest = { readonly name: string }
/** `from` and `to` are ids of members. */
export type MoveSpaceRequest = { readonly name: string; readonly from: bigint; readonly to: bigint }
/** An empty zone means that any will do. */
export type LeadSpaceRequest = { readonly name: string; readonly zone: string }
/**
 * Moves all copies away from the member, or with `undo` allows it to have copies again. If `member` is 0, nothing
 * changes. `diskLost` says that nothing is to be had from the member's disk any more, so no copy there is waited for.
 */
export type DrainRequest = { readonly member: bigint; readonly undo: boolean; readonly diskLost: boolean }
/** Sets what a user of `default` may do in an available space. `right` is one of the numbers in space-right.ts. */
export type AllowRequest = { readonly name: string; readonly user: string; readonly right: number }
/** `serializable` means the same as in `ListSpacesRequest`. */
export type SpaceUsersRequest = { readonly name: string; readonly serializable: boolean }
/** The answer to `Allow` and `Users`: the users who may use the space, besides root. */
export type SpaceUsersResponse = { readonly users: readonly SpaceUserView[] }
export type SpaceUserView = { readonly name: string; readonly right: number }
export type ListSpacesRequest = {
  /** The server answers from its own state, even if the home group has no leader. */
  readonly serializable: boolean
  /**
   * The client knows wide spaces. Otherwise each is listed as one available space, because an older program would take
   * each part for a strong space.
   */
  readonly parts: boolean
}
export type PartsRequest = {
  /** The name of a wide space. */
  readonly name: string
  /** The client has found that the parts which it knows are old, so the server asks a leader for newer ones. */
  readonly fresh: boolean
}
/** The answer to every call. It contains the space that was created, changed or deleted, or all spaces. */
export type SpacesResponse = {
  readonly spaces: readonly SpaceView[]
  /** Members that must have no copies. Only the answers to `List` and `Drain` contain them. */
  readonly drained: readonly DrainedView[]
}
export type DrainedView = { readonly memberId: bigint; readonly name: string }

const COPY: MessageCodec<SpaceCopyView> = message<SpaceCopyView>(
  'SpaceCopy',
  () => ({ memberId: 0n, name: '', state: '', reason: '', zone: '', machine: '', isAway: false, isFull: false }),
  {
    memberId: bigUint64Field(1),
    name: stringField(2),
    state: stringField(3),
    reason: stringField(4),
    zone: stringField(5),
    machine: stringField(6),
    isAway: boolField(7),
    isFull: boolField(8),
  },
)

const DRAINED: MessageCodec<DrainedView> = message<DrainedView>('Drained', () => ({ memberId: 0n, name: '' }), {
  memberId: bigUint64Field(1),
  name: stringField(2),
})

export const SPACE: MessageCodec<SpaceView> = message<SpaceView>(
  'Space',
  () => ({
    name: '',
    clusterId: 0n,
    wanted: 0,
    copies: [],
    leader: 0n,
    isAvailable: false,
    sizeBytes: 0,
    writesAndOne: 0,
    leadZone: '',
    partOf: '',
    partStart: EMPTY,
    partEnd: EMPTY,
    cutFrom: '',
    cutWhy: '',
  }),
  {
    name: stringField(1),
    clusterId: bigUint64Field(2),
    wanted: uint64Field(3),
    copies: repeatedField(4, COPY),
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
  },
)

const CREATE: MessageCodec<CreateSpaceRequest> = message<CreateSpaceRequest>(
  'CreateSpaceRequest',
  () => ({ name: '', copies: 0 }),
  { name: stringField(1), copies: uint64Field(2) },
)

const CREATE_WIDE: MessageCodec<CreateWideRequest> = message<CreateWideRequest>(
  'CreateWideRequest',
  () => ({ name: '', copies: 0, cuts: [] }),
  { name: stringField(1), copies: uint64Field(2), cuts: repeatedField(3, BYTES) },
)

const CUT: MessageCodec<CutSpaceRequest> = message<CutSpaceRequest>(
  'CutSpaceRequest',
  () => ({ name: '', at: EMPTY }),
  { name: stringField(1), at: bytesField(2) },
)

const DELETE: MessageCodec<DeleteSpaceRequest> = message<DeleteSpaceRequest>(
  'DeleteSpaceRequest',
  () => ({ name: '' }),
  { name: stringField(1) },
)

const MOVE: MessageCodec<MoveSpaceRequest> = message<MoveSpaceRequest>(
  'MoveSpaceRequest',
  () => ({ name: '', from: 0n, to: 0n }),
  { name: stringField(1), from: bigUint64Field(2), to: bigUint64Field(3) },
)

const LEAD: MessageCodec<LeadSpaceRequest> = message<LeadSpaceRequest>(
  'LeadSpaceRequest',
  () => ({ name: '', zone: '' }),
  { name: stringField(1), zone: stringField(2) },
)

const DRAIN: MessageCodec<DrainRequest> = message<DrainRequest>(
  'DrainRequest',
  () => ({ member: 0n, undo: false, diskLost: false }),
  { member: bigUint64Field(1), undo: boolField(2), diskLost: boolField(3) },
)

const ALLOW: MessageCodec<AllowRequest> = message<AllowRequest>(
  'AllowRequest',
  () => ({ name: '', user: '', right: 0 }),
  { name: stringField(1), user: stringField(2), right: uint64Field(3) },
)

const ASK_USERS: MessageCodec<SpaceUsersRequest> = message<SpaceUsersRequest>(
  'SpaceUsersRequest',
  () => ({ name: '', serializable: false }),
  { name: stringField(1), serializable: boolField(2) },
)

const USER: MessageCodec<SpaceUserView> = message<SpaceUserView>('SpaceUser', () => ({ name: '', right: 0 }), {
  name: stringField(1),
  right: uint64Field(2),
})

const USERS: MessageCodec<SpaceUsersResponse> = message<SpaceUsersResponse>(
  'SpaceUsersResponse',
  () => ({ users: [] }),
  { users: repeatedField(1, USER) },
)

const LIST: MessageCodec<ListSpacesRequest> = message<ListSpacesRequest>(
  'ListSpacesRequest',
  () => ({ serializable: false, parts: false }),
  { serializable: boolField(1), parts: boolField(2) },
)

const PARTS: MessageCodec<PartsRequest> = message<PartsRequest>('PartsRequest', () => ({ name: '', fresh: false }), {
  name: stringField(1),
  fresh: boolField(2),
})

const SPACES: MessageCodec<SpacesResponse> = message<SpacesResponse>(
  'SpacesResponse',
  () => ({ spaces: [], drained: [] }),
  { spaces: repeatedField(2, SPACE), drained: repeatedField(3, DRAINED) },
)

export const decodeCreateSpaceRequest: MessageCodec<CreateSpaceRequest>['decode'] = CREATE.decode
export const encodeCreateSpaceRequest: MessageCodec<CreateSpaceRequest>['encode'] = CREATE.encode
export const decodeCreateWideRequest: MessageCodec<CreateWideRequest>['decode'] = CREATE_WIDE.decode
export const encodeCreateWideRequest: MessageCodec<CreateWideRequest>['encode'] = CREATE_WIDE.encode
export const decodeCutSpaceRequest: MessageCodec<CutSpaceRequest>['decode'] = CUT.decode
export const encodeCutSpaceRequest: MessageCodec<CutSpaceRequest>['encode'] = CUT.encode
export const decodeDeleteSpaceRequest: MessageCodec<DeleteSpaceRequest>['decode'] = DELETE.decode
export const encodeDeleteSpaceRequest: MessageCodec<DeleteSpaceRequest>['encode'] = DELETE.encode
export const decodePartsRequest: MessageCodec<PartsRequest>['decode'] = PARTS.decode
export const encodePartsRequest: MessageCodec<PartsRequest>['encode'] = PARTS.encode
export const decodeListSpacesRequest: MessageCodec<ListSpacesRequest>['decode'] = LIST.decode
export const encodeListSpacesRequest: MessageCodec<ListSpacesRequest>['encode'] = LIST.encode
export const decodeSpacesResponse: MessageCodec<SpacesResponse>['decode'] = SPACES.decode
export const encodeSpacesResponse: MessageCodec<SpacesResponse>['encode'] = SPACES.encode
export const decodeMoveSpaceRequest: MessageCodec<MoveSpaceRequest>['decode'] = MOVE.decode
export const encodeMoveSpaceRequest: MessageCodec<MoveSpaceRequest>['encode'] = MOVE.encode
export const decodeLeadSpaceRequest: MessageCodec<LeadSpaceRequest>['decode'] = LEAD.decode
export const encodeLeadSpaceRequest: MessageCodec<LeadSpaceRequest>['encode'] = LEAD.encode
export const decodeDrainRequest: MessageCodec<DrainRequest>['decode'] = DRAIN.decode
export const encodeDrainRequest: MessageCodec<DrainRequest>['encode'] = DRAIN.encode
export const decodeAllowRequest: MessageCodec<AllowRequest>['decode'] = ALLOW.decode
export const encodeAllowRequest: MessageCodec<AllowRequest>['encode'] = ALLOW.encode
export const decodeSpaceUsersResponse: MessageCodec<SpaceUsersResponse>['decode'] = USERS.decode
export const encodeSpaceUsersResponse: MessageCodec<SpaceUsersResponse>['encode'] = USERS.encode
export const decodeSpaceUsersRequest: MessageCodec<SpaceUsersRequest>['decode'] = ASK_USERS.decode
export const encodeSpaceUsersRequest: MessageCodec<SpaceUsersRequest>['encode'] = ASK_USERS.encode
