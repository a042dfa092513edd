/**
 * A connection of the simulated network that programs, and the HTTP of Node.js, can use like a `net.Socket`. It differs
 * from TCP in two ways: it receives nothing more after its own `end`, and it has no TLS.
 */
import { AsyncResource } from 'node:async_hooks'
import type { AddressInfo } from 'node:net'
import { Duplex } from 'node:stream'
import type { Failure, Result } from '../../platform/base/index.ts'
import type { Connection, ConnectionHandlers, Timer, World } from '../../platform/world/index.ts'

/** The connect timeout of Linux, with six SYN retries. */
const CONNECT_MS = 127_000

/** Maps the simulated network's error messages to errno codes. */
const CODES: readonly (readonly [RegExp, string])[] = [
  [/no answer within/, 'ETIMEDOUT'],
  [/cannot be resolved/, 'ENOTFOUND'],
  [/cannot connect/, 'ECONNREFUSED'],
]

export class SimulatedSocket extends Duplex {
  connecting = true
  localAddress: string | undefined
  localPort: number | undefined
  remoteAddress: string | undefined
  remotePort: number | undefined
  readonly remoteFamily = 'IPv4'
  bytesRead = 0
  bytesWritten = 0
  readonly #world: World
  #connection: Connection | undefined
  /**
   * Runs handlers in the asynchronous context in which the socket was made, so that the program's own
   * `AsyncLocalStorage` works.
   */
  readonly #scope = new AsyncResource('SIMULATED')
  /** Resumes a socket write that is waiting for the connection or for buffer space. */
  #goOn: (() => void) | undefined
  #idle: Timer | undefined
  #idleMs = 0

  constructor(world: World) {
    super({ allowHalfOpen: false })
    this.#world = world
  }

  /** Attaches this socket to an open simulated connection, and returns the connection's event handlers. */
  adopt(connection: Connection): ConnectionHandlers {
    this.#connection = connection
    this.connecting = false
    ;[this.localAddress, this.localPort] = split(connection.localAddress)
    ;[this.remoteAddress, this.remotePort] = split(connection.remoteAddress)
    return {
      onData: this.#here((bytes) => {
        this.#busy()
        this.bytesRead += bytes.length
        if (!this.push(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length))) connection.pause()
      }),
      onDrain: this.#here(() => this.#continue()),
      onClose: this.#here((reason) => {
        if (reason === undefined) this.#hearNoMore()
        else this.destroy(Object.assign(new Error(`read ECONNRESET: ${reason.message}`), { code: 'ECONNRESET' }))
      }),
    }
  }

  /** Ends the socket's readable side. If the buffer is empty, `end` is emitted even without a reader. */
  #hearNoMore(): void {
    this.push(null)
    this.read(0)
  }

  #here<Args extends readonly unknown[], T>(act: (...args: Args) => T): (...args: Args) => T {
    return (...args) => this.#scope.runInAsyncScope(act, undefined, ...args)
  }

  /** Connects to `host:port`, and then emits `connect`. */
  dial(address: string): this {
    const dialled = this.#here((result: Result<Connection>): ConnectionHandlers | undefined => {
      if (!result.ok) {
        this.destroy(connectError(address, result.error))
        return undefined
      }
      if (this.destroyed) return undefined
      const handlers = this.adopt(result.value)
      this.emit('connect')
      this.emit('ready')
      this.#continue()
      return handlers
    })
    this.#world.network.dial(address, { timeoutMs: CONNECT_MS }, dialled)
    return this
  }

  override _read(): void {
    this.#connection?.resume()
  }

  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    this.#busy()
    this.bytesWritten += chunk.length
    // The bytes are copied, because programs reuse their buffers, and the simulated network keeps what it is given.
    const bytes = new Uint8Array(chunk)
    const send = (): void => {
      if (this.#connection?.write(bytes) === false) this.#goOn = done
      else done()
    }
    if (this.connecting) this.#goOn = send
    else send()
  }

  override _final(done: () => void): void {
    if (this.connecting) return void this.once('connect', () => this._final(done))
    this.#connection?.close()
    // Emit `end`, or a program that waits for it or for `close` would hang.
    this.#hearNoMore()
    done()
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#idle?.cancel()
    this.#connection?.close()
    done(error)
  }

  resetAndDestroy(): this {
    this.#connection?.reset()
    return this.destroy()
  }

  /** Emits `timeout` after `ms` without any data received or sent, like `net.Socket`. 0 disables it. */
  setTimeout(ms: number, callback?: () => void): this {
    this.#idleMs = ms
    if (callback !== undefined) this.once('timeout', callback)
    this.#busy()
    return this
  }

  address(): AddressInfo {
    return { address: this.localAddress ?? '', port: this.localPort ?? 0, family: 'IPv4' }
  }

  destroySoon(): void {
    if (this.writable) this.end()
    if (this.writableFinished) this.destroy()
    else this.once('finish', () => this.destroy())
  }

  setNoDelay(): this {
    return this
  }
  setKeepAlive(): this {
    return this
  }
  ref(): this {
    return this
  }
  unref(): this {
    return this
  }

  #busy(): void {
    this.#idle?.cancel()
    this.#idle =
      this.#idleMs > 0
        ? this.#world.clock.setTimer(
            this.#idleMs,
            this.#here(() => void this.emit('timeout')),
          )
        : undefined
  }

  #continue(): void {
    const goOn = this.#goOn
    this.#goOn = undefined
    goOn?.()
  }
}

export function split(address: string): [host: string, port: number] {
  const colon = address.lastIndexOf(':')
  return [address.slice(0, colon).replace(/^\[|\]$/g, ''), Number(address.slice(colon + 1))]
}

function connectError(target: string, { message }: Failure): Error {
  const [, code = ''] = CODES.find(([pattern]) => pattern.test(message)) ?? []
  const [address, port] = split(target)
  return Object.assign(new Error(`connect ${code} ${target}`), { code, syscall: 'connect', address, port })
}
