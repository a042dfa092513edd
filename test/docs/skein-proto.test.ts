/**
 * Checks the published docs/skein.proto against Skein's codecs: messages with every field set must round-trip between
 * protobufjs and Skein.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { loadSync, type MethodDefinition, type ServiceDefinition } from '@grpc/proto-loader'
import type { Result } from '../../src/platform/base/index.ts'
import * as wire from '../../src/protocol/wire/index.ts'

type Field = {
  readonly name: string
  readonly label: string
  readonly type: string
  readonly typeName: string
}
type Described = { readonly type: { readonly name: string; readonly field: readonly Field[] } }
type Again = (bytes: Uint8Array) => Uint8Array | undefined

function again<T>(decode: (bytes: Uint8Array) => Result<T>, encode: (message: T) => Uint8Array): Again {
  return (bytes) => {
    const read = decode(bytes)
    return read.ok ? encode(read.value) : undefined
  }
}

const file = fileURLToPath(new URL('../../../docs/skein.proto', import.meta.url))
const loaded = loadSync(file, { longs: String })
const services = ['Available', 'Devices', 'Spaces', 'Files', 'Store', 'Server', 'Scaling']
const methods = services.flatMap((name) =>
  Object.values(loaded[`skein.v1.${name}`] as ServiceDefinition as Record<string, MethodDefinition<object, object>>),
)

const CODECS: Readonly<Record<string, Again>> = {
  SetVotersRequest: again(wire.SET_VOTERS_REQUEST.decode, wire.SET_VOTERS_REQUEST.encode),
  AvailableWriteRequest: again(wire.AVAILABLE_WRITE.decode, wire.AVAILABLE_WRITE.encode),
  AvailableWriteResponse: again(wire.AVAILABLE_WRITE_RESPONSE.decode, wire.AVAILABLE_WRITE_RESPONSE.encode),
  AvailableReadRequest: again(wire.AVAILABLE_READ.decode, wire.AVAILABLE_READ.encode),
  AvailableReadResponse: again(wire.AVAILABLE_READ_RESPONSE.decode, wire.AVAILABLE_READ_RESPONSE.encode),
  AvailableWatchRequest: again(wire.AVAILABLE_WATCH.decode, wire.AVAILABLE_WATCH.encode),
  AvailableWatchResponse: again(wire.AVAILABLE_WATCH_RESPONSE.decode, wire.AVAILABLE_WATCH_RESPONSE.encode),
  AvailableDistanceResponse: again(wire.AVAILABLE_LAG.decode, wire.AVAILABLE_LAG.encode),
  ExchangeFrame: again(wire.EXCHANGE_FRAME.decode, wire.EXCHANGE_FRAME.encode),
  DevicePushRequest: again(wire.DEVICE_PUSH.decode, wire.DEVICE_PUSH.encode),
  DevicePushResponse: again(wire.DEVICE_PUSH_RESPONSE.decode, wire.DEVICE_PUSH_RESPONSE.encode),
  DevicePullRequest: again(wire.DEVICE_PULL.decode, wire.DEVICE_PULL.encode),
  DevicePullResponse: again(wire.DEVICE_PULL_RESPONSE.decode, wire.DEVICE_PULL_RESPONSE.encode),
  DeviceTokenRequest: again(wire.DEVICE_TOKEN_REQUEST.decode, wire.DEVICE_TOKEN_REQUEST.encode),
  DeviceTokenResponse: again(wire.DEVICE_TOKEN.decode, wire.DEVICE_TOKEN.encode),
  ScalingStatusRequest: again(wire.SCALING_STATUS_REQUEST.decode, wire.SCALING_STATUS_REQUEST.encode),
  SetPolicyRequest: again(wire.SET_POLICY_REQUEST.decode, wire.SET_POLICY_REQUEST.encode),
  ScalingStatus: again(wire.SCALING_STATUS.decode, wire.SCALING_STATUS.encode),
  CreateSpaceRequest: again(wire.CREATE_SPACE_REQUEST.decode, wire.CREATE_SPACE_REQUEST.encode),
  CreateWideRequest: again(wire.CREATE_SHARDED_REQUEST.decode, wire.CREATE_SHARDED_REQUEST.encode),
  CutSpaceRequest: again(wire.SPLIT_SPACE_REQUEST.decode, wire.SPLIT_SPACE_REQUEST.encode),
  DeleteSpaceRequest: again(wire.DELETE_SPACE_REQUEST.decode, wire.DELETE_SPACE_REQUEST.encode),
  ListSpacesRequest: again(wire.LIST_SPACES_REQUEST.decode, wire.LIST_SPACES_REQUEST.encode),
  PartsRequest: again(wire.SHARDS_REQUEST.decode, wire.SHARDS_REQUEST.encode),
  MoveSpaceRequest: again(wire.MOVE_SPACE_REQUEST.decode, wire.MOVE_SPACE_REQUEST.encode),
  DrainRequest: again(wire.DRAIN_REQUEST.decode, wire.DRAIN_REQUEST.encode),
  LeadSpaceRequest: again(wire.LEAD_SPACE_REQUEST.decode, wire.LEAD_SPACE_REQUEST.encode),
  AllowRequest: again(wire.ALLOW_REQUEST.decode, wire.ALLOW_REQUEST.encode),
  SpaceUsersRequest: again(wire.SPACE_USERS_REQUEST.decode, wire.SPACE_USERS_REQUEST.encode),
  SpaceUsersResponse: again(wire.SPACE_USERS_RESPONSE.decode, wire.SPACE_USERS_RESPONSE.encode),
  SpacesResponse: again(wire.SPACES_RESPONSE.decode, wire.SPACES_RESPONSE.encode),
  FilesRequest: again(wire.OBJECT_ADMIN_REQUEST.decode, wire.OBJECT_ADMIN_REQUEST.encode),
  FilesResponse: again(wire.OBJECT_ADMIN_RESPONSE.decode, wire.OBJECT_ADMIN_RESPONSE.encode),
  QuotaResponse: again(wire.OBJECT_QUOTA_RESPONSE.decode, wire.OBJECT_QUOTA_RESPONSE.encode),
  CheckFilesRequest: again(wire.CHECK_OBJECTS_REQUEST.decode, wire.CHECK_OBJECTS_REQUEST.encode),
  CheckFilesResponse: again(wire.CHECK_OBJECTS_RESPONSE.decode, wire.CHECK_OBJECTS_RESPONSE.encode),
  ScrubRequest: again(wire.SCRUB_REQUEST.decode, wire.SCRUB_REQUEST.encode),
  ScrubResponse: again(wire.SCRUB_RESPONSE.decode, wire.SCRUB_RESPONSE.encode),
  KeepRequest: again(wire.VERSIONING_REQUEST.decode, wire.VERSIONING_REQUEST.encode),
  KeepResponse: again(wire.VERSIONING_RESPONSE.decode, wire.VERSIONING_RESPONSE.encode),
  UndeleteRequest: again(wire.UNDELETE_REQUEST.decode, wire.UNDELETE_REQUEST.encode),
  UndeleteResponse: again(wire.UNDELETE_RESPONSE.decode, wire.UNDELETE_RESPONSE.encode),
  ListFilesRequest: again(wire.LIST_OBJECTS_REQUEST.decode, wire.LIST_OBJECTS_REQUEST.encode),
  ListFilesResponse: again(wire.LIST_OBJECTS_RESPONSE.decode, wire.LIST_OBJECTS_RESPONSE.encode),
  MeasureRequest: again(wire.MEASURE_REQUEST.decode, wire.MEASURE_REQUEST.encode),
  MeasureResponse: again(wire.MEASURE_RESPONSE.decode, wire.MEASURE_RESPONSE.encode),
  AddressRequest: again(wire.PRESIGN_REQUEST.decode, wire.PRESIGN_REQUEST.encode),
  AddressResponse: again(wire.PRESIGN_RESPONSE.decode, wire.PRESIGN_RESPONSE.encode),
  ObjectVersionsRequest: again(wire.OBJECT_VERSIONS_REQUEST.decode, wire.OBJECT_VERSIONS_REQUEST.encode),
  ObjectVersionsResponse: again(wire.OBJECT_VERSIONS_RESPONSE.decode, wire.OBJECT_VERSIONS_RESPONSE.encode),
  DeleteObjectRequest: again(wire.DELETE_OBJECT_REQUEST.decode, wire.DELETE_OBJECT_REQUEST.encode),
  DeleteObjectsRequest: again(wire.DELETE_OBJECTS_REQUEST.decode, wire.DELETE_OBJECTS_REQUEST.encode),
  PublicAccessRequest: again(wire.PUBLIC_ACCESS_REQUEST.decode, wire.PUBLIC_ACCESS_REQUEST.encode),
  PublicAccessResponse: again(wire.PUBLIC_ACCESS_RESPONSE.decode, wire.PUBLIC_ACCESS_RESPONSE.encode),
  HistoryRequest: again(wire.HISTORY_REQUEST.decode, wire.HISTORY_REQUEST.encode),
  HistoryResponse: again(wire.HISTORY_RESPONSE.decode, wire.HISTORY_RESPONSE.encode),
  IdentifyResponse: again(wire.IDENTIFY_RESPONSE.decode, wire.IDENTIFY_RESPONSE.encode),
  DescribeResponse: again(wire.DESCRIBE_RESPONSE.decode, wire.DESCRIBE_RESPONSE.encode),
}

/** A message with another value in every field. */
function filled({ type }: Described, seed = 1): object {
  return Object.fromEntries(
    type.field.map((field, at) => {
      const value = valueOf(field, seed * 10 + at)
      return [
        field.name.replaceAll(/_(\w)/g, (_, letter: string) => letter.toUpperCase()),
        field.label === 'LABEL_REPEATED' ? [value, value] : value,
      ]
    }),
  )
}

