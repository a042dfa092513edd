/** A network inside one World. Nothing outside can connect to it, and it reaches nothing outside. */
import { err, failure, invariant, ok, type Failure } from '../base/index.ts'
import type { Address, Connection, ConnectionHandlers, Network } from './network.ts'

const BUFFER_BYTES = 1_048_576
const DIALLER = 'private:0'

type Later = (callback: () => void) => void

export function createPrivateNetwork(later: Later): Network {
  const listeners = new Map<Address, (connection: Connection) => ConnectionHandlers>()
  return {
    listen(address, _options, accept, done) {
      if (listeners.has(address)) return later(() => done(err(failure('address-in-use', `${address} is in use`))))
      listeners.set(address, accept)
      const close = (closed: () => void): void => {
        listeners.delete(address)
        later(closed)
      }
      return later(() => done(ok({ address, close })))
    },
    dial: (address, _options, opened) =>
      later(() => {
        const accept = listeners.get(address)
        if (accept === undefined) return void opened(err(failure('unreachable', `nothing listens at ${address}`)))
        const near = new PipeEnd(later, DIALLER, address)
        near.peer.handlers = accept(near.peer)
        near.handlers = opened(ok(near))
        return undefined
      }),
  }
}

class PipeEnd implements Connection {
  readonly localAddress: Address
  readonly remoteAddress: Address
  readonly tlsIdentity = undefined
  readonly peer: PipeEnd
  handlers: ConnectionHandlers | undefined
  readonly #later: Later
  /** What this end has written, and its peer has not read. */
  readonly #queue: Uint8Array[] = []
  #queuedBytes = 0
  #state: 'open' | 'closing' | 'closed' = 'open'
  #isPaused = false
  #awaitsDrain = false

  constructor(later: Later, localAddress: Address, remoteAddress: Address, peer?: PipeEnd) {
    this.#later = later
    this.localAddress = localAddress
    this.remoteAddress = remoteAddress
    this.peer = peer ?? new PipeEnd(later, remoteAddress, localAddress, this)
  }

  certificateProblem(): undefined {
    return undefined
  }

  write(bytes: Uint8Array): boolean {
    if (this.#state !== 'open') return true
    // The receiver owns what it gets.
    this.#queue.push(new Uint8Array(bytes))
    this.#queuedBytes += bytes.length
    this.#awaitsDrain ||= this.#queuedBytes >= BUFFER_BYTES
    this.#later(() => this.#deliver())
    return !this.#awaitsDrain
  }

  bufferedBytes(): number {
    return this.#queuedBytes
  }

  pause(): void {
    this.#isPaused = true
  }

  resume(): void {
    this.#isPaused = false
    this.#later(() => this.peer.#deliver())
  }

  close(): void {
    if (this.#state !== 'open') return
    this.#state = 'closing'
    this.resume()
    this.#later(() => this.#deliver())
  }

  reset(): void {
    this.#closeBoth(failure('connection-lost', 'the connection was reset'))
  }

  #deliver(): void {
    const { peer } = this
    while (this.#queue.length > 0) {
      if (peer.#isPaused) return
      const bytes = this.#queue.shift() as Uint8Array
      this.#queuedBytes -= bytes.length
      if (peer.#state === 'open') peer.handlers?.onData(bytes)
    }
    invariant(this.#queuedBytes === 0, 'private-queue-counted')
    if (this.#state === 'closing') return this.#closeBoth(undefined)
    if (this.#state === 'closed' || !this.#awaitsDrain) return
    this.#awaitsDrain = false
    this.handlers?.onDrain()
  }

  #closeBoth(reason: Failure | undefined): void {
    if (this.#state === 'closed') return
    for (const end of [this, this.peer]) {
      end.#state = 'closed'
      this.#later(() => end.handlers?.onClose(reason))
    }
  }
}
