/** An HTTP/1.1 client connection: health probes, Prometheus, S3 and the JSON gateway. */
import { Http1Server, type HttpExchange } from '../../protocol/http/index.ts'
import type { ConnectionHandlers, Timer } from '../../platform/world/index.ts'
import type { BacklogConnection } from './output-backlog.ts'
import type { Flushable } from './flusher.ts'
import type { HttpOutput } from './types.ts'
import { answerHttp, takeRequest } from './http-router.ts'
import { OutputGate, MAX_UNREAD_BYTES } from './output-gate.ts'
import type { PortSession, SessionContext } from './session.ts'

/** What the connection's timeout is waiting for: the rest of a request, the client reading, or the next request. */
type Wait = 'request' | 'read' | 'idle'

export class Http1Session implements Flushable, BacklogConnection, PortSession {
  readonly handlers: ConnectionHandlers
  private readonly context: SessionContext
  private readonly machine: Http1Server
  private readonly output: HttpOutput
  private readonly outputGate: OutputGate
  private isEnded = false
  /** True while the socket applies backpressure. */
  private isFull = false
  /** True if writing a response chunk returned false, so `onWritable` must be called once the socket drains. */
  private owesWritable = false
  private isPausedByCall = false
  private isPaused = false
  private isDraining = false
  private timer: Timer | undefined
  private waitsFor: Wait | undefined
  /** The handlers of the most recent S3 or JSON gateway request on this connection. */
  private exchange: HttpExchange | undefined
  /** After a WebSocket upgrade, these handlers receive all connection events. */
  private successor: ConnectionHandlers | undefined

  constructor(context: SessionContext) {
    const { connection } = context
    this.context = context
    this.outputGate = new OutputGate(() => this.isEnded || connection.bufferedBytes() <= MAX_UNREAD_BYTES)
    this.machine = new Http1Server(
      (request) => answerHttp(context, 1, request),
      (request) => (this.exchange = takeRequest(context, request, this.output)),
    )
    this.output = this.outputTo(this.machine)
    this.handlers = {
      onData: (bytes) => (this.successor === undefined ? this.receive(bytes) : this.successor.onData(bytes)),
      onDrain: () => (this.successor === undefined ? this.onDrained() : this.successor.onDrain()),
      onClose: (reason) => {
        this.successor?.onClose(reason)
        this.finish()
      },
    }
  }

  flush(): void {
    const { machine, context } = this
    const { connection } = context
    if (this.isEnded) return
    this.writeOut()
    context.backlog.holds(this, connection.bufferedBytes() + machine.waitingBytes)
    const isLast = machine.finished || (this.isDraining && !machine.isMidRequest && !machine.isAnswering)
    // Do not close the connection under backpressure: the end of the response may not have been written to the socket
    // yet.
    if (isLast && !this.isFull) {
      connection.close()
      this.finish()
    } else if (machine.isUpgraded && !this.isFull) {
      this.successor = context.openWebSocket(machine.takeRest())
      this.finish()
    } else {
      this.updateBackpressure()
      this.wait()
    }
  }

  giveUp(reason: string): void {
    const { world, connection } = this.context
    world.diagnostics.log('info', 'client-ended', { client: connection.remoteAddress, reason })
    this.end()
  }

  drain(): void {
    this.isDraining = true
    this.mark()
  }

  end(): void {
    this.context.connection.reset()
    this.finish()
  }

  private mark(): void {
    this.context.flusher.mark(this)
  }

  /** Creates the `HttpOutput` through which a request handler writes its response. */
  private outputTo(machine: Http1Server): HttpOutput {
    return {
      reply: (reply) => {
        machine.reply(reply)
        this.endResponse()
      },
      sendContinue: () => {
        machine.sendContinue()
        this.mark()
      },
      begin: (head) => machine.begin(head),
      write: (bytes) => {
        machine.write(bytes)
        this.mark()
        this.owesWritable = this.isFull
        return !this.isFull
      },
      end: () => {
        machine.end()
        this.endResponse()
      },
      abort: () => this.end(),
      pause: () => this.pauseForCall(true),
      resume: () => this.pauseForCall(false),
      hasRoom: this.outputGate.has,
    }
  }

  private receive(bytes: Uint8Array): void {
    if (this.isEnded) return
    this.context.counters.receivedBytes += bytes.length
    this.machine.receive(bytes)
    this.mark()
  }

  /** Resumes writing the response once the socket has drained. */
  private onDrained(): void {
    if (this.isEnded) return
    const { owesWritable } = this
    this.isFull = false
    this.owesWritable = false
    if (owesWritable && this.machine.isAnswering) this.exchange?.onWritable()
    this.outputGate.notify()
    this.mark()
  }

  private writeOut(): void {
    const { machine, context } = this
    while (!this.isFull) {
      const output = machine.takeOutput()
      if (output === undefined && !machine.isResting) break
      if (output !== undefined) {
        context.counters.sentBytes += output.length
        this.waitsFor = undefined
        this.isFull = !context.connection.write(output)
      }
      // Handle the next pipelined request only once the previous response has drained.
      if (!this.isFull) machine.proceed()
    }
  }

  /** After a response, clears any read pause left by its handler, so that the next request is read. */
  private endResponse(): void {
    this.isPausedByCall = false
    this.owesWritable = false
    this.mark()
  }

  private pauseForCall(isPaused: boolean): void {
    this.isPausedByCall = isPaused
    this.updateBackpressure()
  }

  /** Pauses reading under backpressure, or while a pipelined request waits. */
  private updateBackpressure(): void {
    const mustPause = this.isFull || this.isPausedByCall || this.machine.isHolding
    if (mustPause === this.isPaused) return
    this.isPaused = mustPause
    if (mustPause) this.context.connection.pause()
    else this.context.connection.resume()
  }

  /**
   * Arms the timeout for the connection's current phase. It is not reset within a phase, so a client cannot hold a
   * request open by trickling bytes (Slowloris). There is no timeout while a request is being served.
   */
  private wait(): void {
    const { machine, context } = this
    const next = this.isFull ? 'read' : machine.isMidRequest ? 'request' : machine.isAnswering ? undefined : 'idle'
    if (next === this.waitsFor && next !== 'idle') return
    this.waitsFor = next
    this.timer?.cancel()
    if (next === undefined) return
    const { world, times, connection } = context
    const { keepAliveMs, timeoutMs } = times
    const readingMs = this.exchange?.readTimeoutMs ?? timeoutMs
    const waitMs = { idle: keepAliveMs, request: timeoutMs, read: readingMs }[next]
    this.timer = world.clock.setTimer(waitMs, () => {
      if (next === 'read') connection.reset()
      else connection.close()
      this.finish()
    })
  }

  private finish(): void {
    if (this.isEnded) return
    this.isEnded = true
    this.timer?.cancel()
    this.context.backlog.holds(this, 0)
    if (this.machine.isAnswering) this.exchange?.onCancel()
    this.outputGate.notify()
    this.context.onEnd()
  }
}
