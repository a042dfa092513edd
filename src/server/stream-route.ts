/**
 * Routes one client stream to the local replica of its space or to a remote one. The first server that responds keeps
 * the stream. Backpressure reaches the client, so this server buffers little.
 */
import { failure, type Failure } from '../platform/base/index.ts'
import type { OpenStream } from '../client/rpc/index.ts'
import { toStatus } from '../api/etcd/index.ts'
import type { StreamCall, StreamHandler, StreamHandlers } from '../api/listener/index.ts'
import type { Address, World } from '../platform/world/index.ts'
import type { GrpcStatus } from '../protocol/http/index.ts'

/** Retry interval while a new space's replicas start up. */
export const PAUSE_MS = 25
/** Limits on the client's messages and bytes that are buffered until a server with a replica responds. */
const MAX_BUFFERED = 64
const MAX_BUFFERED_BYTES = 262_144

/** Callbacks of a forwarded stream. */
export type ForwardCallbacks = {
  readonly onMessage: (message: Uint8Array) => void
  /** Called when the stream is writable again after `send` returned false. */
  readonly onWritable: () => void
  /** Called if the target server has no replica or is unreachable, and has sent no response. */
  readonly onElsewhere: () => void
  readonly onEnd: (status: GrpcStatus) => void
}

export type StreamTarget =
  | { readonly type: 'here'; readonly serve: StreamHandler }
  | { readonly type: 'elsewhere'; readonly servers: readonly Address[] }
  | { readonly type: 'refused'; readonly why: Failure }

export type StreamRoute = {
  readonly world: Pick<World, 'clock' | 'endOfTurn'>
  readonly call: StreamCall
  /** Deadline for finding a server with a replica of the stream's space. */
  readonly untilMs: number
  /** Functions that close each stream that is forwarded or still being routed, for use at shutdown. */
  readonly openStreams: Set<() => void>
  readonly resolve: (decided: (target: StreamTarget) => void) => void
  /** Orders the servers to try. */
  readonly rank: (servers: readonly Address[]) => readonly Address[]
  /** Forwards the stream to another server. Returns a cancel function. */
  readonly forwardTo: (server: Address, opened: (stream: OpenStream) => void, callbacks: ForwardCallbacks) => () => void
  /** The error for the client if no server accepts the stream. */
  readonly unreachableError: () => Failure
}

export function routeStream({
  world,
  call,
  untilMs,
  openStreams,
  resolve,
  rank,
  forwardTo,
  unreachableError,
}: StreamRoute): StreamHandlers {
  /** The client's messages so far, replayed to each candidate server until one responds. */
  let buffered: Uint8Array[] | undefined = []
  let bufferedBytes = 0
  let isHalfClosed = false
  let isClosed = false
  /** True while the server to which the stream is forwarded applies backpressure. */
  let isRemoteFull = false
  /** True while reading from the client is paused. */
  let isPaused = false
  let localHandlers: StreamHandlers | undefined
  let remote: OpenStream | undefined
  let cancel: (() => void) | undefined

  const close = (): void => {
    isClosed = true
    cancel?.()
    openStreams.delete(stop)
  }
  const finish = (why: Failure): void => {
    close()
    call.finish(toStatus(why))
  }
  const stop = (): void => finish(failure('stopping', 'the stream was closed: this server is shutting down'))
  openStreams.add(stop)

  const updateBackpressure = (): void => {
    const isBufferFull =
      buffered !== undefined && (buffered.length >= MAX_BUFFERED || bufferedBytes >= MAX_BUFFERED_BYTES)
    const mustWait = isRemoteFull || isBufferFull
    if (mustWait === isPaused) return
    isPaused = mustWait
    if (mustWait) call.pause()
    else call.resume()
  }
  const stopBuffering = (): void => {
    buffered = undefined
    updateBackpressure()
  }
  const send = (stream: OpenStream, message: Uint8Array): void => {
    if (!stream.send(message)) isRemoteFull = true
  }

  const route = (): void => {
    if (isClosed) return
    resolve((target) => {
      if (isClosed) return
      if (target.type === 'refused') return finish(target.why)
      if (target.type === 'elsewhere') return tryServer(rank(target.servers), 0)
      openStreams.delete(stop)
      localHandlers = target.serve(call)
      const replayed = buffered ?? []
      stopBuffering()
      for (const message of replayed) localHandlers?.onMessage(message)
      if (isHalfClosed) localHandlers?.onHalfClose()
    })
  }
  const tryServer = (servers: readonly Address[], index: number): void => {
    const address = servers[index]
    if (isClosed) return
    remote = undefined
    isRemoteFull = false
    if (address === undefined) {
      if (world.clock.monotonicMs() + PAUSE_MS >= untilMs) return finish(unreachableError())
      return void world.clock.setTimer(PAUSE_MS, route)
    }
    const opened = (stream: OpenStream): void => {
      remote = stream
      for (const message of buffered ?? []) send(stream, message)
      if (isHalfClosed) stream.halfClose()
      updateBackpressure()
    }
    cancel = forwardTo(address, opened, {
      onMessage(message) {
        if (buffered !== undefined) stopBuffering()
        if (!call.send(message)) remote?.pause()
      },
      onWritable() {
        isRemoteFull = false
        updateBackpressure()
      },
      onElsewhere: () => tryServer(servers, index + 1),
      onEnd(status) {
        cancel = undefined
        close()
        call.finish(status)
      },
    })
  }
  // Start routing at the end of the turn: a gRPC stream must not be finished before its handler returns.
  world.endOfTurn(route)

  return {
    onMessage(message) {
      if (localHandlers !== undefined) {
        localHandlers.onMessage(message)
        return
      }
      if (remote !== undefined) send(remote, message)
      buffered?.push(message)
      bufferedBytes += message.length
      updateBackpressure()
    },
    onHalfClose() {
      isHalfClosed = true
      if (localHandlers !== undefined) localHandlers.onHalfClose()
      else remote?.halfClose()
    },
    onWritable() {
      if (localHandlers !== undefined) localHandlers.onWritable()
      else remote?.resume()
    },
    onCancel() {
      if (localHandlers !== undefined) localHandlers.onCancel()
      else close()
    },
  }
}
