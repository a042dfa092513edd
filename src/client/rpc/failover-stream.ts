/**
 * A long-lived gRPC stream that fails over to the next server if it breaks, cannot be opened or misses a response. Its
 * users (`watch-streams.ts`, `keep-alive-stream.ts`) resend their requests on each new stream.
 *
 * Guarantees: (1) it retries for as long as it is wanted, with backoff once every server has failed; (2) it gives up
 * only on a rejection that all servers would share, never on a proxy's error; (3) a rejected auth token is refreshed up
 * to `MAX_NEW_TOKENS` times.
 */
import { jitteredBackoffMs, type Failure } from '../../platform/base/index.ts'
import type { Metadata } from '../../protocol/http/index.ts'
import { setLoopTimer, type Timer, type World } from '../../platform/world/index.ts'
import type { CallResult, OpenStream, ServerConnection } from './connection.ts'
import { endsStreams, classifyFailure, isOwnerOnly } from './classify-error.ts'

/** Auth token refreshes before an auth error is final. Each change of users or roles can invalidate a fresh token. */
export const MAX_NEW_TOKENS = 5
/** The silence after which a stream without a way to ask for progress is reopened. */
export const RENEW_AFTER_MS = 15_000
const BACKOFF = { firstMs: 10, longestMs: 500 } as const

type StreamConnection = Pick<ServerConnection, 'address' | 'stream'>

/** The servers and credentials with which streams are opened. */
export type StreamServers = {
  readonly world: World
  readonly connections: readonly StreamConnection[]
  /** Returns the index of the server to open the stream on. `avoid` is the one that has just failed. */
  readonly choose: (avoid: number | undefined) => number
  /** Calls `done` with a new stream's auth metadata, or with the failure. */
  readonly authorize: (done: (metadata: Metadata | Failure) => void) => void
  /** Whether `authorize` will fetch a new auth token after this error. For `isVague`, see `Credentials.renew`. */
  readonly renew: (cause: Failure, isAmbiguous?: boolean) => boolean
}

export type FailoverHandlers = {
  readonly path: string
  readonly openTimeoutMs: () => number
  /** Whether the stream is still needed. If not, it is not reopened after it breaks. */
  readonly isWanted: () => boolean
  readonly onOpen: () => void
  readonly onMessage: (message: Uint8Array) => void
  /** Called when a server rejects the stream with a transient error. Return true to give up instead of failing over. */
  readonly givesUp?: (rejection: Failure) => boolean
  /**
   * The stream broke or failed to open; pending requests get no response. With `refusal` the failure is final, until
   * `open` or `reopen` is called.
   */
  readonly onLost: (rejection: Failure | undefined) => void
}

export interface FailoverStream {
  readonly isOpen: boolean
  /** The current server's address, for error messages. */
  readonly address: string
  /** Opens the stream unless it is open or opening. */
  open(): void
  /** Sends a message, or drops it if the stream is not open. */
  send(message: Uint8Array): void
  /** Writes what was sent now, instead of at the end of the turn. */
  flushNow(): void
  /** Stops receiving, for backpressure. A stream reopened after a failover is not paused. */
  pause(): void
  resume(): void
  /** Sets the response timeout, after which the stream fails over. Undefined clears it. */
  expectResponse(ms: number | undefined): void
  /**
   * Reopens the stream on the same endpoint after this much silence, in place of a response timeout. An HTTP/2 proxy
   * answers PINGs for a server that hangs, and sends only new streams elsewhere.
   */
  renewAfter(ms: number): void
  /** Resets the reconnect backoff. Call it after a successful response. */
  succeeded(): void
  /** Fails over to another server, because this one is silent or violates the protocol. */
  failOver(): void
  /** Reopens the stream without marking its server as failed. */
  reopen(): void
  /** Closes the stream until `open` is called again. */
  close(): void
}

type State = {
  /** Counts the attempts to open the stream, so that callbacks of earlier ones are ignored. */
  attempt: number
  /** True while the stream is being opened, or in the backoff before that. */
  isOpening: boolean
  stream: OpenStream | undefined
  cancel: (() => void) | undefined
  /** The reconnect backoff timer or the response timeout; the stream never needs both. */
  timer: Timer | undefined
  /** The current server's index in `connections`. */
  serverIndex: number | undefined
  /** The index of the server that has just failed. */
  avoid: number | undefined
  /** The stream's consecutive failures, which set the reconnect backoff. */
  failures: number
  /** Auth token refreshes since the stream's last successful response. */
  newTokens: number
  /** The servers that have refused a client which is not their owner, since that response. */
  readonly refusedBy: Set<StreamConnection>
}

