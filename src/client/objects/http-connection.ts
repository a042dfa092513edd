/** HTTP/1.1 connections for object transfers, with backpressure in both directions, and a pool of idle ones. */
import { failure, PHRASE, SkeinError, type Failure } from '../../platform/base/index.ts'
import type { Address, Connection, Timer, TlsOptions, World } from '../../platform/world/index.ts'
import {
  encodeRequestHead,
  Http1ResponseReader,
  type HttpRequest,
  type Http1ResponseHead,
} from '../../protocol/http/index.ts'

/** Reading from the socket pauses while this much of a response is unread. */
const MAX_UNREAD_BYTES = 262_144
/** A response that the application does not read for this long loses its connection. The download can resume. */
const UNREAD_MS = 30_000
/** Far below the servers' keep-alive time, so that they seldom close a connection just as it is reused. */
const IDLE_MS = 5_000

/** The state of one request and its response. */
type RequestState = {
  readonly reader: Http1ResponseReader
  /** Each wait for the server fails after this long. */
  readonly silenceMs: number
  readonly unread: Uint8Array[]
  unreadBytes: number
  unsentBytes: number
  hasContinue: boolean
  head: Http1ResponseHead | undefined
  isComplete: boolean
}

/** One connection. Its methods reject with a `SkeinError` once it has failed, and only one may be pending at a time. */
export class HttpConnection {
  readonly address: Address
  readonly #world: World
  readonly #onClosed: () => void
  #socket: Connection | undefined
  #error: SkeinError | undefined
  #request: RequestState | undefined
  #isFull = false
  /** Set while reading is paused, and while the connection is idle. */
  #closeTimer: Timer | undefined
  #wake: (() => void) | undefined

  constructor(world: World, address: Address, onClosed: () => void) {
    this.#world = world
    this.address = address
    this.#onClosed = onClosed
  }

  dial(tls: TlsOptions | undefined, timeoutMs: number): void {
    this.#world.network.dial(this.address, { timeoutMs, ...(tls && { tls }) }, (dialled) => {
      if (!dialled.ok) this.#fail(dialled.error)
      else if (this.#error !== undefined) dialled.value.reset()
      if (!dialled.ok || this.#error !== undefined) return undefined
      this.#socket = dialled.value
      this.#wake?.()
      return {
        onData: (bytes) => this.#receive(bytes),
        onDrain: () => {
          this.#isFull = false
          this.#wake?.()
        },
        onClose: (reason) => this.#fail(reason ?? this.#lost(PHRASE.connectionEnded)),
      }
    })
  }

  /** Sends a request's head. `write` sends its body. */
  async begin(request: HttpRequest, silenceMs: number): Promise<void> {
    this.#closeTimer?.cancel()
    this.#closeTimer = undefined
    const state: RequestState = {
      reader: new Http1ResponseReader({
        onHead(head) {
          if (head.status === 100) state.hasContinue = true
          else if (head.status >= 200) state.head = head
        },
        onBody(bytes) {
          state.unread.push(bytes)
          state.unreadBytes += bytes.length
        },
        onBodyEnd: () => void (state.isComplete = true),
      }),
      silenceMs,
      unread: [],
      unreadBytes: 0,
      unsentBytes: Number(request.fields.get('content-length') ?? 0),
      hasContinue: false,
      head: undefined,
      isComplete: false,
    }
    this.#request = state
    await this.#until(() => this.#socket !== undefined && this.#error === undefined)
    this.#isFull = this.#socket?.write(encodeRequestHead(request)) === false
  }

  /** Waits for `100 Continue` and for room in the send buffer. Resolves with false if the server responds instead. */
  async isWritable(): Promise<boolean> {
    const state = this.#current()
    const hasRoom = (): boolean => state.hasContinue && !this.#isFull && this.#error === undefined
    await this.#until(() => state.head !== undefined || hasRoom())
    return state.head === undefined
  }

  write(bytes: Uint8Array): void {
    this.#current().unsentBytes -= bytes.length
    this.#isFull = this.#socket?.write(bytes) === false
  }

  async response(silenceMs?: number): Promise<Http1ResponseHead> {
    const state = this.#current()
    await this.#until(() => state.head !== undefined, silenceMs)
    return state.head as Http1ResponseHead
  }

