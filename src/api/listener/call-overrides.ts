/** Wraps a gRPC call with different metadata or response callbacks, so that one handler can delegate it to another. */
import type { GrpcStatus, Metadata } from '../../protocol/http/index.ts'
import type { Call, StreamCall } from './types.ts'

type Changes = Partial<Pick<Call, 'metadata' | 'respond' | 'fail'>>

/** Returns `call` with some members overridden. `cancelled` still tracks the original. */
export function overrideCall(call: Call, changes: Changes): Call {
  return new OverriddenCall(call, changes)
}

class OverriddenCall implements Call {
  readonly metadata: Metadata
  readonly #call: Call
  readonly #changes: Changes

  constructor(call: Call, changes: Changes) {
    this.metadata = changes.metadata ?? call.metadata
    this.#call = call
    this.#changes = changes
  }

  get commonName(): string | undefined {
    return this.#call.commonName
  }

  get deadlineMs(): number {
    return this.#call.deadlineMs
  }

  get cancelled(): boolean {
    return this.#call.cancelled
  }

  get client(): object {
    return this.#call.client
  }

  /** Absent if `respond` is overridden, which needs the whole message. */
  get respondInSlices(): Call['respondInSlices'] {
    return this.#changes.respond === undefined ? this.#call.respondInSlices?.bind(this.#call) : undefined
  }

  respond(parts: readonly Uint8Array[]): void {
    const { respond } = this.#changes
    if (respond === undefined) this.#call.respond(parts)
    else respond(parts)
  }

  fail(status: GrpcStatus): void {
    const { fail } = this.#changes
    if (fail === undefined) this.#call.fail(status)
    else fail(status)
  }

  hasRoom(callback: () => void): boolean {
    return this.#call.hasRoom(callback)
  }
}

/** Returns a wrapper of a streaming gRPC call with different metadata. */
export function overrideStream(call: StreamCall, metadata: Metadata): StreamCall {
  return {
    metadata,
    commonName: call.commonName,
    deadlineMs: call.deadlineMs,
    client: call.client,
    hasRoom: call.hasRoom?.bind(call),
    get cancelled() {
      return call.cancelled
    },
    send: (message) => call.send(message),
    sendParts: (parts) => call.sendParts(parts),
    finish: (status) => call.finish(status),
    pause: () => call.pause(),
    resume: () => call.resume(),
  }
}
