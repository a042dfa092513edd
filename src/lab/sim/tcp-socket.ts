/**
 * One end of a simulated TCP connection, with the semantics of the Node.js `World`. A FIN or a close flushes the queue,
 * and lingers for a bounded time; a reset drops it. Bytes keep their order but not their boundaries, under a
 * flow-control window.
 */
import { failure, type Failure } from '../../platform/base/index.ts'
import type {
  CertificateRules,
  Connection,
  ConnectionHandlers,
  Origin,
  TlsIdentity,
} from '../../platform/world/index.ts'
import type { SimCore, SimHost } from './host.ts'
import { linkDraw, type SimLink } from './link.ts'
import { fakeTlsProblem } from './fake-tls.ts'
import type { SimEvent } from './scheduler.ts'
import { digestOf } from './trace.ts'

/** High-water mark of the send queue: from this size on, `write` returns false, as in the Node.js `World`. */
const WRITE_LIMIT_BYTES = 256 * 1024
/**
 * The TCP flow-control window: how many bytes may be in flight or unread by the peer. Real systems derive it from the
 * socket buffers.
 */
const WINDOW_BYTES = 256 * 1024
const MAX_SEGMENT_BYTES = 64 * 1024
const LOOK_UP_MS = 1
const LINGER_MS = 2000
const END: Uint8Array = new Uint8Array(0)

type Segment = {
  readonly bytes: Uint8Array
  readonly isEnd: boolean
  /** If true, a fault resets the connection after this segment is delivered. */
  readonly breaks: boolean
  joinNext: boolean
}

export type SocketOptions = {
  readonly id: number
  readonly host: SimHost
  /** The one-way network link from this socket to its peer. */
  readonly link: SimLink
  readonly localAddress: string
  readonly remoteAddress: string
  readonly tlsIdentity: TlsIdentity | undefined
  /** TCP timeout: how long this socket waits for an unresponsive peer before the connection counts as lost. */
  readonly giveUpMs: number
  /** Called when this socket is fully closed. */
  readonly onGone: (end: SimSocket) => void
  /** Returns false while a fault stops the process from reading its sockets. */
  readonly isReading: () => boolean
  /** Called when a fault corrupts bytes sent by this socket. `sentBytes` is their offset in the stream. */
  readonly onTampered: (end: SimSocket, sentBytes: number) => void
}

export class SimSocket implements Connection {
  readonly localAddress: string
  readonly remoteAddress: string
  readonly tlsIdentity: TlsIdentity | undefined
  readonly host: SimHost
  readonly link: SimLink
  /** The socket at the other end of the connection. The network sets it before any data flows. */
  other: SimSocket | undefined
  /** The first bytes that the dialling side sent, which identify the protocol. That side always sends first. */
  opening: Uint8Array = END
  sentBytes = 0
  handlers: ConnectionHandlers | undefined
  /** Earliest arrival time for the next segment, which keeps segments in order and behind the handshake. */
  lastArrivalMs = 0
  /** True once this socket has closed. Further data is answered with a reset. */
  gone = false
  readonly #core: SimCore
  readonly #options: SocketOptions
  #queue: Uint8Array[] = []
  #bufferedBytes = 0
  #onTheWay: Segment[] = []
  #unreadBytes = 0
  #wantsDrain = false
  #ending = false
  #endSent = false
  #endReceived = false
  #closed = false
  #closedByOwner = false
  #paused = false
  #inbox: Uint8Array[] = []
  /** True while delivery waits for the paused or busy process. The receive buffer fills meanwhile. */
  #awaitsTurn = false
  #joining: Uint8Array[] = []
  #open = false
  #stalled = false
  #due = 0
  #easedMs: number
  #linger: SimEvent | undefined
  #ackScheduled = false

  constructor(core: SimCore, options: SocketOptions) {
    this.#core = core
    this.#options = options
    this.host = options.host
    this.link = options.link
    this.#easedMs = options.link.easedMs
    this.localAddress = options.localAddress
    this.remoteAddress = options.remoteAddress
    this.tlsIdentity = options.tlsIdentity
  }

