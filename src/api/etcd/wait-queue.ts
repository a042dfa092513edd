/**
 * The wait queue behind etcd's locks and elections. Each waiter has a leased key under a common prefix. The oldest key
 * holds the lock, and the others wait until all older keys are deleted. The reads go to this server's
 * replica, which never ignores `waitersOnly`. Source: etcd 3.4 `clientv3/concurrency/key.go`.
 */
import { concatBytes, EMPTY, utf8 } from '../../platform/base/index.ts'
import type { KeyValue, ResponseHeader } from '../../protocol/etcd/index.ts'
import { LEASE_GRANT_RESPONSE, LEASE_GRANT_REQUEST, EVENT_TYPE } from '../../protocol/etcd/index.ts'
import { waiterRequest } from '../../protocol/wire/index.ts'
import { GRPC_STATUS, type GrpcStatus } from '../../protocol/http/index.ts'
import type { Fail, InnerCalls, CallContext } from './inner-calls.ts'

/** TTL of the lease granted for a Lock or Campaign request that names no lease. */
const LEASE_SECONDS = 60n

export function keyOf(prefix: Uint8Array, lease: bigint): Uint8Array {
  return concatBytes([prefix, utf8(lease.toString(16))])
}

export function prefixOf(name: Uint8Array): Uint8Array {
  return concatBytes([name, utf8('/')])
}

/** The range end for `prefix`, which ends with `/`. */
export function endOf(prefix: Uint8Array): Uint8Array {
  const end = new Uint8Array(prefix)
  end[end.length - 1] = (end[end.length - 1] as number) + 1
  return end
}

/** Calls back with the request's lease, or grants one if its id is 0. */
export function withLease(
  calls: InnerCalls,
  outer: CallContext,
  lease: bigint,
  done: (lease: bigint) => void,
  fail: Fail,
): void {
  if (lease !== 0n) return done(lease)
  return calls.ask(
    outer,
    '/etcdserverpb.Lease/LeaseGrant',
    LEASE_GRANT_REQUEST.encode({ id: 0n, ttl: LEASE_SECONDS }),
    {
      decode: LEASE_GRANT_RESPONSE.decode,
      done: ({ id }) => done(id),
      fail,
    },
  )
}

/** Reads the key of the oldest waiter, which holds the lock. */
export function readOldest(
  calls: InnerCalls,
  outer: CallContext,
  prefix: Uint8Array,
  done: (kv: KeyValue | undefined, header: ResponseHeader | undefined) => void,
  fail: Fail,
): void {
  const request = { ...waiterRequest(prefix, 'oldest'), keysOnly: false }
  calls.range(outer, request, ({ kvs: [kv], header }) => done(kv, header), fail)
}

/**
 * Waits until all waiter keys created before `revision` are deleted. Watches only the predecessor, to avoid a
 * thundering herd. Returns a cancel function.
 */
export function awaitPredecessors(
  calls: InnerCalls,
  outer: CallContext,
  place: { readonly prefix: Uint8Array; readonly revision: number },
  done: (header: ResponseHeader | undefined) => void,
  fail: Fail,
): () => void {
  let stopWatch = (): void => {}
  let isClosed = false
  const check = (): void => {
    if (isClosed) return
    calls.range(
      outer,
      waiterRequest(place.prefix, 'newest', place.revision),
      ({ kvs: [last], header }) => {
        if (isClosed) return
        if (last !== undefined) return watch(last.key, (header?.revision ?? 0) + 1)
        isClosed = true
        done(header)
      },
      (status) => {
        if (!isClosed) fail(status)
        isClosed = true
      },
    )
  }
  const watch = (key: Uint8Array, startRevision: number): void => {
    stopWatch = calls.watch(
      outer,
      { key, rangeEnd: EMPTY, startRevision },
      {
        onEvents(events) {
          if (!events.some(({ type }) => type === EVENT_TYPE.delete)) return
          stopWatch()
          check()
        },
        onEnd(status: GrpcStatus) {
          // The watch's revision was compacted: reread the waiters to see whether the predecessor's key still exists.
          if (status.code === GRPC_STATUS.outOfRange) return check()
          if (!isClosed) fail(status)
          isClosed = true
        },
      },
    )
  }
  check()
  return () => {
    isClosed = true
    stopWatch()
  }
}
