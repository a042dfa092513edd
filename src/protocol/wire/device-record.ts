/** The deduplication record of an offline client: the last write batch that an available space accepted from it. */
import type { MessageCodec } from '../etcd/index.ts'
import { bigUint64Field, bytesField, message, repeatedField, stringField, uint64Field } from '../etcd/index.ts'

/** The outcome of one operation. Incrementing a deleted counter or removing nothing gets no write number. */
export type DeviceResult = {
  /** The counter of the write's dot, whose actor id is the batch's `run`. 0 if nothing was written. */
  readonly number: number
  /** Why the offline client's write was rejected. Empty if it was accepted. */
  readonly refusal: string
}

export type DeviceRecord = {
  /** The end user who owns the device id. No other user may use it. */
  readonly person: string
  /** The number of the offline client's last accepted write batch. Batch numbers are gapless and start at 1. */
  readonly number: number
  /** A hash of the batch, which distinguishes a retry from a cloned device's batch with the same number. */
  readonly digest: Uint8Array
  /** The actor id of the server that accepted the batch. */
  readonly run: bigint
  readonly results: readonly DeviceResult[]
}

const RESULT: MessageCodec<DeviceResult> = message('DeviceResult', {
  number: uint64Field(1),
  refusal: stringField(2),
})

export const DEVICE_RECORD: MessageCodec<DeviceRecord> = message('DeviceRecord', {
  person: stringField(1),
  number: uint64Field(2),
  digest: bytesField(3),
  run: bigUint64Field(4),
  results: repeatedField(5, RESULT),
})
