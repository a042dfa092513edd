/**
 * Builds etcd responses from pre-encoded parts, for the hot path. A range response copies its KeyValues as stored, and
 * the header (field 1 of every response) is prepended to an encoded body.
 */
import { concatBytes, EMPTY } from '../../platform/base/index.ts'
import { KEY_VALUE, RESPONSE_HEADER } from './etcd-kv.ts'
import { TAKEN_JOB, TAKE_RESPONSE } from './etcd-txn.ts'
import type { KeyValue, ResponseHeader, TakeResponse } from './etcd-types.ts'
import { ProtobufWriter, varintSize, writeVarint } from './protobuf-writer.ts'

const PREV_KV_TAG = 0x12
const PREV_KVS_TAG = 0x1a
const DELETED_TAG = 0x10
const IS_PACKED = Uint8Array.of(0x18, 1)

/** The encoded size of a length-delimited protobuf field with a one-byte tag and a body of `length` bytes. */
function fieldSize(length: number): number {
  return 1 + varintSize(length) + length
}

function writeField(target: Uint8Array, at: number, tag: number, body: Uint8Array): number {
  target[at] = tag
  const offset = writeVarint(target, at + 1, body.length)
  target.set(body, offset)
  return offset + body.length
}

function writeHeaderField(writer: ProtobufWriter, header: ResponseHeader): void {
  writer.tag(1, 2)
  RESPONSE_HEADER.write(writer, header)
}

/** Encodes a ResponseHeader as protobuf field 1, which precedes the body of any response. */
export function encodeHeaderField(header: ResponseHeader): Uint8Array {
  return ProtobufWriter.encode(header, writeHeaderField)
}

/** Prepends the ResponseHeader to an encoded response body. */
export function withHeader(header: ResponseHeader, body: Uint8Array): Uint8Array {
  const field = encodeHeaderField(header)
  const whole = new Uint8Array(field.length + body.length)
  whole.set(field)
  whole.set(body, field.length)
  return whole
}

/** Encodes a PutResponse without its header. The previous KeyValue is encoded already. */
export function encodePutBody(prevKv: Uint8Array | undefined): Uint8Array {
  if (prevKv === undefined) return EMPTY
  const body = new Uint8Array(fieldSize(prevKv.length))
  writeField(body, 0, PREV_KV_TAG, prevKv)
  return body
}

/** Encodes the `prev_kvs` fields of a DeleteRangeResponse from encoded KeyValues. */
export function encodePrevKvs(kvs: readonly Uint8Array[]): Uint8Array {
  let size = 0
  for (const kv of kvs) size += fieldSize(kv.length)
  const fields = new Uint8Array(size)
  let at = 0
  for (const kv of kvs) at = writeField(fields, at, PREV_KVS_TAG, kv)
  return fields
}

/** Encodes a DeleteRangeResponse without its header. `prevKvs` are results of `encodePrevKvs`. */
export function encodeDeleteRangeBody(deleted: number, prevKvs: readonly Uint8Array[]): Uint8Array {
  if (deleted === 0) return concatBytes(prevKvs)
  const head = new Uint8Array(1 + varintSize(deleted))
  head[0] = DELETED_TAG
  writeVarint(head, 1, deleted)
  return prevKvs.length === 0 ? head : concatBytes([head, ...prevKvs])
}

/** Encodes a TakeResponse (claimed queue jobs). Each job and its attempt record (`about`) are encoded KeyValues. */
export function encodeTakeBody(
  jobs: readonly {
    readonly job: Uint8Array
    readonly about: Uint8Array | undefined
    readonly isPacked?: boolean
    readonly createdMs?: number | undefined
  }[],
  rest: Omit<TakeResponse, 'jobs'>,
): Uint8Array {
  const parts = jobs.map(({ job, about, isPacked, createdMs }) => {
    const packed = isPacked === true ? IS_PACKED : EMPTY
    const flag = createdMs === undefined ? packed : concatBytes([packed, TAKEN_JOB.encode({ createdMs })])
    const size = fieldSize(job.length) + (about === undefined ? 0 : fieldSize(about.length)) + flag.length
    return { job, about, flag, size }
  })
  const tail = TAKE_RESPONSE.encode({ ...rest, jobs: [] })
  const body = new Uint8Array(parts.reduce((sum, { size }) => sum + fieldSize(size), tail.length))
  let at = 0
  for (const { job, about, flag, size } of parts) {
    body[at] = KEY_TAG
    at = writeField(body, writeVarint(body, at + 1, size), KEY_TAG, job)
    if (about !== undefined) at = writeField(body, at, PREV_KV_TAG, about)
    body.set(flag, at)
    at += flag.length
  }
  body.set(tail, at)
  return body
}

export type ResponseKind = 'range' | 'put' | 'deleteRange' | 'txn' | 'take' | 'enqueue' | 'packed'
/** Protobuf tags of ResponseOp's fields. Those of Skein's operations have two bytes: the one listed here, then 1. */
const RESPONSE_TAG: Readonly<Record<ResponseKind, number>> = {
  range: 0x0a,
  put: 0x12,
  deleteRange: 0x1a,
  txn: 0x22,
  take: 0x82,
  enqueue: 0x8a,
  packed: 0x92,
}
const hasLongTag = (kind: ResponseKind): boolean => RESPONSE_TAG[kind] >= 0x80

