/**
 * Translates a JSON gateway request into a gRPC call, so that the same checks, metrics and limits apply.
 * Source: grpc-gateway 1.11 `runtime/handler.go`, `runtime/errors.go`, as used by etcd 3.4.
 */
import type { HttpExchange, HttpRequest, Metadata } from '../../protocol/http/index.ts'
import { GRPC_STATUS, parseTimeout } from '../../protocol/http/index.ts'
import { JsonStreamSplitter } from '../../protocol/etcd/index.ts'
import { createDeadlines } from './deadlines.ts'
import { createGatewayResponse } from './gateway-response.ts'
import { OpenStream, OpenUnary, type CallHost, type OpenCall } from './open-call.ts'
import type { SessionContext } from './session.ts'
import type { GatewayRoute, HttpOutput } from './types.ts'

/** A JSON body may be this many times the protobuf size limit: base64 adds a third, plus field names and whitespace. */
const JSON_SIZE = 2

export function openGatewayCall(
  { world, limits, services, methods, counters, origin }: Omit<SessionContext, 'connection'>,
  route: GatewayRoute,
  request: HttpRequest,
  out: HttpOutput,
): HttpExchange {
  const arrivedMs = world.clock.monotonicMs()
  const method = methods.get(route.path)
  const documents = new JsonStreamSplitter()
  const calls = new Map<number, OpenCall>()
  const deadlines = createDeadlines(world.clock, calls)
  let call: OpenCall | undefined
  const response = createGatewayResponse(world, route, out)
  /**
   * True once no more request messages are accepted: the single request has arrived, or the client sent a malformed
   * message.
   */
  let isInputClosed = false

  const host: CallHost = {
    machine: response,
    nowMs: () => world.clock.monotonicMs(),
    // As in etcd, a client certificate does not authenticate gateway requests; they need a token.
    commonName: undefined,
    origin,
    tracing: world.tracing,
    mark() {},
    onOver() {
      calls.clear()
      deadlines.stop()
      counters.openCalls--
    },
    hasRoom: (callback) => out.hasRoom(callback),
  }

  /** Starts the gRPC call on first use. Returns undefined if the request was rejected instead. */
  const open = (): OpenCall | undefined => {
    if (call !== undefined || response.isFinished) return call
    if (services.refusal !== undefined || method === undefined) {
      response.fail(
        services.refusal?.() ?? { code: GRPC_STATUS.unimplemented, message: `unknown method ${route.path}` },
      )
      return undefined
    }
    const timeout = request.fields.get('grpc-timeout')
    const timeoutMs = timeout === undefined ? undefined : parseTimeout(timeout)
    const deadlineMs = timeoutMs === undefined ? Number.POSITIVE_INFINITY : arrivedMs + timeoutMs
    const grpcCall = { id: 0, path: route.path, metadata: metadataOf(request.fields, route.metadata), timeoutMs }
    method.counters.started++
    counters.calls++
    counters.openCalls++
    if (method.type === 'unary') call = new OpenUnary(host, grpcCall, deadlineMs, arrivedMs, method)
    else {
      const stream = new OpenStream(host, grpcCall, deadlineMs, method.counters)
      call = stream
      stream.begin(method.handler)
    }
    calls.set(0, call)
    deadlines.watch(deadlineMs)
    return call
  }

  const refuse = (reason: string): void => {
    isInputClosed = true
    // A malformed message in mid-stream only half-closes the call.
    if (call !== undefined) call.onHalfClose()
    else
      response.fail({
        code: route.isClientStreaming ? GRPC_STATUS.unknown : GRPC_STATUS.invalidArgument,
        message: reason,
      })
  }

  const deliver = (json: string): boolean => {
    const message = route.toMessage(json)
    if (!message.ok) refuse(message.error.message)
    else if (message.value.length > limits.maxMessageBytes) {
      const sizes = `${message.value.length} vs. ${limits.maxMessageBytes}`
      response.fail({
        code: GRPC_STATUS.resourceExhausted,
        message: `grpc: received message larger than max (${sizes})`,
      })
    } else open()?.onMessage(message.value)
    isInputClosed ||= !route.isClientStreaming
    return !isInputClosed && !response.isFinished
  }

  return {
    isOpenEnded: route.isClientStreaming,
    onBody(bytes) {
      if (isInputClosed || response.isFinished) return
      documents.push(bytes, deliver)
      if (documents.heldBytes <= limits.maxMessageBytes * JSON_SIZE) return
      response.fail({
        code: GRPC_STATUS.resourceExhausted,
        message: `the body is larger than ${documents.heldBytes} bytes`,
      })
    },
    onBodyEnd() {
      if (response.isFinished) return
      const rest = isInputClosed ? undefined : documents.end()
      if (rest !== undefined) deliver(rest)
      else if (!isInputClosed && !route.isClientStreaming) deliver('null')
      if (!response.isFinished && !(isInputClosed && route.isClientStreaming)) open()?.onHalfClose()
    },
    onWritable() {
      if (!response.writeMore()) call?.onWritable()
    },
    onCancel() {
      response.isFinished = true
      call?.onCancel()
    },
  }
}

/**
 * Builds gRPC metadata from HTTP headers: `authorization` holds the auth token, and `grpc-metadata-NAME` any other
 * entry.
 */
function metadataOf(fields: HttpRequest['fields'], routeMetadata: Metadata = new Map()): Metadata {
  const metadata = new Map(routeMetadata)
  const token = fields.get('authorization')
  if (token !== undefined) metadata.set('authorization', token).set('token', token)
  for (const [name, value] of fields)
    if (name.startsWith('grpc-metadata-')) metadata.set(name.slice('grpc-metadata-'.length), value)
  return metadata
}
