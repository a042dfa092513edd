/** skein.v1.Available/Watch: streams the changes of an available space from the local replica. */
import { EMPTY, err, failure, ok, type Failure, type Result, PHRASE } from '../../platform/base/index.ts'
import type { Watching, WatchUpdate, WatchSpec } from '../../replication/crdt/index.ts'
import { MAX_ENTRY_KEY_BYTES, decodeEntryKey, prefixesOf, latestFirst, sumOf } from '../../replication/crdt/index.ts'
import type { StreamHandler } from '../listener/index.ts'
import type { AvailableReplica, ValueUsers } from '../../cluster/spaces/index.ts'
import {
  AVAILABLE_WATCH,
  decodeVector,
  AVAILABLE_WATCH_RESPONSE,
  encodeVector,
  VALUE_TYPE,
  type AvailableChange,
  type AvailableWatchRequest,
  type AvailableWatchResponse,
  type CrdtEntry,
  type Dot,
  type DottedValue,
} from '../../protocol/wire/index.ts'
import { MAX_OWN_WRITES, tooManyOwnWrites } from './available.ts'
import { toStatus } from './errors.ts'

export interface AvailableWatches {
  /**
   * Creates the Watch handler for a replica. Read permission can be revoked, so it is rechecked before each response.
   */
  handler(replica: AvailableReplica, users: Pick<ValueUsers, 'authorizeStream'>): StreamHandler
  /** Closes all watches at shutdown. */
  stop(): void
}

export function createAvailableWatches(): AvailableWatches {
  const open = new Set<(reason: Failure) => void>()
  return {
    handler: (replica, users) => (call) => {
      let watching: Watching | undefined
      let hasRequest = false
      let isClosed = false
      const close = (): boolean => {
        if (isClosed) return false
        isClosed = true
        open.delete(end)
        watching?.close()
        return true
      }
      const end = (reason: Failure): void => {
        if (close()) call.finish(toStatus(reason))
      }
      open.add(end)
      // Resolve the auth token now: it may expire before the client sends its watch request.
      users.authorizeStream(call)
      return {
        onMessage(message) {
          if (hasRequest || isClosed) return
          hasRequest = true
          const spec = specOf(message)
          if (!spec.ok) return end(spec.error)
          const reading = users.authorizeStream(call)
          if (!reading.ok) return end(reading.error)
          const refusalNow = reading.value
          const sendUpdate = (update: WatchUpdate): boolean => {
            const refusal = refusalNow()
            if (refusal === undefined) return call.send(AVAILABLE_WATCH_RESPONSE.encode(toResponse(update)))
            end(refusal)
            return false
          }
          // Wait for the client's own earlier writes, or the watch would report them as new when they replicate here.
          replica.waitFor(spec.value.own, call.deadlineMs, () => {
            if (isClosed) return
            const opened = replica.watch(spec.value, { deliver: sendUpdate, end })
            if (!opened.ok) return end(opened.error)
            watching = opened.value
          })
        },
        onHalfClose() {
          // The client sends a single request and may half-close at once.
        },
        onWritable: () => watching?.resume(),
        onCancel: () => void close(),
      }
    },
    stop() {
      for (const end of Array.from(open)) end(failure('stopping', 'the watch was closed: this server is shutting down'))
    },
  }
}

function specOf(message: Uint8Array): Result<WatchSpec & { readonly own: readonly Dot[] }> {
  const request = AVAILABLE_WATCH.decode(message)
  if (!request.ok) return request
  const { token, existing, own = [] }: AvailableWatchRequest = request.value
  if (own.length > MAX_OWN_WRITES) return err(tooManyOwnWrites(own))
  const after = token.length === 0 ? undefined : decodeVector(token)
  if (after?.ok === false)
    return err(failure('invalid-request', 'the watch cannot resume: its resume token is malformed'))
  const prefixes = prefixesOf(request.value)
  // A watched prefix longer than the key size limit matches nothing, yet would stay in memory while the watch is open.
  const sizeBytes = Math.max(...prefixes.map(({ length }) => length))
  if (sizeBytes > MAX_ENTRY_KEY_BYTES)
    return err(
      failure('invalid-request', `${PHRASE.watchTooLong} ${sizeBytes} bytes, the limit is ${MAX_ENTRY_KEY_BYTES}`),
    )
  return ok({ prefixes, after: after?.value, withExisting: existing, own })
}

function toResponse({ cells, vector, isReset, nowMs }: WatchUpdate): AvailableWatchResponse {
  return {
    changes: cells.flatMap((entry) => changeOf(entry, nowMs) ?? []),
    token: vector === undefined ? EMPTY : encodeVector(vector),
    reset: isReset,
  }
}

function changeOf({ key, held: values }: CrdtEntry, nowMs: number): AvailableChange | undefined {
  const valueName = decodeEntryKey(key)
  if (valueName === undefined) return undefined
  const { type, name, map, element } = valueName
  return {
    type: VALUE_TYPE[type],
    name,
    map,
    element,
    removed: values.length === 0,
    values: type === 'register' ? latestFirst(values).map(({ bytes, timeMs }) => ({ value: bytes, timeMs })) : [],
    sum: type === 'counter' ? sumOf(values) : 0n,
    leftMs: type === 'counter' ? 0 : remainingTtlMs(values, nowMs),
    endingSum: type === 'counter' ? sumOf(values.filter(({ endsMs }) => endsMs !== undefined)) : 0n,
  }
}

/** Remaining TTL in milliseconds, or 0 if the key has no value or a value without expiry. */
function remainingTtlMs(values: readonly DottedValue[], nowMs: number): number {
  if (values.length === 0 || values.some(({ endsMs }) => endsMs === undefined)) return 0
  return Math.max(1, Math.ceil(Math.max(...values.map(({ endsMs = 0 }) => endsMs)) - nowMs))
}