  certificateProblem(rules: CertificateRules): string | undefined {
    return fakeTlsProblem(this.tlsIdentity, rules)
  }

  lookUpOrigin(done: (origin: Origin) => void): void {
    const { origin = 'other-machine', process } = this.other?.host ?? {}
    if (origin === 'owner' || process === this.host.process) return done('owner')
    const { scheduler } = this.#core
    scheduler.at(scheduler.nowMs + LOOK_UP_MS, () => this.host.enter(done, origin))
  }

  bufferedBytes(): number {
    return this.#bufferedBytes
  }

  write(bytes: Uint8Array): boolean {
    if (this.#ending || this.gone) return true
    if (bytes.length > 0) {
      this.#queue.push(bytes)
      this.#bufferedBytes += bytes.length
      this.#transmit()
    }
    if (this.#bufferedBytes < WRITE_LIMIT_BYTES) return true
    this.#wantsDrain = true
    return false
  }

  pause(): void {
    if (!this.#closedByOwner) this.#paused = true
  }

  resume(): void {
    if (!this.#paused) return
    this.#paused = false
    this.#soon(() => this.#deliver())
  }

  close(): void {
    if (this.#closedByOwner || this.gone) return
    this.#closedByOwner = true
    this.#paused = false
    this.#ending = true
    this.#transmit()
    this.#soon(() => this.#deliver())
  }

  reset(): void {
    if (this.gone) return
    const why = failure('connection-lost', `connection with ${this.remoteAddress} was reset by this side`, {
      address: this.remoteAddress,
    })
    this.#leave()
    this.sendReset()
    this.#soon(() => this.#tellClosed(why))
  }

  /** Delivers buffered data. Call it once the handlers are set. */
  open(): void {
    this.#open = true
    this.#deliver()
  }

  /** Delivers buffered data when the process resumes reading its sockets. */
  read(): void {
    this.#deliver()
  }

  /** Closes this socket with a `connection-lost` error. */
  lose(why: string): void {
    if (this.gone) return
    this.#leave()
    this.#tellClosed(
      failure('connection-lost', `connection with ${this.remoteAddress} ended: ${why}`, {
        address: this.remoteAddress,
      }),
    )
  }

  /** Closes this socket because its process died, without calling handlers. */
  vanish(): void {
    this.#closed = true
    this.#leave()
  }

  /** Sends a TCP reset to the peer. */
  sendReset(): void {
    const { other, link } = this
    if (other === undefined || link.blocked) return
    link.carry(0, () => {
      if (other.host.alive) other.lose('connection reset by peer')
    })
  }

  #soon(run: () => void): void {
    this.#core.scheduler.at(this.#core.scheduler.nowMs, run)
  }

  #leave(): void {
    this.gone = true
    this.#ending = true
    if (this.#linger !== undefined) this.#core.scheduler.cancel(this.#linger)
    this.#queue = []
    this.#bufferedBytes = 0
    this.#inbox = []
    this.#joining = []
    this.#onTheWay = []
    this.#options.onGone(this)
  }

  #trace(kind: 'deliver' | 'drain' | 'closed', amount: number, digest: number): void {
    this.#core.trace.add(kind, this.host.process, this.#options.id, amount, digest)
  }

  #tellClosed(reason: Failure | undefined): void {
    if (this.#closed) return
    this.#closed = true
    const { handlers } = this
    if (handlers === undefined || !this.host.alive) return
    this.#trace('closed', reason === undefined ? 0 : 1, 0)
    this.host.enter((why) => handlers.onClose(why), reason)
  }

  // Sends queued bytes as far as the flow-control window allows, then a FIN if the socket is closing.

  #transmit(): void {
    while (this.#queue.length > 0 && this.#unreadBytes < WINDOW_BYTES) {
      const first = this.#queue[0] as Uint8Array
      const room = Math.min(WINDOW_BYTES - this.#unreadBytes, MAX_SEGMENT_BYTES)
      if (first.length <= room) {
        this.#queue.shift()
        this.#send(first, false)
      } else {
        this.#queue[0] = first.subarray(room)
        this.#send(first.subarray(0, room), false)
      }
    }
    if (this.#ending && !this.#endSent && this.#queue.length === 0 && !this.gone) {
      this.#endSent = true
      this.#send(END, true)
      this.#linger = this.#core.scheduler.at(this.#core.scheduler.nowMs + LINGER_MS, () => this.#finish())
      this.#closeIfBothEnded()
    }
  }

  #send(bytes: Uint8Array, isEnd: boolean): void {
    if (this.opening === END) {
      this.opening = bytes
      if (this.other !== undefined) this.other.opening = bytes
    }
    this.#bufferedBytes -= bytes.length
    this.#unreadBytes += bytes.length
    const item = this.link.nextItem()
    const { splitChance, mergeChance } = this.link.profile
    const last = this.#onTheWay.at(-1)
    if (last !== undefined && !last.isEnd && !isEnd && linkDraw(this.link, item, 'merge') < mergeChance) {
      last.joinNext = true
    }
    const u = linkDraw(this.link, item, 'split')
    if (bytes.length > 1 && u < splitChance) {
      // The random number that chose to split this write into two segments also picks the split point.
      const cut = 1 + Math.floor((u / splitChance) * (bytes.length - 1))
      this.#launch(bytes.subarray(0, cut), isEnd, item)
      this.#launch(bytes.subarray(cut), isEnd, this.link.nextItem())
    } else {
      this.#launch(bytes, isEnd, item)
    }
  }

  #launch(bytes: Uint8Array, isEnd: boolean, item: number): void {
    const tampered = isEnd ? undefined : this.link.tamper(item, bytes, this.opening)
    if (tampered === undefined) {
      this.#carry({ bytes, isEnd, breaks: false, joinNext: false }, item)
    } else {
      const { pieces, breaks } = tampered
      if (!breaks) this.#options.onTampered(this, this.sentBytes)
      // Bytes added by a fault count against the flow-control window too.
      this.#unreadBytes += lengthOf(pieces) - bytes.length
      for (const [i, piece] of pieces.entries())
        this.#carry({ bytes: piece, isEnd, breaks: breaks && i === pieces.length - 1, joinNext: false }, item)
    }
    this.sentBytes += bytes.length
  }

