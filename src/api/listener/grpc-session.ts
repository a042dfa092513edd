/**
 * A client's gRPC connection: joins the protocol state machine to the socket, dispatches calls and enforces deadlines.
 * A client that stops reading gets backpressure and is eventually disconnected.
 */
import type { GrpcCall, GrpcServerConnection, GrpcServerHandlers } from '../../protocol/http/index.ts'
import { createGrpcServer, GRPC_STATUS } from '../../protocol/http/index.ts'
import type { ConnectionHandlers } from '../../platform/world/index.ts'
import type { BacklogConnection } from './output-backlog.ts'
import { createDeadlines, type Deadlines } from './deadlines.ts'
import type { Flushable } from './flusher.ts'
import type { HttpOutput } from './types.ts'
import { answerHttp, takeRequest } from './http-router.ts'
import { KeepAlive } from './keep-alive.ts'
import { OpenStream, OpenUnary, type CallHost, type OpenCall } from './open-call.ts'
import { OutputGate, MAX_UNREAD_BYTES } from './output-gate.ts'
import type { PortSession, SessionContext } from './session.ts'

export class GrpcSession implements CallHost, Flushable, BacklogConnection, PortSession {
  readonly handlers: ConnectionHandlers
  readonly machine: GrpcServerConnection
  readonly commonName: CallHost['commonName']
  readonly origin: CallHost['origin']
  readonly tracing: CallHost['tracing']
  readonly hasRoom: CallHost['hasRoom']
  private readonly context: SessionContext
  private readonly calls = new Map<number, OpenCall>()
  private readonly deadlines: Deadlines
  private readonly keepAlive: KeepAlive
  private readonly outputGate: OutputGate
  /** True while the socket applies backpressure: nothing is written or read until it drains. */
  private isHeld = false
  private isEnded = false
  /** Arrival time of the bytes being handled, from which call deadlines are measured. */
  private arrivedMs = 0

  constructor(context: SessionContext) {
    this.context = context
    this.commonName = context.commonName
    this.origin = context.origin
    this.tracing = context.world.tracing
    this.machine = createGrpcServer(context.limits, this.receiving())
    // Only complete responses count toward the unread-output limit: one unread stream must not block other calls.
    this.outputGate = new OutputGate(
      () => this.isEnded || this.machine.queuedResponseBytes + context.connection.bufferedBytes() <= MAX_UNREAD_BYTES,
    )
    this.hasRoom = this.outputGate.has
    this.deadlines = createDeadlines(context.world.clock, this.calls)
    this.keepAlive = new KeepAlive(context.world.clock, context.times, {
      ask: (answered) => {
        this.machine.ping(answered)
        this.mark()
      },
      giveUp: (reason) => this.giveUp(reason),
    })
    this.handlers = {
      onData: (bytes) => this.receive(bytes),
      onDrain: () => this.release(),
      onClose: () => this.finish(),
    }
    this.keepAlive.onReceived()
    this.mark()
  }

  isFromServerAt(serverHost: string): boolean {
    return this.context.connection.certificateProblem({ serverHost }) === undefined
  }

  flush(): void {
    if (this.isEnded) return
    this.writeOut()
    const { machine, context } = this
    const { world, connection, limits, backlog } = context
    if (machine.failed !== undefined) {
      const reason = machine.failed.message
      world.diagnostics.log('info', 'client-ended', { client: connection.remoteAddress, reason })
      this.close()
    } else if (connection.bufferedBytes() > limits.maxOutputBytes) this.giveUp('it does not read its answers')
    else if (machine.isDrained && !this.isHeld) this.close()
    else {
      backlog.holds(this, machine.queuedBytes + connection.bufferedBytes())
      this.outputGate.notify()
    }
  }

  giveUp(reason: string): void {
    const { world, connection } = this.context
    world.diagnostics.log('info', 'client-ended', { client: connection.remoteAddress, reason })
    this.end()
  }

  drain(): void {
    this.machine.drain()
    this.mark()
  }

  end(): void {
    this.context.connection.reset()
    this.finish()
  }

  mark(): void {
    this.context.flusher.mark(this)
  }

  nowMs(): number {
    return this.context.world.clock.monotonicMs()
  }

  onOver(id: number): void {
    this.calls.delete(id)
    this.context.counters.openCalls--
  }