/** One response of a transaction, encoded with a header of its own. */
export type EncodedResponseOp = { readonly kind: ResponseKind; readonly response: Uint8Array }

/** Encodes a TxnResponse without its header, from encoded responses. */
export function encodeTxnBody(succeeded: boolean, responses: readonly EncodedResponseOp[]): Uint8Array {
  let size = succeeded ? 2 : 0
  const sizeOf = ({ kind, response }: EncodedResponseOp): number =>
    fieldSize(response.length) + (hasLongTag(kind) ? 1 : 0)
  for (const response of responses) size += fieldSize(sizeOf(response))
  if (size === 0) return EMPTY
  const body = new Uint8Array(size)
  let at = 0
  if (succeeded) {
    body[at++] = 0x10
    body[at++] = 1
  }
  for (const operation of responses) {
    const { kind, response } = operation
    body[at++] = 0x1a
    at = writeVarint(body, at, sizeOf(operation))
    if (hasLongTag(kind)) body[at++] = RESPONSE_TAG[kind]
    at = writeField(body, at, hasLongTag(kind) ? 1 : RESPONSE_TAG[kind], response)
  }
  return body
}

/**
 * Encodes a KeyValue in canonical form: fields are in order and zeros are left out. `lead` bytes of zeros come before
 * it. Every put needs this, so it is written for speed.
 */
export function encodeKeyValue(kv: KeyValue, lead: number = 0): Uint8Array {
  if (kv.lease !== 0n || kv.createRevision < 0 || kv.modRevision < 0 || kv.version < 0) {
    const encoded = KEY_VALUE.encode(kv)
    if (lead === 0) return encoded
    const led = new Uint8Array(lead + encoded.length)
    led.set(encoded, lead)
    return led
  }
  const { key, value } = kv
  const size =
    lead +
    (key.length > 0 ? fieldSize(key.length) : 0) +
    numberSize(kv.createRevision) +
    numberSize(kv.modRevision) +
    numberSize(kv.version) +
    (value.length > 0 ? fieldSize(value.length) : 0)
  const bytes = new Uint8Array(size)
  let at = key.length > 0 ? writeField(bytes, lead, KEY_TAG, key) : lead
  at = writeNumber(bytes, at, CREATE_TAG, kv.createRevision)
  at = writeNumber(bytes, at, MOD_TAG, kv.modRevision)
  at = writeNumber(bytes, at, VERSION_TAG, kv.version)
  if (value.length > 0) writeField(bytes, at, VALUE_TAG, value)
  return bytes
}

const KEY_TAG = 0x0a
const CREATE_TAG = 0x10
const MOD_TAG = 0x18
const VERSION_TAG = 0x20
const VALUE_TAG = 0x2a

/** The field offsets and numeric fields of an encoded KeyValue, readable without further allocation. */
export type KeyValueLayout = {
  readonly keyFrom: number
  readonly keyEnd: number
  readonly createRevision: number
  readonly modRevision: number
  readonly version: number
  /** Offset of the value's protobuf field, including tag and length. The field is empty if there is no value. */
  readonly valueFieldFrom: number
  readonly valueFrom: number
  readonly valueEnd: number
}

/** Parses the output of `encodeKeyValue`, starting at `from`. It does no validation, so never pass untrusted bytes. */
export function layoutOfKeyValue(bytes: Uint8Array, from: number): KeyValueLayout {
  let at = from
  let keyFrom = from
  let createRevision = 0
  let modRevision = 0
  let version = 0
  if (bytes[at] === KEY_TAG) {
    const length = varintAt(bytes, at + 1)
    keyFrom = at + 1 + varintSize(length)
    at = keyFrom + length
  }
  const keyEnd = at
  if (bytes[at] === CREATE_TAG) {
    createRevision = varintAt(bytes, at + 1)
    at += 1 + varintSize(createRevision)
  }
  if (bytes[at] === MOD_TAG) {
    modRevision = varintAt(bytes, at + 1)
    at += 1 + varintSize(modRevision)
  }
  if (bytes[at] === VERSION_TAG) {
    version = varintAt(bytes, at + 1)
    at += 1 + varintSize(version)
  }
  const valueFieldFrom = at
  let valueFrom = at
  if (bytes[at] === VALUE_TAG) {
    const length = varintAt(bytes, at + 1)
    valueFrom = at + 1 + varintSize(length)
    at = valueFrom + length
  }
  return { keyFrom, keyEnd, createRevision, modRevision, version, valueFieldFrom, valueFrom, valueEnd: at }
}

function varintAt(bytes: Uint8Array, from: number): number {
  let value = 0
  let scale = 1
  for (let at = from; ; at++) {
    const byte = bytes[at] as number
    value += (byte & 0x7f) * scale
    if (byte < 0x80) return value
    scale *= 0x80
  }
}

function numberSize(value: number): number {
  return value === 0 ? 0 : 1 + varintSize(value)
}

function writeNumber(target: Uint8Array, at: number, tag: number, value: number): number {
  if (value === 0) return at
  target[at] = tag
  return writeVarint(target, at + 1, value)
}