  #carry(segment: Segment, item: number): void {
    const { link } = this
    if (link.easedMs !== this.#easedMs) {
      // The link's latency fault has healed and its delayed data was delivered early, so new segments need not wait for
      // the old arrival time.
      this.#easedMs = link.easedMs
      this.lastArrivalMs = Math.min(this.lastArrivalMs, link.easedMs)
    }
    this.lastArrivalMs = Math.max(this.lastArrivalMs, link.arrivalMs(item, segment.bytes.length))
    this.#onTheWay.push(segment)
    link.at(this.lastArrivalMs, () => this.#arrive())
  }

  /** Called when the oldest segment in flight is due to arrive. A blocked link holds it back. */
  #arrive(): void {
    if (this.#onTheWay.length === 0) return
    this.#due++
    if (this.#stalled) return
    if (this.link.blocked) this.#stall()
    else this.#flushDue()
  }

  #stall(): void {
    this.#stalled = true
    let over = false
    this.link.hold(() => {
      over = true
      this.link.carry(0, () => {
        this.#stalled = false
        this.#flushDue()
      })
    })
    this.#core.scheduler.at(this.#core.scheduler.nowMs + this.#options.giveUpMs, () => {
      if (!over && this.host.alive) this.lose('the other side does not answer')
    })
  }

  #flushDue(): void {
    const { other } = this
    while (this.#due > 0) {
      this.#due--
      const segment = this.#onTheWay.shift()
      if (segment === undefined || other === undefined) return
      if (other.gone) {
        this.#unanswered(other)
        return
      }
      other.#receive(segment)
      if (!segment.breaks) continue
      for (const end of [other, this]) end.lose('the network broke it')
      return
    }
  }

  /**
   * Handles data that reaches a closed socket: a running machine answers with a TCP reset, and a powered-off one causes
   * a timeout.
   */
  #unanswered(other: SimSocket): void {
    this.#onTheWay = []
    this.#due = 0
    if (this.gone) return
    if (this.#core.isReachable(other.host.process)) {
      other.sendReset()
      return
    }
    this.#core.scheduler.at(this.#core.scheduler.nowMs + this.#options.giveUpMs, () => {
      if (this.host.alive) this.lose('the other side does not answer')
    })
  }

  // Buffers an arrived segment, coalescing it with the next if so marked, and delivers what it can.

  #receive(segment: Segment): void {
    if (segment.isEnd) {
      this.#endReceived = true
    } else {
      this.#joining.push(segment.bytes)
      if (segment.joinNext && !segment.breaks) return
      this.#inbox.push(this.#joined(this.#joining))
      this.#joining = []
    }
    this.#deliver()
  }

  /** Concatenates segments into a new buffer, so that receiver and sender never share memory. */
  #joined(parts: readonly Uint8Array[]): Uint8Array {
    const whole = this.#core.makeBytes(lengthOf(parts))
    let at = 0
    for (const part of parts) {
      whole.set(part, at)
      at += part.length
    }
    return whole
  }

  #deliver(): void {
    if (!this.#open || !this.#options.isReading()) return
    while (this.#inbox.length > 0 && !this.#paused && !this.gone) {
      if (this.#waits()) return
      const bytes = this.#read()
      const { handlers } = this
      if (!this.#closedByOwner && handlers !== undefined) {
        this.#trace('deliver', bytes.length, digestOf(bytes))
        this.host.enter((data) => handlers.onData(data), bytes)
      }
      this.other?.consumed(bytes.length, this.link)
    }
    if (!this.#endReceived || this.#inbox.length > 0 || this.#paused || this.gone) return
    // The peer sent FIN, so close this end too after flushing the queue.
    this.#ending = true
    this.#transmit()
    this.#closeIfBothEnded()
  }

  /** With modelled CPU time, one read takes all that has arrived. That is how a busy server comes to batch. */
  #read(): Uint8Array {
    const { pace } = this.host
    if (!pace.isModelled()) return this.#inbox.shift() as Uint8Array
    const bytes = this.#joined(this.#inbox.splice(0))
    pace.received(bytes.length)
    return bytes
  }

  #waits(): boolean {
    const { pace } = this.host
    if (!this.#awaitsTurn && pace.isHeld()) {
      this.#awaitsTurn = true
      pace.wait(() => {
        this.#awaitsTurn = false
        this.#deliver()
      })
    }
    return this.#awaitsTurn
  }

  #closeIfBothEnded(): void {
    if (!this.#endSent || !this.#endReceived || this.gone || this.#inbox.length > 0) return
    this.#soon(() => this.#finish())
  }

  /** Closes the socket gracefully. Data in flight is still delivered. */
  #finish(): void {
    if (this.gone) return
    const onTheWay = this.#onTheWay
    this.#leave()
    this.#onTheWay = onTheWay
    this.#tellClosed(undefined)
  }

  /** Called when the peer has read `count` bytes. The window update travels over `link`. */
  consumed(count: number, link: SimLink): void {
    this.#unreadBytes -= count
    // Only a blocked sender needs a window update.
    if (this.#ackScheduled || this.gone || (this.#queue.length === 0 && !this.#wantsDrain)) return
    this.#ackScheduled = true
    link.carry(0, () => {
      this.#ackScheduled = false
      if (this.gone || !this.host.alive) return
      this.#transmit()
      const { handlers } = this
      if (!this.#wantsDrain || this.#bufferedBytes > 0 || this.#closedByOwner || handlers === undefined) return
      this.#wantsDrain = false
      this.#trace('drain', 0, 0)
      this.host.enter(() => {
        if (!this.#closed) handlers.onDrain()
      }, undefined)
    })
  }
}

function lengthOf(parts: readonly Uint8Array[]): number {
  let sizeBytes = 0
  for (const { length } of parts) sizeBytes += length
  return sizeBytes
}
