/**
 * Unary and streaming gRPC calls in progress. Each connects the gRPC connection's state machine to the method's
 * handler.
 */
import { EMPTY } from '../../platform/base/index.ts'
import type { Span, Tracing } from '../../platform/world/index.ts'
import type { GrpcCall, GrpcServerConnection, GrpcStatus, Metadata } from '../../protocol/http/index.ts'
import { GRPC_STATUS } from '../../protocol/http/index.ts'
import { FORWARDED_METADATA } from '../../protocol/wire/index.ts'
import type { CallStats } from './call-stats.ts'
import type { ClientOrigin } from './client-origin.ts'
import type { MethodCounters } from './method-counters.ts'
import type { Method } from './methods.ts'
import type { Call, SlicedResponse, StreamCall, StreamHandler, StreamHandlers, UnaryHandler } from './types.ts'

/** The part of a gRPC connection through which a call sends its response. */
export type CallOutput = Pick<
  GrpcServerConnection,
  'respond' | 'beginMessage' | 'writeMessage' | 'sendParts' | 'finish' | 'pause' | 'resume'
>

/** What a gRPC call needs from the client session that carries it. */
export interface CallHost {
  readonly machine: CallOutput
  nowMs(): number
  /** The common name in the client's certificate. */
  readonly commonName: string | undefined
  readonly origin: ClientOrigin
  isFromServerAt?(host: string): boolean
  readonly tracing: Tracing | undefined
  /** Schedules the session's output flush for the end of the turn. */
  mark(): void
  onOver(id: number): void
  hasRoom(callback: () => void): boolean
}

export interface OpenCall {
  readonly deadlineMs: number
  onMessage(message: Uint8Array): void
  onHalfClose(): void
  onWritable(): void
  onCancel(): void
  /** Fails the call with DEADLINE_EXCEEDED. */
  expire(): void
}

const DEADLINE_EXCEEDED: GrpcStatus = {
  code: GRPC_STATUS.deadlineExceeded,
  message: 'the deadline passed before the call was answered',
}

class CallBase {
  readonly metadata: Metadata
  readonly deadlineMs: number
  protected readonly id: number
  protected readonly host: CallHost
  protected readonly counters: MethodCounters
  private readonly span: Span | undefined
  private isFinished = false

  constructor(host: CallHost, call: GrpcCall, deadlineMs: number, counters: MethodCounters) {
    this.host = host
    this.counters = counters
    this.span = host.tracing?.server(call.path, call.metadata)
    this.id = call.id
    this.metadata = call.metadata
    this.deadlineMs = deadlineMs
  }

  get commonName(): string | undefined {
    return this.host.commonName
  }

  get origin(): ClientOrigin {
    return this.host.origin
  }

  get cancelled(): boolean {
    return this.isFinished || (this.deadlineMs !== Number.POSITIVE_INFINITY && this.host.nowMs() > this.deadlineMs)
  }

  get client(): object {
    return this.host
  }

  hasRoom(callback: () => void): boolean {
    return !this.isOpen || this.host.hasRoom(callback)
  }

  protected get isOpen(): boolean {
    return !this.isFinished
  }

  /** Records the call's completion with a gRPC status code. Returns false if it had already completed. */
  protected close(code: number, message?: string): boolean {
    if (this.isFinished) return false
    this.isFinished = true
    this.span?.end(code, message)
    this.counters.ended(code)
    this.host.onOver(this.id)
    this.host.mark()
    return true
  }
}

export class OpenUnary extends CallBase implements Call, OpenCall {
  private readonly handler: UnaryHandler
  private readonly work: CallStats | undefined
  private readonly arrivedMs: number
  private message: Uint8Array | undefined = undefined
  /** Resumes a response that is written in slices. */
  private resume: (() => void) | undefined = undefined

