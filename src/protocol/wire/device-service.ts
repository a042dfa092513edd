/**
 * Messages of `skein.v1.Devices`, with which offline clients sync with an available space without being replicas.
 * Browsers send them as JSON, with the names in docs/skein.proto. Field numbers never change; fields may be added.
 */
import type { Dot } from './crdt-types.ts'
import type { MessageCodec } from '../etcd/index.ts'
import {
  BYTES,
  UINT64,
  bigInt64Field,
  bigUint64Field,
  boolField,
  bytesField,
  enumField,
  message,
  repeatedField,
  stringField,
  uint64Field,
} from '../etcd/index.ts'
import { DOT, type ValueAddress } from './available-service.ts'

export const DEVICE_PATHS = {
  push: '/skein.v1.Devices/Push',
  pull: '/skein.v1.Devices/Pull',
  token: '/skein.v1.Devices/Token',
} as const

export const PUSH_OUTCOME = { taken: 0, behind: 1, copied: 2, otherLife: 3 } as const

export type DeviceWrite = ValueAddress & {
  /** Put or remove (`WRITE_ACTION`). */
  readonly action: number
  /** The new value of a register, or the element of a set. */
  readonly value: Uint8Array
  /** The counter increment. */
  readonly amount: bigint
  /** Write time by the device's clock. */
  readonly timeMs: number
  /** Causal context: the writes to this value that the device had observed. Only these are replaced or removed. */
  readonly seen: readonly Dot[]
  /** Causal context within the batch: the indexes of earlier writes to the same value that the device had observed. */
  readonly own: readonly number[]
}

export type DevicePushRequest = {
  /**
   * The space generation, server id and sync endpoint instance from the last pull response, and the push's attempt
   * number.
   */
  readonly life: bigint
  readonly server: bigint
  readonly door: bigint
  readonly attempt: number
  /** The device id: 16 random bytes, generated once. */
  readonly device: Uint8Array
  /** The sequence number of this write batch among the device's batches, starting at 1. */
  readonly number: number
  readonly writes: readonly DeviceWrite[]
  /** The end user who made the writes. A push with another user's device token is rejected. */
  readonly person: string
}

export type DevicePushResult = {
  /** The write's dot (actor id and counter). Both are 0 if nothing was written. */
  readonly run: bigint
  readonly number: number
  /** Why the device's write was rejected. Empty if it was accepted. */
  readonly refusal: string
}

export type DevicePushResponse = {
  /** Whether the device's write batch was accepted, or why not (`PUSH_OUTCOME`). */
  readonly outcome: number
  /** One result per write, if the batch was accepted. */
  readonly results: readonly DevicePushResult[]
  /** If this replica cannot accept the write batch: the number of the last batch that it knows from this device. */
  readonly known: number
  /** No other replica knows a later write batch from this device than `known`. */
  readonly whole: boolean
  /** Writes that the device had observed but this replica lacks. If `whole` is set, no replica has them any more. */
  readonly lacking: readonly Dot[]
  /** The batch was accepted but is not known to be on a second replica. The device keeps its writes until it is. */
  readonly alone: boolean
}

export type DevicePullRequest = {
  /** Subscribes to values whose names start with one of these prefixes. */
  readonly prefixes: readonly Uint8Array[]
  /** The version vector to resume from. If empty, all existing values are sent first. */
  readonly seen: readonly Dot[]
  /** The end user of the device. A pull with another user's device token is rejected. */
  readonly person: string
}

export type DeviceValue = Dot & {
  readonly value: Uint8Array
  readonly timeMs: number
  /** For a counter, the sum of the increments in the counter generation that this value's dot identifies. */
  readonly sum: bigint
}

/** A CRDT entry after a change. Empty `values` means that it was removed. */
export type DeviceEntry = ValueAddress & {
  /** For a set, the element that was added or removed. */
  readonly element: Uint8Array
  readonly values: readonly DeviceValue[]
}

export type DevicePullResponse = {
  readonly life: bigint
  readonly server: bigint
  readonly door: bigint
  readonly cells: readonly DeviceEntry[]
  /** The device's version vector, if it has changed since the last response. */
  readonly seen: readonly Dot[]
  /**
   * The CRDT entries sent so far are the complete state at the version vector `seen`. If false, more responses follow.
   */
  readonly whole: boolean
  /** The device must discard everything it has received; the full state follows. */
  readonly reset: boolean
}

