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

export type StreamPlace =
  | { readonly type: 'here'; readonly serve: StreamHandler }
  | { readonly type: 'elsewhere'; readonly servers: readonly Address[] }
  | { readonly type: 'refused'; readonly why: Failure }

export type StreamRoute = {
  readonly world: Pick<World, 'clock' | 'endOfTurn'>
  readonly call: StreamCall
  /** Deadline for finding a server with a replica of the stream's space. */
  readonly untilMs: number
  /** Functions that close each stream that is forwarded or still being routed, for use at shutdown. */
  readonly open: Set<() => void>
  readonly look: (decided: (place: StreamPlace) => void) => void
  /** Orders the servers to try. */
  readonly rank: (servers: readonly Address[]) => readonly Address[]
  /** Forwards the stream to another server. Returns a cancel function. */
  readonly passTo: (server: Address, opened: (stream: OpenStream) => void, ends: ForwardCallbacks) => () => void
  /** The error for the client if no server accepts the stream. */
  readonly nobody: () => Failure
}

export function routeStream({ world, call, untilMs, open, look, rank, passTo, nobody }: StreamRoute): StreamHandlers {
  /** The client's messages so far, replayed to each candidate server until one responds. */
  let early: Uint8Array[] | undefined = []
  let earlyBytes = 0
  let isHalfClosed = false
  let isOver = false
  /** True while the server to which the stream is forwarded applies backpressure. */
  let isFull = false
  /** True while reading from the client is paused. */
  let isPaused = false
  let here: StreamHandlers | undefined
  let remote: OpenStream | undefined
  let cancel: (() => void) | undefined

  const close = (): void => {
    isOver = true
    cancel?.()
    open.delete(stop)
  }
  const finish = (why: Failure): void => {
    close()
    call.finish(toStatus(why))
  }
  const stop = (): void => finish(failure('stopping', 'this server is shutting down'))
  open.add(stop)

  const holdBack = (): void => {
    const hasEnough = early !== undefined && (early.length >= MAX_BUFFERED || earlyBytes >= MAX_BUFFERED_BYTES)
    const mustWait = isFull || hasEnough
    if (mustWait === isPaused) return
    isPaused = mustWait
    if (mustWait) call.pause()
    else call.resume()
  }
  const answered = (): void => {
    early = undefined
    holdBack()
  }
  const send = (stream: OpenStream, message: Uint8Array): void => {
    if (!stream.send(message)) isFull = true
  }

  const begin = (): void => {
    if (isOver) return
    look((place) => {
      if (isOver) return
      if (place.type === 'refused') return finish(place.why)
      if (place.type === 'elsewhere') return ask(rank(place.servers), 0)
      open.delete(stop)
      here = place.serve(call)
      const said = early ?? []
      answered()
      for (const message of said) here?.onMessage(message)
      if (isHalfClosed) here?.onHalfClose()
    })
  }
  const ask = (servers: readonly Address[], at: number): void => {
    const address = servers[at]
    if (isOver) return
    remote = undefined
    isFull = false
    if (address === undefined) {
      if (world.clock.monotonicMs() + PAUSE_MS >= untilMs) return finish(nobody())
      return void world.clock.setTimer(PAUSE_MS, begin)
    }
    const opened = (stream: OpenStream): void => {
      remote = stream
      for (const message of early ?? []) send(stream, message)
      if (isHalfClosed) stream.halfClose()
      holdBack()
    }
    cancel = passTo(address, opened, {
      onMessage(message) {
        if (early !== undefined) answered()
        if (!call.send(message)) remote?.pause()
      },
      onWritable() {
        isFull = false
        holdBack()
      },
      onElsewhere: () => ask(servers, at + 1),
      onEnd(status) {
        cancel = undefined
        close()
        call.finish(status)
      },
    })
  }
  // Start routing at the end of the turn: a gRPC stream must not be finished before its handler returns.
  world.endOfTurn(begin)

  return {
    onMessage(message) {
      if (here !== undefined) {
        here.onMessage(message)
        return
      }
      if (remote !== undefined) send(remote, message)
      early?.push(message)
      earlyBytes += message.length
      holdBack()
    },
    onHalfClose() {
      isHalfClosed = true
      if (here !== undefined) here.onHalfClose()
      else remote?.halfClose()
    },
    onWritable() {
      if (here !== undefined) here.onWritable()
      else remote?.resume()
    },
    onCancel() {
      if (here !== undefined) here.onCancel()
      else close()
    },
  }
}
