/**
 * A `Connection` between two threads of one process, which spares an embedded client the system calls of TCP. The bytes
 * pass through shared memory. A message port carries none: it keeps the event loop alive as a socket would, and closes
 * when either side does, also if its thread dies.
 */
import { MessageChannel, type MessagePort } from 'node:worker_threads'
import { failure, invariant, type Failure } from '../../base/index.ts'
import type { Address, CertificateRules, Connection, ConnectionHandlers } from '../index.ts'
import { UNREAD_MS, WRITE_LIMIT_BYTES } from './connection.ts'
import { requiresCertificate, WITHOUT_TLS } from './peer-certificate.ts'
import { createRingMemory, SharedRing } from './shared-ring.ts'
import { time } from './time.ts'
import type { Turns } from './turns.ts'
import { waitAsync } from './wait-async.ts'

/** One side of a connection. It can be posted to another thread, with `port` in the transfer list. */
export type ConnectionEnd = {
  readonly address: Address
  readonly side: 0 | 1
  /** The memory of the ring that each side writes. */
  readonly rings: readonly [SharedArrayBuffer, SharedArrayBuffer]
  /** For each side a counter on which it waits, and then `IS_RESET`. */
  readonly signals: Int32Array
  readonly port: MessagePort
}

const IS_RESET = 2

export function createConnectionEnds(address: Address): readonly [ConnectionEnd, ConnectionEnd] {
  const { port1, port2 } = new MessageChannel()
  const rings = [createRingMemory(), createRingMemory()] as const
  const signals = new Int32Array(new SharedArrayBuffer(3 * Int32Array.BYTES_PER_ELEMENT))
  return [
    { address, side: 0, rings, signals, port: port1 },
    { address, side: 1, rings, signals, port: port2 },
  ]
}

/** `own` receives the connection in a later turn, and returns its handlers. */
export function adoptEnd(
  end: ConnectionEnd,
  turns: Turns,
  own: (connection: Connection) => ConnectionHandlers | undefined,
): void {
  new ThreadConnection(end, turns).start(own)
}

type State =
  | { readonly type: 'open' }
  /** This side has closed, and flushes its queue. Input is discarded. */
  | { readonly type: 'flushing'; readonly timeout: NodeJS.Timeout }
  /** The other side has closed. What it wrote before is still delivered. */
  | { readonly type: 'draining' }
  | { readonly type: 'closed' }

class ThreadConnection implements Connection {
  readonly localAddress: Address
  readonly remoteAddress: Address
  readonly tlsIdentity = undefined
  readonly #end: ConnectionEnd
  readonly #turns: Turns
  readonly #output: SharedRing
  readonly #input: SharedRing
  readonly #forget: () => void
  readonly #queue: Uint8Array[] = []
  #queuedBytes = 0
  #state: State = { type: 'open' }
  #handlers: ConnectionHandlers | undefined
  #isPortClosed = false
  #isPaused = false
  #wantsDrain = false

  constructor(end: ConnectionEnd, turns: Turns) {
    this.localAddress = this.remoteAddress = end.address
    this.#end = end
    this.#turns = turns
    this.#output = new SharedRing(end.rings[end.side])
    this.#input = new SharedRing(end.rings[end.side === 0 ? 1 : 0])
    this.#forget = turns.onStop(() => this.#finish(undefined))
  }

