/**
 * Messages of `skein.v1.Available`, which reads and writes the CRDTs of an available space. The schema is in
 * docs/skein.proto. Field numbers never change; fields may be added.
 */
import type { Dot } from './crdt-types.ts'
import type { MessageCodec } from '../etcd/index.ts'
import {
  bigInt64Field,
  bigUint64Field,
  boolField,
  bytesField,
  enumField,
  message,
  messageField,
  repeatedField,
  stringField,
  uint64Field,
} from '../etcd/index.ts'

export const AVAILABLE_PATHS = {
  write: '/skein.v1.Available/Write',
  read: '/skein.v1.Available/Read',
  watch: '/skein.v1.Available/Watch',
  /** Returns the replication lag of the space's replicas. The request has no fields. */
  distance: '/skein.v1.Available/Distance',
  /** See `exchange-service.ts`. */
  exchange: '/skein.v1.Available/Exchange',
} as const

export const VALUE_TYPE = { register: 0, counter: 1, set: 2 } as const
export const WRITE_ACTION = { put: 0, remove: 1 } as const

/** Identifies a CRDT in an available space. */
export type ValueAddress = {
  /** The CRDT's type: register, counter or set (`VALUE_TYPE`). */
  readonly type: number
  readonly name: Uint8Array
  /** The name of the map that contains this CRDT. Empty for a top-level one. */
  readonly map: Uint8Array
}

export type AvailableOperation = ValueAddress & {
  /** Put or remove (`WRITE_ACTION`). */
  readonly action: number
  /** The new value of a register, or the element that is added to a set or removed from it. */
  readonly value: Uint8Array
  /** The counter increment. */
  readonly amount: bigint
  /** TTL of the written value, which never expires earlier. 0 means no expiry. */
  readonly ttlMs: number
}

type OwnWrites = {
  /**
   * The dots (write ids) of the client's earlier writes, for read-your-writes. A replica that lacks one waits briefly
   * for it.
   */
  readonly own?: readonly Dot[]
}
type MissingWrites = {
  /** The client's earlier writes (the request's `own`) that did not reach the replica in time for read-your-writes. */
  readonly lacking?: readonly Dot[]
}

/** A write to an available space. Its operations are applied atomically, in order. */
export type AvailableWriteRequest = {
  readonly operations: readonly AvailableOperation[]
  /** The server waits briefly for this many replicas to have the write before it responds. */
  readonly copies: number
} & OwnWrites

export type AvailableWriteResponse = {
  /** How many replicas are known to have the write on disk. */
  readonly copies: number
  /** The dot (write id) of the last operation. Undefined if there was nothing to remove. */
  readonly name?: Dot | undefined
} & MissingWrites

export type AvailableReadRequest = ValueAddress &
  OwnWrites & {
    /** Reads only this element of a set. */
    readonly element: Uint8Array
    /** Pagination of a set: the response starts after this element, in byte order. */
    readonly after: Uint8Array
    /** Bounded staleness: the response must include every write acknowledged up to `staleMs` ago. */
    readonly bounded: boolean
    readonly staleMs: number
  }

export type AvailableValue = {
  readonly value: Uint8Array
  /** Write time in Unix milliseconds, by the accepting server's clock. 0 for set elements. */
  readonly timeMs: number
}

export type AvailableReadResponse = {
  /** For a register, all concurrently written values, latest first. */
  readonly values: readonly AvailableValue[]
  readonly sum: bigint
  /** True if the set has more elements after the last one in this response. */
  readonly more: boolean
} & MissingWrites

/** Opens a watch. The server responds with a stream of `AvailableWatchResponse`. */
export type AvailableWatchRequest = {
  /** The name of the CRDT to watch. If `map` is empty, it also matches whole maps by name. */
  readonly name: Uint8Array
  readonly map: Uint8Array
  /** Watches every name that begins with `name`. */
  readonly prefix: boolean
  /** The watch's resume token, from an earlier watch response. */
  readonly token: Uint8Array
  /** If the watch has no resume token, it sends all existing values first. */
  readonly existing: boolean
} & OwnWrites

/** A watch event: the state of a CRDT after a change. */
export type AvailableChange = ValueAddress & {
  /** For a set, the element that was added or removed. */
  readonly element: Uint8Array
  readonly removed: boolean
  /** The remaining TTL of a register or set element, if it expires. */
  readonly leftMs: number
  /** For a register, all concurrently written values, latest first. */
  readonly values: readonly AvailableValue[]
  /** For a counter, its total, and how much of the total will expire. */
  readonly sum: bigint
  readonly endingSum: bigint
}

