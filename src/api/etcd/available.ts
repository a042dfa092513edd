/** skein.v1.Available: reads and writes the CRDTs of an available space on the local replica. */
import { EMPTY, err, failure, ok, type Done, type Failure, type Result } from '../../platform/base/index.ts'
import type { CrdtType, Operation, ValueName } from '../../replication/crdt/index.ts'
import {
  encodeEntryKey,
  setElementRange,
  MAX_ENTRY_KEY_BYTES,
  latestFirst,
  sumOf,
} from '../../replication/crdt/index.ts'
import type { Call, UnaryHandler } from '../listener/index.ts'
import { LIMITS } from '../../cluster/member/index.ts'
import type { AvailableReplica } from '../../cluster/spaces/index.ts'
import type { AvailableOperation, AvailableReadRequest, AvailableReadResponse, Dot } from '../../protocol/wire/index.ts'
import {
  AVAILABLE_PATHS,
  AVAILABLE_READ,
  AVAILABLE_WRITE,
  DESCRIBE_PATH,
  AVAILABLE_LAG,
  AVAILABLE_READ_RESPONSE,
  AVAILABLE_WRITE_RESPONSE,
  DESCRIBE_RESPONSE,
  FORWARDED_METADATA,
  VALUE_TYPE,
  WRITE_ACTION,
} from '../../protocol/wire/index.ts'
import { rejectCall } from './call.ts'

/** Maximum operations per write request, the same as for a transaction in a strong space. */
const MAX_OPERATIONS = 128
/**
 * Maximum dots per request for read-your-writes. A client sends one for each server incarnation that accepted its
 * writes.
 */
export const MAX_OWN_WRITES = 64
/** Maximum TTL, a few thousand years. Adding a timestamp to it stays within safe integers. */
const MAX_TTL_MS = 2 ** 47
/** Memory budget for one page of set elements: up to 4,000, read in a few milliseconds. */
const PAGE_BYTES = 262_144

export function availableHandlers(replica: AvailableReplica, wallMs: () => number): ReadonlyMap<string, UnaryHandler> {
  const write: UnaryHandler = (bytes, call) => {
    const request = AVAILABLE_WRITE.decode(bytes)
    if (!request.ok) return rejectCall(call, request.error)
    const operations = operationsOf(request.value.operations, bytes.length, Math.max(0, Math.floor(wallMs())))
    if (!operations.ok) return rejectCall(call, operations.error)
    const isRemoval = operations.value.every(({ type }) => type === 'remove')
    const full = isRemoval ? undefined : replica.refusalOfSize(bytes.length)
    if (full !== undefined) return rejectCall(call, full)
    return afterOwnWrites(replica, request.value.own, call, (missing) =>
      writeWithinDisk(replica, call, operations.value, isRemoval ? 0 : bytes.length, (result) => {
        if (!result.ok) return rejectCall(call, result.error)
        const name = result.value
        const respond = (replicas: number): void =>
          call.respond([AVAILABLE_WRITE_RESPONSE.encode({ copies: replicas, name, lacking: missing })])
        return request.value.copies > 1 ? replica.confirm(request.value.copies, respond) : respond(1)
      }),
    )
  }
  const read: UnaryHandler = (bytes, call) => {
    const request = AVAILABLE_READ.decode(bytes)
    if (!request.ok) return rejectCall(call, request.error)
    const valueName = valueNameOf(request.value)
    if (!valueName.ok) return rejectCall(call, valueName.error)
    const { bounded, staleMs, own } = request.value
    return afterOwnWrites(replica, own, call, (missing) => {
      const response = (): void => find(replica, valueName.value, request.value, call, missing)
      if (!bounded) return response()
      return replica.awaitFreshness(staleMs, (fresh) => (fresh.ok ? response() : rejectCall(call, fresh.error)))
    })
  }
  const lag: UnaryHandler = (_bytes, call) =>
    replica.measureLag((replicas) => call.respond([AVAILABLE_LAG.encode({ copies: replicas })]))
  const describe: UnaryHandler = (_bytes, call) => {
    const { clusterId, memberId } = replica
    // An available space has no Raft log, so the `appliedIndex` from which client sessions start is reported as 0.
    const isHere = !call.metadata.has(FORWARDED_METADATA)
    call.respond([DESCRIBE_RESPONSE.encode({ clusterId, memberId, appliedIndex: 0, isHere })])
  }
  return new Map([
    [AVAILABLE_PATHS.write, write],
    [AVAILABLE_PATHS.read, read],
    [AVAILABLE_PATHS.distance, lag],
    [DESCRIBE_PATH, describe],
  ])
}

/**
 * Read-your-writes: waits until the replica has the client's writes. If the wait times out, `proceed` gets the dots
 * still missing.
 */
function afterOwnWrites(
  replica: AvailableReplica,
  own: readonly Dot[] = [],
  call: Call,
  proceed: (missing: readonly Dot[]) => void,
): void {
  if (own.length > MAX_OWN_WRITES) return rejectCall(call, tooManyOwnWrites(own))
  return replica.waitFor(own, call.deadlineMs, (missing) => (call.cancelled ? undefined : proceed(missing)))
}

