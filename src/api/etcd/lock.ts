/**
 * v3lockpb.Lock: Lock and Unlock. Uses the same keys as `etcdctl lock`, so both share one wait queue. Source: etcd 3.4
 * `etcdserver/api/v3lock/lock.go`, `clientv3/concurrency/mutex.go`.
 */
import { EMPTY } from '../../platform/base/index.ts'
import type { StreamHandler, UnaryHandler } from '../listener/index.ts'
import type { ResponseHeader } from '../../protocol/etcd/index.ts'
import {
  DELETE_RANGE_RESPONSE,
  DELETE_RANGE_REQUEST,
  HEADER_RESPONSE,
  LOCK_REQUEST,
  LOCK_RESPONSE,
  PUT_DEFAULTS,
  RANGE_DEFAULTS,
  UNLOCK_REQUEST,
} from '../../protocol/etcd/index.ts'
import { GRPC_STATUS } from '../../protocol/http/index.ts'
import { createdAt, waiterRequest } from '../../protocol/wire/index.ts'
import type { World } from '../../platform/world/index.ts'
import { rejectCall } from './call.ts'
import { awaitPredecessors, keyOf, prefixOf, withLease } from './wait-queue.ts'
import { cleanupContext, type Fail, type InnerCalls, type CallContext } from './inner-calls.ts'
import type { WaitingService } from './blocking-call.ts'

export function lockStreams(
  world: World,
  calls: InnerCalls,
  waiting: WaitingService,
): ReadonlyMap<string, StreamHandler> {
  const lock = waiting.handler(LOCK_REQUEST.decode, ({ request, call, respond, fail }) => {
    const prefix = prefixOf(request.name)
    let stopWaiting: (() => void) | undefined
    let isCancelled = false
    const grant = (key: Uint8Array, header: ResponseHeader | undefined): void =>
      respond(LOCK_RESPONSE.encode({ ...(header && { header }), key }))

    /**
     * Grants the lock only if the waiter's key still exists: if its lease expired during the wait, another client may
     * hold the lock.
     */
    const grantIfPresent = (key: Uint8Array): void =>
      calls.range(
        call,
        { ...RANGE_DEFAULTS, key },
        ({ header, kvs }) => {
          if (kvs.length > 0) grant(key, header)
          else fail({ code: GRPC_STATUS.unknown, message: 'mutex: session is expired' })
        },
        fail,
      )

    /** Deletes a disconnected client's key, which would otherwise acquire the lock and block the other waiters. */
    const withdraw = (key: Uint8Array): void =>
      remove(
        calls,
        cleanupContext(world, call),
        key,
        () => {},
        () => {},
      )

    const enter = (lease: bigint): void => {
      const key = keyOf(prefix, lease)
      const [ownKeyRange, first] = [{ ...RANGE_DEFAULTS, key }, waiterRequest(prefix, 'oldest')]
      const put = { ...PUT_DEFAULTS, key, lease }
      const txn = {
        compare: [createdAt(key, 0)],
        success: [{ type: 'put', put } as const, { type: 'range', range: first } as const],
        failure: [{ type: 'range', range: ownKeyRange } as const, { type: 'range', range: first } as const],
      }
      calls.txn(
        call,
        txn,
        ({ header, succeeded, responses: [ownKeyResponse, holder] }) => {
          if (isCancelled) return withdraw(key)
          const existingRevision =
            ownKeyResponse?.type === 'range' ? ownKeyResponse.range.kvs[0]?.createRevision : undefined
          const revision = (succeeded ? header?.revision : existingRevision) ?? 0
          const holds = holder?.type === 'range' && holder.range.kvs[0]?.createRevision === revision
          if (holds) return grant(key, header)
          const end = awaitPredecessors(
            calls,
            call,
            { prefix, revision },
            () => grantIfPresent(key),
            (status) => {
              withdraw(key)
              fail(status)
            },
          )
          stopWaiting = () => {
            end()
            withdraw(key)
          }
          return undefined
        },
        fail,
      )
    }
    withLease(calls, call, request.lease, enter, fail)
    return () => {
      isCancelled = true
      stopWaiting?.()
    }
  })
  return new Map([['/v3lockpb.Lock/Lock', lock]])
}

export function lockHandlers(calls: InnerCalls): ReadonlyMap<string, UnaryHandler> {
  const unlock: UnaryHandler = (bytes, call) => {
    const request = UNLOCK_REQUEST.decode(bytes)
    if (!request.ok) return rejectCall(call, request.error)
    const done = (header: ResponseHeader | undefined): void =>
      call.respond([HEADER_RESPONSE.encode({ ...(header && { header }) })])
    return remove(calls, call, request.value.key, done, (status) => call.fail(status))
  }
  return new Map([['/v3lockpb.Lock/Unlock', unlock]])
}

function remove(
  calls: InnerCalls,
  outer: CallContext,
  key: Uint8Array,
  done: (header: ResponseHeader | undefined) => void,
  fail: Fail,
): void {
  calls.ask(
    outer,
    '/etcdserverpb.KV/DeleteRange',
    DELETE_RANGE_REQUEST.encode({ key, rangeEnd: EMPTY, prevKv: false }),
    {
      decode: DELETE_RANGE_RESPONSE.decode,
      done: ({ header }) => done(header),
      fail,
    },
  )
}