  constructor(
    host: CallHost,
    call: GrpcCall,
    deadlineMs: number,
    arrivedMs: number,
    method: Extract<Method, { type: 'unary' }>,
  ) {
    super(host, call, deadlineMs, method.counters)
    this.handler = method.handler
    this.work = method.work
    this.arrivedMs = arrivedMs
  }

  protected override close(code: number, message?: string): boolean {
    if (!super.close(code, message)) return false
    const tookMs = this.host.nowMs() - this.arrivedMs
    this.counters.seconds.observe(tookMs / 1000)
    // A forwarded call is counted by the server that forwarded it.
    if (this.work !== undefined && !this.metadata.has(FORWARDED_METADATA)) this.work.ended(code, tookMs)
    this.resume?.()
    return true
  }

  respond(parts: readonly Uint8Array[]): void {
    if (!this.close(GRPC_STATUS.ok)) return
    this.counters.sent++
    this.host.machine.respond(this.id, parts)
  }

  respondInSlices(sizeBytes: number, onWritable: () => void): SlicedResponse {
    const { id, host } = this
    this.resume = onWritable
    if (this.isOpen) host.machine.beginMessage(id, sizeBytes)
    return {
      write: (parts) => {
        if (!this.isOpen) return true
        host.mark()
        return host.machine.writeMessage(id, parts)
      },
      end: () => {
        if (!this.close(GRPC_STATUS.ok)) return
        this.counters.sent++
        host.machine.finish(id, { code: GRPC_STATUS.ok, message: '' })
      },
    }
  }

  fail(status: GrpcStatus): void {
    if (this.close(status.code, status.message)) this.host.machine.finish(this.id, status)
  }

  isFromServerAt(host: string): boolean {
    return this.host.isFromServerAt?.(host) === true
  }

  onMessage(message: Uint8Array): void {
    this.counters.received++
    if (this.message === undefined) this.message = message
    else this.fail({ code: GRPC_STATUS.internal, message: 'a unary call must carry exactly one message' })
  }

  onHalfClose(): void {
    const { message } = this
    if (message === undefined) {
      this.fail({ code: GRPC_STATUS.internal, message: 'the client closed the call without sending a request message' })
      return
    }
    this.message = EMPTY
    this.handler(message, this)
  }

  onWritable(): void {
    this.resume?.()
  }

  onCancel(): void {
    this.close(GRPC_STATUS.cancelled)
  }

  expire(): void {
    this.fail(DEADLINE_EXCEEDED)
  }
}

const NOOP_HANDLERS: StreamHandlers = { onMessage() {}, onHalfClose() {}, onWritable() {}, onCancel() {} }

export class OpenStream extends CallBase implements StreamCall, OpenCall {
  private handlers: StreamHandlers = NOOP_HANDLERS

  begin(handler: StreamHandler): void {
    this.handlers = handler(this)
  }

  send(message: Uint8Array): boolean {
    return this.sendParts([message])
  }

  sendParts(parts: readonly Uint8Array[]): boolean {
    if (!this.isOpen) return true
    this.counters.sent++
    this.host.mark()
    return this.host.machine.sendParts(this.id, parts)
  }

  finish(status: GrpcStatus): void {
    if (this.close(status.code, status.message)) this.host.machine.finish(this.id, status)
  }

  pause(): void {
    if (this.isOpen) this.host.machine.pause(this.id)
  }

  resume(): void {
    if (!this.isOpen) return
    this.host.machine.resume(this.id)
    this.host.mark()
  }

  onMessage(message: Uint8Array): void {
    this.counters.received++
    this.handlers.onMessage(message)
  }

  onHalfClose(): void {
    this.handlers.onHalfClose()
  }

  onWritable(): void {
    this.handlers.onWritable()
  }

  onCancel(): void {
    if (this.close(GRPC_STATUS.cancelled)) this.handlers.onCancel()
  }

  expire(): void {
    if (!this.close(DEADLINE_EXCEEDED.code)) return
    this.host.machine.finish(this.id, DEADLINE_EXCEEDED)
    this.handlers.onCancel()
  }
}