  /** Resolves with the next bytes of the response's body, or with undefined at its end. */
  async read(): Promise<Uint8Array | undefined> {
    const state = this.#current()
    await this.#until(() => state.unread.length > 0 || state.isComplete)
    const bytes = state.unread.shift()
    state.unreadBytes -= bytes?.length ?? 0
    if (state.unreadBytes < MAX_UNREAD_BYTES) this.#resume()
    return bytes
  }

  /** Returns the unread rest of the response's body if all of it has arrived, and otherwise undefined. */
  takeRest(): readonly Uint8Array[] | undefined {
    const { isComplete, unread } = this.#current()
    return isComplete ? unread.splice(0) : undefined
  }

  /** Keeps the connection open for a while if it can take another request, and otherwise closes it. */
  idle(): boolean {
    const { isComplete, unsentBytes, head } = this.#current()
    const isClosing = head?.fields.get('connection')?.toLowerCase() === 'close'
    if (this.#error !== undefined || !isComplete || unsentBytes > 0 || isClosing) {
      this.#fail(this.#lost('was disconnected'))
      return false
    }
    this.#resume()
    this.#request = undefined
    this.#closeTimer = this.#world.clock.setTimer(IDLE_MS, () => {
      this.#socket?.close()
      this.#socket = undefined
      this.#fail(this.#lost('was idle'))
    })
    this.#closeTimer.unref?.()
    return true
  }

  /** Resets the connection, so that the server drops the request. A pending method rejects with `error`. */
  abort(error: SkeinError): void {
    if (this.#error !== undefined) return
    this.#error = error
    this.#closeTimer?.cancel()
    this.#socket?.reset()
    this.#onClosed()
    this.#wake?.()
  }

  #fail(reason: Failure): void {
    if (this.#error === undefined) this.abort(new SkeinError(reason))
  }

  #lost(what: string): Failure {
    return failure('connection-lost', `${this.address} ${what}`)
  }

  #current(): RequestState {
    return this.#request as RequestState
  }

  #receive(bytes: Uint8Array): void {
    if (this.#error !== undefined) return
    const state = this.#request
    if (state?.reader.receive(bytes) !== true) return this.#fail(this.#lost('sent a malformed HTTP/1.1 response'))
    if (state.unreadBytes >= MAX_UNREAD_BYTES && this.#closeTimer === undefined) {
      this.#socket?.pause()
      this.#closeTimer = this.#world.clock.setTimer(UNREAD_MS, () => this.#fail(this.#lost('was not read from')))
    }
    this.#wake?.()
  }

  #resume(): void {
    if (this.#closeTimer === undefined) return
    this.#closeTimer.cancel()
    this.#closeTimer = undefined
    this.#socket?.resume()
  }

  async #until(isReady: () => boolean, silenceMs: number = this.#current().silenceMs): Promise<void> {
    if (isReady()) return
    const timer = this.#world.clock.setTimer(silenceMs, () =>
      this.#fail(failure('timed-out', `${this.address} ${PHRASE.callTimeout}`)),
    )
    while (!isReady() && this.#error === undefined) await new Promise<void>((resolve) => (this.#wake = resolve))
    timer.cancel()
    if (!isReady()) throw this.#error as SkeinError
  }
}

export interface HttpPool {
  /** Returns an idle connection to the server, or dials a new one. */
  take(address: Address, dialTimeoutMs: number): HttpConnection
  /** Takes back a connection, in whatever state its request is. Call it once. */
  release(connection: HttpConnection): void
  /** Aborts all connections, idle or not. */
  abortAll(error: SkeinError): void
}

export function createHttpPool(world: World, tls: TlsOptions | undefined): HttpPool {
  const open = new Set<HttpConnection>()
  const idle = new Set<HttpConnection>()
  return {
    take(address, dialTimeoutMs) {
      const reused = Array.from(idle).findLast((candidate) => candidate.address === address)
      if (reused !== undefined && idle.delete(reused)) return reused
      const connection: HttpConnection = new HttpConnection(world, address, () => {
        open.delete(connection)
        idle.delete(connection)
      })
      open.add(connection)
      connection.dial(tls, dialTimeoutMs)
      return connection
    },
    release(connection) {
      if (connection.idle()) idle.add(connection)
    },
    abortAll(error) {
      for (const connection of open) connection.abort(error)
    },
  }
}
