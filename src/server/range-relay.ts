/**
 * Forwards a large Range without buffering it: asks the replica for a RangeStream, and writes its messages to the
 * client as the slices of one response. The client's backpressure reaches the replica.
 */
import type { OpenStream } from '../client/rpc/index.ts'
import type { Call, SlicedResponse } from '../api/listener/index.ts'
import { toStatus } from '../api/etcd/index.ts'
import { RANGE_STREAM_RESPONSE } from '../protocol/etcd/index.ts'
import { GRPC_STATUS, type GrpcStatus } from '../protocol/http/index.ts'
import type { ForwardCallbacks } from './stream-route.ts'

export type RangeRelay = {
  readonly call: Call
  /** The encoded RangeRequest. */
  readonly message: Uint8Array
  /** Opens a RangeStream to the replica. Returns a cancel function. */
  readonly open: (opened: (stream: OpenStream) => void, callbacks: ForwardCallbacks) => () => void
  /** The replica's response to the Range. It stands if the replica is too old to have RangeStream. */
  readonly refusal: GrpcStatus
  /** Called if nothing was sent to the client, and another replica may be tried. */
  readonly onElsewhere: () => void
}

export function relayRange({ call, message, open, refusal, onElsewhere }: RangeRelay): void {
  let upstream: OpenStream | undefined
  let response: SlicedResponse | undefined
  const onWritable = (): void => (call.cancelled ? cancel() : upstream?.resume())
  const opened = (stream: OpenStream): void => {
    upstream = stream
    stream.send(message)
    stream.halfClose()
  }
  const cancel = open(opened, {
    onMessage(bytes) {
      const slice = RANGE_STREAM_RESPONSE.decode(bytes)
      if (!slice.ok) call.fail(toStatus(slice.error))
      if (!slice.ok || call.cancelled) return cancel()
      response ??= call.respondInSlices?.(slice.value.totalBytes, onWritable)
      if (response?.write([slice.value.rangeResponse]) === false) upstream?.pause()
    },
    onWritable() {},
    onElsewhere,
    onEnd(status) {
      if (response !== undefined) return status.code === GRPC_STATUS.ok ? response.end() : call.fail(status)
      const lacksRangeStream = status.code === GRPC_STATUS.unimplemented || status.code === GRPC_STATUS.ok
      return call.fail(lacksRangeStream ? refusal : status)
    },
  })
}
