/**
 * etcdserverpb.KV's Range and RangeStream. A large response is written in slices, as fast as the client reads it: for
 * Range as one message, for RangeStream as a message per slice. Source: etcd 3.7 `rpc.proto`.
 */
import { failure, type Result } from '../../platform/base/index.ts'
import type { RangeSink, Read, Requests } from '../../cluster/member/index.ts'
import { RANGE_REQUEST, rangeStreamParts, type RangeRequest } from '../../protocol/etcd/index.ts'
import { GRPC_STATUS } from '../../protocol/http/index.ts'
import { RELAY_METADATA, TRUST_CLOCKS_METADATA } from '../../protocol/wire/index.ts'
import { validateRange, type RangeRest, type RangeSlice } from '../../storage/mvcc/index.ts'
import type { Call, SlicedResponse, StreamCall, StreamHandler } from '../listener/index.ts'
import { respondWith, header, rejectCall } from './call.ts'
import { toStatus } from './errors.ts'

const USE_RANGE_STREAM = failure('request-too-large', 'the range is too large to forward whole: use RangeStream')

/** Describes a read on behalf of a call. */
export function readOf(
  call: Call | StreamCall,
  request: Read['request'],
  serializable: boolean,
  sink?: RangeSink,
): Read {
  return {
    caller: call,
    request,
    serializable,
    trustsClocks: call.metadata.has(TRUST_CLOCKS_METADATA),
    deadlineMs: call.deadlineMs,
    client: call.client ?? call,
    cancelled: () => call.cancelled,
    hasRoom: (callback) => call.hasRoom?.(callback) ?? true,
    sink,
  }
}

/** Serves a validated Range call. */
export function serveRange(requests: Requests, request: RangeRequest, call: Call): void {
  const sink = request.rangeEnd.length > 0 && call.respondInSlices ? new UnarySink(requests, call) : undefined
  requests.read(readOf(call, request, request.serializable, sink), (result) =>
    sink === undefined ? respondWith(requests, call, result) : sink.end(result),
  )
}

export function rangeStreamHandler(requests: Requests): StreamHandler {
  return (call) => {
    const sink = new StreamSink(requests, call)
    let hasRequest = false
    const refuse = (message: string): void => {
      call.finish({ code: GRPC_STATUS.internal, message })
      sink.resume()
    }
    return {
      onMessage(message) {
        if (hasRequest) return refuse('RangeStream takes one request message, but the client sent a second')
        hasRequest = true
        const request = RANGE_REQUEST.decode(message)
        if (!request.ok) return sink.end(request)
        const valid = validateRange(request.value)
        if (!valid.ok) return sink.end(valid)
        const read = readOf(call, request.value, request.value.serializable, sink)
        return requests.read(read, (result) => sink.end(result))
      },
      onHalfClose() {
        if (!hasRequest) refuse('the client closed the call without sending a request message')
      },
      onWritable: () => sink.resume(),
      onCancel: () => sink.resume(),
    }
  }
}

class Backpressure {
  #waiting: (() => void) | undefined

  whenWritable(callback: () => void): void {
    this.#waiting = callback
  }

  resume(): void {
    const waiting = this.#waiting
    this.#waiting = undefined
    waiting?.()
  }
}

class UnarySink extends Backpressure implements RangeSink {
  readonly needsSize: boolean
  readonly #requests: Requests
  readonly #call: Call
  #response: SlicedResponse | undefined

  constructor(requests: Requests, call: Call) {
    super()
    this.#requests = requests
    this.#call = call
    // A forwarding server would buffer the whole message. It is refused at the first slice, and comes back for a stream.
    this.needsSize = !call.metadata.has(RELAY_METADATA)
  }

  write({ parts, revision, totalBytes }: RangeSlice): boolean {
    if (this.#response !== undefined) return this.#response.write(parts)
    if (totalBytes === undefined) {
      rejectCall(this.#call, USE_RANGE_STREAM)
      return true
    }
    const head = header(this.#requests, revision)
    this.#response = this.#call.respondInSlices?.(head.length + totalBytes, () => this.resume())
    return this.#response?.write([head, ...parts]) ?? true
  }

  end(result: Result<RangeRest>): void {
    if (!result.ok) return rejectCall(this.#call, result.error)
    const { pairs = [], body, revision } = result.value
    if (this.#response === undefined) return this.#call.respond([header(this.#requests, revision), ...pairs, body])
    this.#response.write([...pairs, body])
    return this.#response.end()
  }
}

/**
 * As in etcd, the last message has the header. For a forwarding server the first has it, with the total size, so that
 * the messages concatenate to the response of a Range.
 */
class StreamSink extends Backpressure implements RangeSink {
  readonly needsSize: boolean
  readonly #requests: Requests
  readonly #call: StreamCall
  #hasBegun = false

  constructor(requests: Requests, call: StreamCall) {
    super()
    this.#requests = requests
    this.#call = call
    this.needsSize = call.metadata.has(RELAY_METADATA)
  }

  write({ parts, revision, totalBytes }: RangeSlice): boolean {
    if (this.#hasBegun || totalBytes === undefined) return this.#call.sendParts(rangeStreamParts(parts))
    this.#hasBegun = true
    const head = header(this.#requests, revision)
    return this.#call.sendParts(rangeStreamParts([head, ...parts], head.length + totalBytes))
  }

  end(result: Result<RangeRest>): void {
    if (!result.ok) return this.#call.finish(toStatus(result.error))
    const { pairs = [], body, revision } = result.value
    const parts = [...pairs, body]
    const totalBytes = parts.reduce((sum, part) => sum + part.length, 0)
    if (this.needsSize) this.write({ parts, revision, totalBytes })
    else this.#call.sendParts(rangeStreamParts([header(this.#requests, revision), ...parts]))
    return this.#call.finish({ code: GRPC_STATUS.ok, message: '' })
  }
}