export function createFailoverStream(servers: StreamServers, handlers: FailoverHandlers): FailoverStream {
  const { world, connections, choose, authorize, renew } = servers
  const state: State = {
    attempt: 0,
    isOpening: false,
    stream: undefined,
    cancel: undefined,
    timer: undefined,
    serverIndex: undefined,
    avoid: undefined,
    failures: 0,
    newTokens: 0,
    refusedBy: new Set(),
  }

  const drop = (rejection?: Failure): void => {
    state.attempt++
    state.timer?.cancel()
    state.cancel?.()
    state.timer = undefined
    state.cancel = undefined
    state.stream = undefined
    state.isOpening = false
    handlers.onLost(rejection)
  }

  const openAfterPause = (avoid: number | undefined): void => {
    drop()
    if (!handlers.isWanted()) return
    state.avoid = avoid
    state.failures++
    state.isOpening = true
    state.timer = world.clock.setTimer(pauseMs(), () => {
      state.timer = undefined
      authorizeAndOpen()
    })
  }
  /** No backoff in the first round over the servers, so that a single failure costs no time. */
  const pauseMs = (): number => {
    const { failures } = state
    return failures < connections.length ? 0 : jitteredBackoffMs(BACKOFF, failures, world.random.fraction())
  }
  const failOver = (): void => openAfterPause(state.serverIndex)
  const reopen = (): void => openAfterPause(undefined)

  const openAnew = (): void => {
    drop()
    if (handlers.isWanted()) authorizeAndOpen(state.serverIndex)
  }
  const setTimer = (start: () => Timer | undefined): void => {
    if (state.stream === undefined) return
    state.timer?.cancel()
    state.timer = start()
  }

  const reject = (cause: Failure): void => {
    state.newTokens = 0
    state.refusedBy.clear()
    drop(cause)
  }

  const authorizeAndOpen = (serverIndex?: number): void => {
    state.isOpening = true
    const thisAttempt = ++state.attempt
    authorize((metadata) => {
      if (thisAttempt !== state.attempt) return
      if (metadata instanceof Map) return openAt(serverIndex ?? choose(state.avoid), metadata, thisAttempt)
      const cause = metadata as Failure
      return endsStreams(cause) ? reject(cause) : failOver()
    })
  }

  const openAt = (serverIndex: number, metadata: Metadata, thisAttempt: number): void => {
    state.serverIndex = serverIndex
    const connection = connections[serverIndex] as StreamConnection
    const deadlineMs = world.clock.monotonicMs() + handlers.openTimeoutMs()
    const cancel = connection.stream(
      { path: handlers.path, metadata, deadlineMs },
      (opened) => {
        if (thisAttempt !== state.attempt) return opened.cancel()
        state.stream = opened
        state.isOpening = false
        handlers.onOpen()
      },
      {
        onMessage(message) {
          if (thisAttempt === state.attempt) handlers.onMessage(message)
        },
        onEnd(ended) {
          if (thisAttempt === state.attempt) afterEnd(connection, ended)
        },
      },
    )
    // The `onOpen` handler may have run synchronously and dropped the new stream; cancel it then.
    if (thisAttempt === state.attempt) state.cancel = cancel
    else cancel()
  }

  const afterEnd = (connection: StreamConnection, ended: CallResult): void => {
    state.cancel = undefined
    const { error, isFinal, isServerHealthy } = classifyFailure(connection.address, ended, false)
    if (isOwnerOnly(error) && state.refusedBy.add(connection).size < connections.length) failOver()
    else if (isFinal && state.newTokens >= MAX_NEW_TOKENS) reject(error)
    else if (renew(error)) {
      if (isFinal) state.newTokens++
      reopen()
    } else if (isFinal || (isServerHealthy && handlers.givesUp?.(error) === true)) reject(error)
    else failOver()
  }

  return {
    get isOpen() {
      return state.stream !== undefined
    },
    get address() {
      return connections[state.serverIndex ?? 0]?.address ?? ''
    },
    open() {
      if (!state.isOpening && state.stream === undefined) authorizeAndOpen()
    },
    send: (message) => state.stream?.send(message),
    flushNow: () => state.stream?.flushNow?.(),
    pause: () => state.stream?.pause(),
    resume: () => state.stream?.resume(),
    expectResponse: (ms) => setTimer(() => (ms === undefined ? undefined : setLoopTimer(world.clock, ms, failOver))),
    renewAfter: (ms) => setTimer(() => world.clock.setTimer(ms, openAnew)),
    succeeded() {
      state.failures = 0
      state.newTokens = 0
      state.refusedBy.clear()
      state.avoid = undefined
    },
    failOver,
    reopen,
    close() {
      drop()
      state.failures = 0
      state.avoid = undefined
    },
  }
}