  start(own: (connection: Connection) => ConnectionHandlers | undefined): void {
    const begin = (): void => {
      this.#handlers = own(this)
      if (this.#handlers === undefined) return this.reset()
      // The port may have closed already, and then reports that no more.
      if (this.#isPortClosed) this.#turns.later(() => this.#onPortClosed(), undefined)
      return this.#turns.later(this.#poll, undefined)
    }
    // A port reports its closing only while it has a listener for messages.
    this.#end.port.on('message', () => undefined)
    this.#end.port.once('close', () => {
      this.#isPortClosed = true
      if (this.#handlers !== undefined) this.#onPortClosed()
    })
    this.#turns.later(begin, undefined)
  }

  certificateProblem(rules: CertificateRules): string | undefined {
    return requiresCertificate(rules) ? WITHOUT_TLS : undefined
  }

  write(bytes: Uint8Array): boolean {
    if (this.#state.type !== 'open') return true
    this.#queue.push(bytes)
    this.#queuedBytes += bytes.length
    this.#send()
    if (this.#queuedBytes < WRITE_LIMIT_BYTES) return true
    this.#wantsDrain = true
    return false
  }

  bufferedBytes(): number {
    return this.#queuedBytes
  }

  pause(): void {
    this.#isPaused = true
  }

  resume(): void {
    if (this.#isPaused) this.#turns.later(this.#advance, undefined)
    this.#isPaused = false
  }

  unref(): void {
    this.#end.port.unref()
  }

  close(): void {
    if (this.#state.type === 'draining') this.#finish(undefined)
    if (this.#state.type !== 'open') return
    this.#state = { type: 'flushing', timeout: time().setTimeout(() => this.reset(), UNREAD_MS) }
    this.#turns.later(this.#advance, undefined)
  }

  reset(): void {
    if (this.#state.type === 'closed') return
    Atomics.store(this.#end.signals, IS_RESET, 1)
    this.#finish(this.#lost('was reset by this side'))
  }

  #onPortClosed(): void {
    if (this.#state.type === 'closed') return
    if (Atomics.load(this.#end.signals, IS_RESET) === 1) this.#finish(this.#lost('ended: connection reset by peer'))
    else if (this.#state.type === 'flushing') this.#finish(undefined)
    else {
      this.#state = { type: 'draining' }
      this.#advance()
    }
  }

  /** Runs whenever the other side has written, or has made room. */
  readonly #poll = (): void => {
    const { signals, side } = this.#end
    const seen = Atomics.load(signals, side)
    this.#advance()
    if (this.#state.type === 'closed') return
    const wait = waitAsync(signals, side, seen)
    if (wait.async) void wait.value.then(this.#poll)
    else this.#turns.later(this.#poll, undefined)
  }

  readonly #advance = (): void => {
    this.#receive()
    this.#send()
    const isSent = this.#queue.length === 0
    const { type } = this.#state
    if ((type === 'flushing' && isSent) || (type === 'draining' && this.#input.sizeBytes === 0)) this.#finish(undefined)
    if (type === 'open' && isSent && this.#wantsDrain) {
      this.#wantsDrain = false
      this.#turns.enter(() => this.#handlers?.onDrain(), undefined)
    }
  }

  /** Reads only what was there at the start, so that a fast sender cannot starve the event loop. */
  #receive(): void {
    for (let left = this.#input.sizeBytes; left > 0;) {
      const { type } = this.#state
      if (type === 'closed' || (this.#isPaused && type !== 'flushing')) return
      const bytes = this.#input.read(left)
      invariant(bytes.length > 0, 'ring-has-one-reader')
      left -= bytes.length
      if (this.#input.takeWantsRoom()) this.#wake(1 - this.#end.side)
      if (type !== 'flushing') this.#turns.enter(this.#onData, bytes)
    }
  }

  readonly #onData = (bytes: Uint8Array): void => this.#handlers?.onData(bytes)

  #send(): void {
    const before = this.#queuedBytes
    for (let first = this.#queue[0]; first !== undefined; first = this.#queue[0]) {
      const count = this.#output.write(first)
      this.#queuedBytes -= count
      if (count === first.length) this.#queue.shift()
      else if (count > 0) this.#queue[0] = first.subarray(count)
      else break
    }
    if (this.#queuedBytes !== before) this.#wake(1 - this.#end.side)
  }

  #wake(side: number): void {
    Atomics.add(this.#end.signals, side, 1)
    Atomics.notify(this.#end.signals, side)
  }

  #finish(reason: Failure | undefined): void {
    if (this.#state.type === 'closed') return
    if (this.#state.type === 'flushing') time().clearTimeout(this.#state.timeout)
    this.#state = { type: 'closed' }
    this.#queue.length = 0
    this.#queuedBytes = 0
    this.#forget()
    this.#end.port.close()
    // Releases this side's waiter.
    this.#wake(this.#end.side)
    this.#turns.later((why) => this.#handlers?.onClose(why), reason)
  }

  #lost(how: string): Failure {
    const address = this.remoteAddress
    return failure('connection-lost', `connection with ${address} ${how}`, { address })
  }
}
