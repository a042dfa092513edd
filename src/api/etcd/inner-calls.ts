/**
 * In-process RPCs that one service makes to another on a client's behalf. They carry the client's metadata, so they use
 * the same space and user and pass the same authorization.
 */
import { concatBytes, type Result } from '../../platform/base/index.ts'
import type { Call, StreamCall, StreamHandler, UnaryHandler } from '../listener/index.ts'
import {
  RANGE_RESPONSE,
  TXN_RESPONSE,
  WATCH_RESPONSE,
  RANGE_REQUEST,
  TXN_REQUEST,
  WATCH_REQUEST,
  type RangeRequest,
  type RangeResponse,
  type ResponseHeader,
  type TxnRequest,
  type TxnResponse,
  type WatchedEvent,
} from '../../protocol/etcd/index.ts'
import { GRPC_STATUS, type GrpcStatus } from '../../protocol/http/index.ts'
import type { World } from '../../platform/world/index.ts'

export type Handlers = {
  readonly unary: ReadonlyMap<string, UnaryHandler>
  readonly streaming: ReadonlyMap<string, StreamHandler>
}

/**
 * The context of an in-process RPC: the client's own call, or a substitute with its own deadline for cleanup after the
 * client disconnects.
 */
export type CallContext = Pick<StreamCall, 'metadata' | 'commonName' | 'deadlineMs' | 'cancelled'>

export type InnerCalls = {
  /** Makes an in-process unary RPC: `done` gets the response, or `fail` the gRPC error status. */
  ask<T>(
    outer: CallContext,
    method: string,
    message: Uint8Array,
    answered: {
      readonly decode: (bytes: Uint8Array) => Result<T>
      readonly done: (response: T) => void
      readonly fail: Fail
    },
  ): void
  range(outer: CallContext, request: RangeRequest, done: (response: RangeResponse) => void, fail: Fail): void
  txn(outer: CallContext, request: TxnRequest, done: (response: TxnResponse) => void, fail: Fail): void
  /**
   * Opens an in-process gRPC stream. Responses are delivered asynchronously, so that a callback cannot cancel the
   * stream during a send.
   */
  stream(
    outer: CallContext,
    method: string,
    handlers: { readonly onMessage: (message: Uint8Array) => void; readonly onEnd: (status: GrpcStatus) => void },
  ): { readonly send: (message: Uint8Array) => void; readonly cancel: () => void }
  /** Watches a key or range from a revision. Returns a cancel function. */
  watch(
    outer: CallContext,
    range: {
      readonly key: Uint8Array
      readonly rangeEnd: Uint8Array
      readonly startRevision: number
    },
    handlers: {
      readonly onEvents: (events: readonly WatchedEvent[], header: ResponseHeader | undefined) => void
      /** Called when the watch closes, with the code `outOfRange` if its revision was compacted. */
      readonly onEnd: (status: GrpcStatus) => void
    },
  ): () => void
}

export type Fail = (status: GrpcStatus) => void

export function createInnerCalls(world: World, handlers: Handlers): InnerCalls {
  const unary: InnerCalls['ask'] = (outer, method, message, { decode, done, fail }) => {
    const call: Call = {
      metadata: outer.metadata,
      commonName: outer.commonName,
      deadlineMs: outer.deadlineMs,
      get cancelled() {
        return outer.cancelled
      },
      client: outer,
      respond(parts) {
        const response = decode(concatBytes(parts))
        if (response.ok) done(response.value)
        else fail({ code: GRPC_STATUS.internal, message: response.error.message })
      },
      fail: (status) => fail(asUnknown(status)),
      hasRoom: () => true,
    }
    handlers.unary.get(method)?.(message, call)
  }

  const stream: InnerCalls['stream'] = (outer, method, { onMessage, onEnd }) => {
    let isClosed = false
    const later = (deliver: () => void): void => world.endOfTurn(() => (isClosed ? undefined : deliver()))
    const call: StreamCall = {
      metadata: outer.metadata,
      commonName: outer.commonName,
      deadlineMs: outer.deadlineMs,
      get cancelled() {
        return isClosed || outer.cancelled
      },
      send(message) {
        later(() => onMessage(message))
        return true
      },
      sendParts: (parts) => call.send(concatBytes(parts)),
      finish: (status) =>
        later(() => {
          isClosed = true
          onEnd(status)
        }),
      pause() {},
      resume() {},
    }
    const inner = handlers.streaming.get(method)?.(call)
    return {
      send: (message) => inner?.onMessage(message),
      cancel() {
        if (isClosed) return
        isClosed = true
        inner?.onCancel()
      },
    }
  }

  return {
    ask: unary,
    range: (outer, request, done, fail) =>
      unary(outer, '/etcdserverpb.KV/Range', RANGE_REQUEST.encode(request), {
        decode: RANGE_RESPONSE.decode,
        done,
        fail,
      }),
    txn: (outer, request, done, fail) =>
      unary(outer, '/etcdserverpb.KV/Txn', TXN_REQUEST.encode(request), { decode: TXN_RESPONSE.decode, done, fail }),
    stream,
    watch(outer, range, { onEvents, onEnd }) {
      const open = stream(outer, '/etcdserverpb.Watch/Watch', {
        onMessage(message) {
          const response = WATCH_RESPONSE.decode(message)
          if (!response.ok) return
          const { events, header, canceled, cancelReason, compactRevision } = response.value
          if (events.length > 0) onEvents(events, header)
          if (!canceled) return
          open.cancel()
          const code = compactRevision > 0 ? GRPC_STATUS.outOfRange : GRPC_STATUS.unavailable
          onEnd({ code, message: cancelReason })
        },
        onEnd,
      })
      const create = { progressNotify: false, filters: [], prevKv: false, watchId: 0, fragment: false, ...range }
      open.send(WATCH_REQUEST.encode({ type: 'create', create }))
      return open.cancel
    },
  }
}

/** etcd's Lock and Election services keep an error's text but report the code `unknown`. */
function asUnknown(status: GrpcStatus): GrpcStatus {
  return status.message.startsWith('etcdserver: ') ? { ...status, code: GRPC_STATUS.unknown } : status
}

/** Timeout for deleting the lock or election key of a client that has disconnected. */
const CLEANUP_TIMEOUT_MS = 5_000

/** Returns a detached call context, for undoing the work of a client that has disconnected. */
export function cleanupContext(
  world: World,
  { metadata, commonName }: Pick<CallContext, 'metadata' | 'commonName'>,
): CallContext {
  return { metadata, commonName, deadlineMs: world.clock.monotonicMs() + CLEANUP_TIMEOUT_MS, cancelled: false }
}
