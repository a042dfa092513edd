/**
 * skein.v1.Devices: accepts writes from offline clients and signs their access tokens. The token in `authorization` is
 * not a user's auth token, so these calls are authorized here and not in `authorization.ts`.
 */
import { sha256 } from '@noble/hashes/sha2.js'
import type { Failure, Result } from '../../platform/base/index.ts'
import { concatBytes, EMPTY, err, failure, memberId, ok, startsWith, utf8 } from '../../platform/base/index.ts'
import type { OfflineBatchResult, OfflineOperation } from '../../replication/crdt/index.ts'
import type { Metadata } from '../../protocol/http/index.ts'
import type { Call, UnaryHandler } from '../listener/index.ts'
import { LIMITS, hasExpired, type TokenClock } from '../../cluster/member/index.ts'
import type { AvailableReplica, ValueUsers } from '../../cluster/spaces/index.ts'
import {
  DEVICE_PUSH,
  DEVICE_TOKEN_REQUEST,
  DEVICE_PATHS,
  DEVICE_PUSH_RESPONSE,
  DEVICE_TOKEN,
  DEVICE_WRITE,
  PUSH_OUTCOME,
  WRITE_ACTION,
  type DevicePushRequest,
  type DevicePushResponse,
  type DeviceToken,
  type DeviceTokenRequest,
  type DeviceWrite,
} from '../../protocol/wire/index.ts'
import { operationOf } from './available.ts'
import { rejectCall } from './call.ts'

export const DEVICE_BYTES = 16
const MAX_WRITES = 128
const MAX_PREFIXES = 64
const MAX_PERSON_BYTES = 256
const MAX_TTL_SECONDS = 366 * 86_400
const DIGEST_BYTES = 16

export type DeviceUsers = Pick<ValueUsers, 'allowed' | 'recheck'>

export function offlineHandlers(
  replica: AvailableReplica,
  users: DeviceUsers,
  clock: TokenClock,
): ReadonlyMap<string, UnaryHandler> {
  const token: UnaryHandler = (bytes, call) => {
    const request = DEVICE_TOKEN_REQUEST.decode(bytes)
    if (!request.ok) return rejectCall(call, request.error)
    const { person, read, write, ttlSeconds } = request.value
    const invalid = validateTokenRequest(request.value)
    if (invalid !== undefined) return rejectCall(call, failure('invalid-request', invalid))
    const caller = users.allowed('read', call)
    const writer = write.length > 0 && caller.ok ? users.allowed('write', call) : caller
    if (!writer.ok) return rejectCall(call, writer.error)
    const { name: user = '', passwordRevision = 0 } = writer.value ?? {}
    const issuedMs = Math.floor(clock.wallMs())
    const endsMs = issuedMs + ttlSeconds * 1_000
    const claims = { life: replica.clusterId, person, read, write, issuedMs, endsMs, user, passwordRevision }
    return call.respond([DEVICE_TOKEN.encode({ token: replica.deviceTokens.sign(claims) })])
  }
  const push: UnaryHandler = (bytes, call) => {
    const request = DEVICE_PUSH.decode(bytes)
    if (!request.ok) return rejectCall(call, request.error)
    const verified = verifyOfflineToken(replica, users, call.metadata, clock)
    const refusal = verified.ok
      ? (refusalOfPerson(verified.value, request.value.person) ?? rejectionOf(request.value, bytes.length))
      : verified.error
    if (!verified.ok || refusal !== undefined)
      return rejectCall(
        call,
        refusal ?? failure('internal', 'the offline client’s token was rejected without a reason'),
      )
    return applyBatch(replica, verified.value, request.value, clock.wallMs(), call)
  }
  return new Map([
    [DEVICE_PATHS.token, token],
    [DEVICE_PATHS.push, push],
  ])
}

/** Verifies the call's offline-client token. Errors: authentication-failed, permission-denied. */
export function verifyOfflineToken(
  replica: Pick<AvailableReplica, 'clusterId' | 'deviceTokens'>,
  users: Pick<DeviceUsers, 'recheck'>,
  metadata: Metadata,
  clock: TokenClock,
): Result<DeviceToken> {
  const text = (metadata.get('authorization') ?? '').replace(/^bearer /i, '')
  const token = text === '' ? undefined : replica.deviceTokens.open(text)
  if (token === undefined) return err(failure('authentication-failed', 'the call has no offline client token'))
  const refusal = refusalOfToken(replica, users, token, clock)
  return refusal === undefined ? ok(token) : err(refusal)
}

export function refusalOfToken(
  replica: Pick<AvailableReplica, 'clusterId'>,
  users: Pick<DeviceUsers, 'recheck'>,
  { life, issuedMs, endsMs, user, passwordRevision, write }: DeviceToken,
  clock: TokenClock,
): Failure | undefined {
  if (life !== replica.clusterId)
    return failure('authentication-failed', 'the offline client’s token is for another space')
  if (hasExpired({ issuedMs, expiresMs: endsMs }, clock.readings()))
    return failure('authentication-failed', 'the offline client’s token has expired')
  const caller = user === '' ? undefined : { name: user, passwordRevision, revision: passwordRevision }
  return users.recheck('read', caller) ?? (write.length > 0 ? users.recheck('write', caller) : undefined)
}