function valueOf({ type, typeName }: Field, seed: number): unknown {
  if (type === 'TYPE_MESSAGE') return filled(loaded[`skein.v1.${typeName}`] as unknown as Described, seed)
  if (type === 'TYPE_ENUM') return 1
  if (type === 'TYPE_BOOL') return true
  if (type === 'TYPE_STRING') return `text${seed}`
  if (type === 'TYPE_BYTES') return Buffer.from([seed % 256, 0, 255])
  return String(seed)
}

test('the .proto file and the servers have the same methods', () => {
  const paths = [
    ...Object.values(wire.AVAILABLE_PATHS),
    ...Object.values(wire.DEVICE_PATHS),
    ...Object.values(wire.SPACE_PATHS),
    ...Object.values(wire.OBJECT_PATHS),
    ...Object.values(wire.SCALING_PATHS),
    wire.HISTORY_PATH,
    wire.DESCRIBE_PATH,
    wire.IDENTIFY_PATH,
    wire.FINISH_UPGRADE_PATH,
    wire.SET_VOTERS_PATH,
  ]
  assert.deepEqual(methods.map(({ path }) => path).sort(), paths.sort())
})

test('the .proto file’s messages match the servers’ field by field', () => {
  const seen = new Set<string>()
  for (const method of methods)
    for (const [described, serialize] of [
      [method.requestType, method.requestSerialize],
      [method.responseType, method.responseSerialize],
    ] as const) {
      const message = described as unknown as Described
      const { name, field } = message.type
      if (field.length === 0 || seen.has(name)) continue
      seen.add(name)
      const codec = CODECS[name]
      assert.ok(codec !== undefined, name)
      const bytes = serialize(filled(message))
      assert.deepEqual(Buffer.from(codec(bytes) ?? []), bytes, name)
    }
  assert.deepEqual([...seen].sort(), Object.keys(CODECS).sort())
})
