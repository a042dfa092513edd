/**
 * Blocking unary RPCs (lock, campaign, job polling). They are served as streams, because only stream handlers are
 * notified of cancellation.
 */
import { failure, type Result } from '../../platform/base/index.ts'
import type { StreamCall, StreamHandler } from '../listener/index.ts'
import { GRPC_STATUS, type GrpcStatus } from '../../protocol/http/index.ts'
import { toStatus } from './errors.ts'

/** Maximum number of lock, campaign and job-polling calls blocked at once. */
const MAX_WAITING = 65_536

export type WaitingCall<T> = {
  readonly request: T
  readonly call: StreamCall
  respond(message: Uint8Array): void
  fail(status: GrpcStatus): void
}

export type WaitingService = {
  /**
   * Creates the handler of a blocking RPC. `begin` starts the call and returns a cleanup function, run if the client
   * cancels before the response.
   */
  handler<T>(decode: (bytes: Uint8Array) => Result<T>, begin: (waiting: WaitingCall<T>) => () => void): StreamHandler
  /** Fails all blocked calls at shutdown. */
  stop(): void
}

export function createWaitingService(): WaitingService {
  const open = new Set<() => void>()
  const handler: WaitingService['handler'] = (decode, begin) => (call) => {
    let leave: (() => void) | undefined
    let isBegun = false
    let isClosed = false

    const close = (): boolean => {
      if (isClosed) return false
      isClosed = true
      open.delete(stop)
      return true
    }
    const fail = (status: GrpcStatus): void => {
      if (close()) call.finish(status)
    }
    const stop = (): void => {
      leave?.()
      fail(toStatus(failure('stopping', 'cannot wait for the lock, election or job: this server is shutting down')))
    }
    return {
      onMessage(message) {
        if (isBegun || isClosed) return
        isBegun = true
        const request = decode(message)
        if (!request.ok) return fail(toStatus(request.error))
        if (open.size >= MAX_WAITING)
          return fail(
            toStatus(
              failure(
                'too-many-requests',
                `${MAX_WAITING} calls already wait for locks, elections and jobs on this server, which is the limit`,
              ),
            ),
          )
        open.add(stop)
        leave = begin({
          request: request.value,
          call,
          respond(response) {
            if (!close()) return
            call.send(response)
            call.finish({ code: GRPC_STATUS.ok, message: '' })
          },
          fail,
        })
        return undefined
      },
      onHalfClose() {
        if (!isBegun)
          fail({ code: GRPC_STATUS.internal, message: 'the client closed the call without sending a request message' })
      },
      onWritable() {},
      onCancel() {
        if (close()) leave?.()
      },
    }
  }
  return {
    handler,
    stop: () => {
      for (const end of Array.from(open)) end()
    },
  }
}