  private receiving(): GrpcServerHandlers {
    return {
      onCall: (call) => this.begin(call),
      onMessage: (id, message) => this.calls.get(id)?.onMessage(message),
      onHalfClose: (id) => this.calls.get(id)?.onHalfClose(),
      onCancel: (id) => this.calls.get(id)?.onCancel(),
      onWritable: (id) => this.calls.get(id)?.onWritable(),
      onHttp: (request) => this.machine.respondHttp(request.id, answerHttp(this.context, 2, request)),
      takeHttp: (request) => {
        const isWaiting = request.fields.get('expect')?.toLowerCase() === '100-continue'
        const output = this.outputOf(request.id, isWaiting)
        const exchange = this.context.services.inner?.(request, output) ?? takeRequest(this.context, request, output)
        if (exchange !== undefined && exchange.expectsContinue !== true) output.sendContinue()
        return exchange
      },
    }
  }

  /**
   * Dispatches a new gRPC call, or rejects it if the server is not serving, the method is unknown or the deadline has
   * passed.
   */
  private begin(call: GrpcCall): void {
    const { machine, arrivedMs } = this
    const { services, methods, counters } = this.context
    if (services.refusal !== undefined) return machine.finish(call.id, services.refusal())
    this.origin.noteHeaders(call.metadata)
    const method = methods.get(call.path)
    if (method === undefined) {
      return machine.finish(call.id, { code: GRPC_STATUS.unimplemented, message: `unknown method ${call.path}` })
    }
    method.counters.started++
    if (call.timeoutMs === 0) {
      method.counters.ended(GRPC_STATUS.deadlineExceeded)
      const message = 'the deadline had passed on arrival'
      return machine.finish(call.id, { code: GRPC_STATUS.deadlineExceeded, message })
    }
    const deadlineMs = call.timeoutMs === undefined ? Number.POSITIVE_INFINITY : arrivedMs + call.timeoutMs
    counters.calls++
    counters.openCalls++
    if (method.type === 'unary') this.calls.set(call.id, new OpenUnary(this, call, deadlineMs, arrivedMs, method))
    else {
      const open = new OpenStream(this, call, deadlineMs, method.counters)
      this.calls.set(call.id, open)
      open.begin(method.handler)
    }
    return this.deadlines.watch(deadlineMs)
  }

  /** Creates the output for a plain HTTP request. `isWaiting` means that the client expects `100 Continue`. */
  private outputOf(id: number, isWaiting: boolean): HttpOutput {
    const { machine } = this
    return {
      reply: (reply) => {
        machine.respondHttp(id, reply)
        this.mark()
      },
      sendContinue: () => {
        if (isWaiting) machine.continueHttp(id)
        this.mark()
      },
      begin: (head) => machine.beginHttp(id, head),
      write: (bytes) => {
        this.mark()
        return machine.writeHttp(id, bytes)
      },
      end: () => {
        machine.endHttp(id)
        this.mark()
      },
      abort: () => {
        machine.abortHttp(id)
        this.mark()
      },
      pause: () => machine.pause(id),
      resume: () => {
        machine.resume(id)
        this.mark()
      },
      hasRoom: this.hasRoom,
    }
  }

  private receive(bytes: Uint8Array): void {
    if (this.isEnded) return
    this.context.counters.receivedBytes += bytes.length
    this.keepAlive.onReceived()
    this.arrivedMs = this.nowMs()
    this.machine.receive(bytes, this.arrivedMs)
    this.mark()
  }

  /** Writes all pending output, and pauses the connection if the socket is full. */
  private writeOut(): void {
    const { machine, context } = this
    if (this.isHeld) return
    for (let output = machine.takeOutput(); output !== undefined; output = machine.takeOutput()) {
      context.counters.sentBytes += output.length
      if (context.connection.write(output) || this.isHeld) continue
      this.isHeld = true
      machine.hold()
      context.connection.pause()
      this.keepAlive.blocked()
    }
  }

  /** Resumes reading and writing once the socket has drained. */
  private release(): void {
    if (!this.isHeld || this.isEnded) return
    this.isHeld = false
    this.keepAlive.unblocked()
    this.machine.release()
    this.context.connection.resume()
    this.mark()
  }

  private close(): void {
    this.context.connection.close()
    this.finish()
  }

  private finish(): void {
    if (this.isEnded) return
    this.isEnded = true
    this.keepAlive.stop()
    this.deadlines.stop()
    this.machine.closed()
    this.context.backlog.holds(this, 0)
    this.outputGate.notify()
    this.context.onEnd()
  }
}