export type AvailableWatchResponse = {
  readonly changes: readonly AvailableChange[]
  /**
   * The watch's resume token, valid at any replica. Empty if the changes of this batch continue in the next response.
   */
  readonly token: Uint8Array
  /** The watch starts over: the client must discard everything it has received, and all existing values follow. */
  readonly reset: boolean
}

/** A replica's replication lag, as known to the responding replica. */
export type ReplicaLagView = {
  readonly memberId: bigint
  readonly name: string
  /** How many changes this replica lacks that others have, and for how long it has lacked the oldest. */
  readonly lacks: number
  readonly behindMs: number
  /** How long the responding replica has been disconnected from this one. 0 if connected. */
  readonly awayMs: number
  /** The responding replica has never heard from the described replica, so its lag (`lacks`) is meaningless. */
  readonly unknown: boolean
}

/** The replication lag of each replica of an available space, starting with the responding one. */
export type AvailableLagResponse = { readonly copies: readonly ReplicaLagView[] }

const VALUE_ADDRESS = { type: enumField(1), name: bytesField(2), map: bytesField(3) } as const

const OPERATION: MessageCodec<AvailableOperation> = message('AvailableOperation', {
  ...VALUE_ADDRESS,
  action: enumField(4),
  value: bytesField(5),
  amount: bigInt64Field(6),
  ttlMs: uint64Field(7),
})

export const DOT: MessageCodec<Dot> = message('WriteName', {
  run: bigUint64Field(1),
  number: uint64Field(2),
})

export const AVAILABLE_WRITE: MessageCodec<AvailableWriteRequest> = message('AvailableWriteRequest', {
  operations: repeatedField(1, OPERATION),
  copies: uint64Field(2),
  own: repeatedField(3, DOT),
})

export const AVAILABLE_WRITE_RESPONSE: MessageCodec<AvailableWriteResponse> = message('AvailableWriteResponse', {
  copies: uint64Field(1),
  name: messageField(2, DOT),
  lacking: repeatedField(3, DOT),
})

export const AVAILABLE_READ: MessageCodec<AvailableReadRequest> = message('AvailableReadRequest', {
  ...VALUE_ADDRESS,
  element: bytesField(4),
  after: bytesField(5),
  bounded: boolField(6),
  staleMs: uint64Field(7),
  own: repeatedField(8, DOT),
})

const VALUE: MessageCodec<AvailableValue> = message('AvailableValue', { value: bytesField(1), timeMs: uint64Field(2) })

export const AVAILABLE_READ_RESPONSE: MessageCodec<AvailableReadResponse> = message('AvailableReadResponse', {
  values: repeatedField(1, VALUE),
  sum: bigInt64Field(2),
  more: boolField(3),
  lacking: repeatedField(4, DOT),
})

export const AVAILABLE_WATCH: MessageCodec<AvailableWatchRequest> = message('AvailableWatchRequest', {
  name: bytesField(1),
  map: bytesField(2),
  prefix: boolField(3),
  token: bytesField(4),
  existing: boolField(5),
  own: repeatedField(6, DOT),
})

const CHANGE: MessageCodec<AvailableChange> = message('AvailableChange', {
  ...VALUE_ADDRESS,
  element: bytesField(4),
  removed: boolField(5),
  values: repeatedField(6, VALUE),
  sum: bigInt64Field(7),
  leftMs: uint64Field(8),
  endingSum: bigInt64Field(9),
})

export const AVAILABLE_WATCH_RESPONSE: MessageCodec<AvailableWatchResponse> = message('AvailableWatchResponse', {
  changes: repeatedField(1, CHANGE),
  token: bytesField(2),
  reset: boolField(3),
})

const REPLICA_LAG: MessageCodec<ReplicaLagView> = message('CopyDistance', {
  memberId: bigUint64Field(1),
  name: stringField(2),
  lacks: uint64Field(3),
  behindMs: uint64Field(4),
  awayMs: uint64Field(5),
  unknown: boolField(6),
})

export const AVAILABLE_LAG: MessageCodec<AvailableLagResponse> = message('AvailableDistanceResponse', {
  copies: repeatedField(1, REPLICA_LAG),
})