function writeWithinDisk(
  { diskGuard, isServing, write }: AvailableReplica,
  call: Call,
  operations: readonly Operation[],
  costBytes: number,
  done: Done<Dot | undefined>,
): void {
  const wasServing = isServing()
  diskGuard.admitInOrder(costBytes, (refusal) => {
    if (call.cancelled) return undefined
    if (refusal !== undefined) return done(err(refusal))
    if (wasServing && !isServing()) return done(err(failure('stopping', 'cannot write: this replica is being moved')))
    return write(operations, diskGuard.track(costBytes, done))
  })
}

export function tooManyOwnWrites({ length }: readonly Dot[]): Failure {
  return failure(
    'invalid-request',
    `the read asks to wait for ${length} of the client's own writes, the limit is ${MAX_OWN_WRITES}`,
  )
}

function find(
  replica: AvailableReplica,
  valueName: ValueName,
  { element, after }: AvailableReadRequest,
  call: Call,
  missing: readonly Dot[],
): void {
  const respond = (result: Result<AvailableReadResponse>): void => {
    if (!result.ok) return rejectCall(call, result.error)
    return call.respond([
      AVAILABLE_READ_RESPONSE.encode(missing.length === 0 ? result.value : { ...result.value, lacking: missing }),
    ])
  }
  if (valueName.type !== 'set' || element.length > 0) {
    const entryKey = encodeEntryKey(valueName, valueName.type === 'set' ? element : undefined)
    if (entryKey.length > MAX_ENTRY_KEY_BYTES) return rejectCall(call, tooLong(entryKey))
    return replica.read(entryKey, call, (stored) => {
      if (!stored.ok) return respond(stored)
      const values = latestFirst(stored.value).map(({ bytes, timeMs }) => ({ value: bytes, timeMs }))
      const isOfSet = valueName.type === 'set' && values.length > 0
      return respond(
        ok({ values: isOfSet ? [{ value: element, timeMs: 0 }] : values, sum: sumOf(stored.value), more: false }),
      )
    })
  }
  const interval = setElementRange(valueName, after.length === 0 ? undefined : after)
  if (interval.start.length > MAX_ENTRY_KEY_BYTES + 1) return rejectCall(call, tooLong(interval.start))
  const query = { ...interval, prefixBytes: encodeEntryKey(valueName).length, maxBytes: PAGE_BYTES }
  return replica.list(query, call, (listed) => {
    if (!listed.ok) return respond(listed)
    const values = listed.value.names.map((value) => ({ value, timeMs: 0 }))
    return respond(ok({ values, sum: 0n, more: listed.value.hasMore }))
  })
}

function operationsOf(
  requested: readonly AvailableOperation[],
  sizeBytes: number,
  timeMs: number,
): Result<readonly Operation[]> {
  if (sizeBytes > LIMITS.maxRequestBytes)
    return err(
      failure('request-too-large', `the request has ${sizeBytes} bytes, the limit is ${LIMITS.maxRequestBytes}`),
    )
  if (requested.length > MAX_OPERATIONS)
    return err(
      failure('invalid-request', `${requested.length} operations in one request, the limit is ${MAX_OPERATIONS}`),
    )
  const operations: Operation[] = []
  for (const item of requested) {
    const operation = operationOf(item, timeMs)
    if (!operation.ok) return operation
    operations.push(operation.value)
  }
  return ok(operations)
}

export function operationOf(wireOperation: AvailableOperation, timeMs: number): Result<Operation> {
  const valueName = valueNameOf(wireOperation)
  if (!valueName.ok) return valueName
  const { type } = valueName.value
  const { action, value, amount, ttlMs } = wireOperation
  if (type === 'set' && value.length === 0)
    return err(failure('invalid-request', 'an element of a set must not be empty'))
  const entryKey = encodeEntryKey(valueName.value, type === 'set' ? value : undefined)
  if (entryKey.length > MAX_ENTRY_KEY_BYTES) return err(tooLong(entryKey))
  if (action === WRITE_ACTION.remove) return ok({ type: 'remove', cell: entryKey })
  if (action !== WRITE_ACTION.put)
    return err(failure('invalid-request', `the write to an available space has the unknown action ${action}`))
  if (ttlMs > MAX_TTL_MS)
    return err(failure('invalid-request', `a time to live of ${ttlMs} ms is too long, the limit is ${MAX_TTL_MS} ms`))
  const ends = ttlMs === 0 ? {} : { ttlMs }
  if (type === 'counter') return ok({ type: 'add', cell: entryKey, amount, ...ends })
  return ok({
    type: 'put',
    cell: entryKey,
    timeMs: type === 'set' ? 0 : timeMs,
    bytes: type === 'set' ? EMPTY : value,
    ...ends,
  })
}

const TYPES: ReadonlyMap<number, CrdtType> = new Map([
  [VALUE_TYPE.register, 'register'],
  [VALUE_TYPE.counter, 'counter'],
  [VALUE_TYPE.set, 'set'],
])

function valueNameOf({ type, name, map }: Pick<AvailableOperation, 'type' | 'name' | 'map'>): Result<ValueName> {
  const valueType = TYPES.get(type)
  if (valueType === undefined) return err(failure('invalid-request', `the request names the unknown CRDT type ${type}`))
  if (name.length === 0) return err(failure('invalid-request', 'the name of a value must not be empty'))
  return ok({ type: valueType, name, map })
}

function tooLong(entryKey: Uint8Array): ReturnType<typeof failure> {
  const what = 'the names of a value, its map and its element have'
  return failure('request-too-large', `${what} ${entryKey.length} bytes together, the limit is ${MAX_ENTRY_KEY_BYTES}`)
}