export type DeviceTokenRequest = {
  readonly person: string
  /** Name prefixes that the device may read. */
  readonly read: readonly Uint8Array[]
  /** Name prefixes that the device may read and write. */
  readonly write: readonly Uint8Array[]
  readonly ttlSeconds: number
}

const VALUE_ADDRESS = { type: enumField(1), name: bytesField(2), map: bytesField(3) } as const

export const DEVICE_WRITE: MessageCodec<DeviceWrite> = message('DeviceWrite', {
  ...VALUE_ADDRESS,
  action: enumField(4),
  value: bytesField(5),
  amount: bigInt64Field(6),
  timeMs: uint64Field(7),
  seen: repeatedField(8, DOT),
  own: repeatedField(9, UINT64),
})

export const DEVICE_PUSH: MessageCodec<DevicePushRequest> = message('DevicePushRequest', {
  life: bigUint64Field(1),
  server: bigUint64Field(2),
  door: bigUint64Field(3),
  attempt: uint64Field(4),
  device: bytesField(5),
  number: uint64Field(6),
  writes: repeatedField(7, DEVICE_WRITE),
  person: stringField(8),
})

const RESULT: MessageCodec<DevicePushResult> = message('DevicePushResult', {
  run: bigUint64Field(1),
  number: uint64Field(2),
  refusal: stringField(3),
})

export const DEVICE_PUSH_RESPONSE: MessageCodec<DevicePushResponse> = message('DevicePushResponse', {
  outcome: enumField(1),
  results: repeatedField(2, RESULT),
  known: uint64Field(3),
  whole: boolField(4),
  lacking: repeatedField(5, DOT),
  alone: boolField(6),
})

export const DEVICE_PULL: MessageCodec<DevicePullRequest> = message('DevicePullRequest', {
  prefixes: repeatedField(1, BYTES),
  seen: repeatedField(2, DOT),
  person: stringField(3),
})

const VALUE: MessageCodec<DeviceValue> = message('DeviceValue', {
  run: bigUint64Field(1),
  number: uint64Field(2),
  value: bytesField(3),
  timeMs: uint64Field(4),
  sum: bigInt64Field(5),
})

const ENTRY: MessageCodec<DeviceEntry> = message('DeviceCell', {
  ...VALUE_ADDRESS,
  element: bytesField(4),
  values: repeatedField(5, VALUE),
})

export const DEVICE_PULL_RESPONSE: MessageCodec<DevicePullResponse> = message('DevicePullResponse', {
  life: bigUint64Field(1),
  server: bigUint64Field(2),
  door: bigUint64Field(3),
  cells: repeatedField(4, ENTRY),
  seen: repeatedField(5, DOT),
  reset: boolField(6),
  whole: boolField(7),
})

export const DEVICE_TOKEN_REQUEST: MessageCodec<DeviceTokenRequest> = message('DeviceTokenRequest', {
  person: stringField(1),
  read: repeatedField(2, BYTES),
  write: repeatedField(3, BYTES),
  ttlSeconds: uint64Field(4),
})

/** The signed claims of a device token. */
export type DeviceToken = {
  /** The generation of the space for which the device token is valid. A recreated space has a new one. */
  readonly life: bigint
  readonly person: string
  readonly read: readonly Uint8Array[]
  readonly write: readonly Uint8Array[]
  /** The device token's expiry time, by the servers' wall clocks. */
  readonly endsMs: number
  /** 0 in tokens of versions before 0.6.0, which also ignore it. */
  readonly issuedMs: number
  /** The user who requested the device token, and their password revision. Empty if no authentication was required. */
  readonly user: string
  readonly passwordRevision: number
}

export const SIGNED_DEVICE_TOKEN: MessageCodec<DeviceToken> = message('DeviceToken', {
  life: bigUint64Field(1),
  person: stringField(2),
  read: repeatedField(3, BYTES),
  write: repeatedField(4, BYTES),
  endsMs: uint64Field(5),
  user: stringField(6),
  passwordRevision: uint64Field(7),
  issuedMs: uint64Field(8),
})

export const DEVICE_TOKEN: MessageCodec<{ readonly token: string }> = message('DeviceTokenResponse', {
  token: stringField(1),
})