/** Keeps one person's queued offline writes from being pushed under the token of the device's next user. */
export function refusalOfPerson({ person }: DeviceToken, claimedUser: string): Failure | undefined {
  return claimedUser === '' || claimedUser === person
    ? undefined
    : failure(
        'authentication-failed',
        `the token is for the user ${person}, but the offline client belongs to ${claimedUser}`,
      )
}

function validateTokenRequest({ person, read, write, ttlSeconds }: DeviceTokenRequest): string | undefined {
  if (person === '' || utf8(person).length > MAX_PERSON_BYTES)
    return `the user name of an offline client must have 1 to ${MAX_PERSON_BYTES} bytes`
  if (read.length + write.length === 0) return 'a token needs at least one prefix: name `read` or `write`'
  if (read.length + write.length > MAX_PREFIXES) return `a token has at most ${MAX_PREFIXES} prefixes`
  if (ttlSeconds < 1 || ttlSeconds > MAX_TTL_SECONDS) return `ttlSeconds is from 1 to ${MAX_TTL_SECONDS}`
  return undefined
}

function rejectionOf({ device, number, attempt, writes }: DevicePushRequest, sizeBytes: number): Failure | undefined {
  if (sizeBytes > LIMITS.maxRequestBytes)
    return failure('request-too-large', `the request has ${sizeBytes} bytes, the limit is ${LIMITS.maxRequestBytes}`)
  if (writes.length > MAX_WRITES)
    return failure('invalid-request', `${writes.length} writes in one request, the limit is ${MAX_WRITES}`)
  if (device.length !== DEVICE_BYTES || number < 1 || attempt < 1)
    return failure(
      'invalid-request',
      `a batch of offline writes needs a device id of ${DEVICE_BYTES} bytes, and a number and attempt of at least 1; got ${device.length} bytes, ${number} and ${attempt}`,
    )
  return undefined
}

function applyBatch(
  replica: AvailableReplica,
  token: DeviceToken,
  request: DevicePushRequest,
  nowMs: number,
  call: Call,
): void {
  const { life, server, door, attempt, device, number, writes } = request
  const respond = (response: Partial<DevicePushResponse>): void =>
    call.respond([
      DEVICE_PUSH_RESPONSE.encode({
        outcome: PUSH_OUTCOME.taken,
        results: [],
        known: 0,
        whole: false,
        lacking: [],
        alone: false,
        ...response,
      }),
    ])
  if (life !== replica.clusterId) return respond({ outcome: PUSH_OUTCOME.otherLife })
  const isHere = server === replica.memberId
  // While the server that first received this batch still has a replica, only that server can know whether the batch
  // was accepted.
  if (!isHere && server !== 0n && replica.hasReplicaOn(memberId(server)))
    return rejectCall(
      call,
      failure(
        'space-elsewhere',
        'this batch of offline writes was first sent to another server, and must be retried there',
      ),
    )
  const operations = writes.map((write) => allowed(replica, token, write, nowMs))
  const digest = sha256(concatBytes(writes.map((write) => DEVICE_WRITE.encode(write)))).subarray(0, DIGEST_BYTES)
  const { person } = token
  const batch = { device, person, number, digest, door: isHere ? door : undefined, attempt, operations }
  return replica.devices.push(batch, call.deadlineMs, (response) => {
    if (!response.ok) return rejectCall(call, response.error)
    return respond(toPushResponse(response.value))
  })
}

const NOTHING: OfflineOperation['operation'] = { type: 'remove', cell: EMPTY }

/** Validates and authorizes one write. A rejected write does not affect the rest of its batch. */
function allowed(replica: AvailableReplica, token: DeviceToken, write: DeviceWrite, nowMs: number): OfflineOperation {
  const { name, map, seen, own, timeMs, action, value } = write
  // Clamp the write's timestamp to server time: a client clock years ahead would make its values sort as the newest for
  // years.
  const operation = operationOf({ ...write, ttlMs: 0 }, Math.min(timeMs, Math.max(0, Math.floor(nowMs))))
  if (!operation.ok) return { operation: NOTHING, seen: [], own: [], refusal: operation.error.message }
  const first = map.length > 0 ? map : name
  const mayWrite = token.write.some((prefix) => startsWith(first, prefix))
  const full = action === WRITE_ACTION.remove ? undefined : replica.refusalOfSize(value.length)
  const refusal = mayWrite ? full?.message : `${token.person} may not write this`
  return { operation: operation.value as OfflineOperation['operation'], seen, own, refusal }
}

function toPushResponse(response: OfflineBatchResult): Partial<DevicePushResponse> {
  switch (response.type) {
    case 'taken': {
      const results = response.results.map(({ name, refusal = '' }) => ({ run: 0n, number: 0, ...name, refusal }))
      return { results, alone: response.isAlone }
    }
    case 'behind':
      return { outcome: PUSH_OUTCOME.behind, known: response.known, whole: response.isWhole, lacking: response.lacking }
    case 'copied':
      return { outcome: PUSH_OUTCOME.copied }
    default:
      return response satisfies never
  }
}
