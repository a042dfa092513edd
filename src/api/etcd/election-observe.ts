/**
 * v3electionpb.Election/Observe: streams the current leader, each value it proclaims, and its successors. Source: etcd
 * 3.4 `clientv3/concurrency/election.go`.
 */
import { EMPTY } from '../../platform/base/index.ts'
import type { StreamHandler } from '../listener/index.ts'
import type { KeyValue, ResponseHeader, WatchedEvent } from '../../protocol/etcd/index.ts'
import { EVENT_TYPE, LEADER_REQUEST, LEADER_RESPONSE } from '../../protocol/etcd/index.ts'
import { GRPC_STATUS, type GrpcStatus } from '../../protocol/http/index.ts'
import { toStatus } from './errors.ts'
import type { InnerCalls, CallContext } from './inner-calls.ts'
import { endOf, prefixOf, readOldest } from './wait-queue.ts'

export function observeHandler(calls: InnerCalls): StreamHandler {
  return (call) => {
    let stop: (() => void) | undefined
    let isClosed = false
    const end = (status: GrpcStatus): void => {
      if (isClosed) return
      isClosed = true
      call.finish(status)
    }
    return {
      onMessage(message) {
        if (stop !== undefined || isClosed) return
        const request = LEADER_REQUEST.decode(message)
        if (!request.ok) return end(toStatus(request.error))
        stop = follow(calls, call, prefixOf(request.value.name), {
          onLeader: (kv, header) => void call.send(LEADER_RESPONSE.encode({ ...(header && { header }), kv })),
          onEnd: end,
        })
      },
      onHalfClose() {},
      onWritable() {},
      onCancel() {
        isClosed = true
        stop?.()
      },
    }
  }
}

type Listener = {
  readonly onLeader: (kv: KeyValue, header: ResponseHeader | undefined) => void
  readonly onEnd: (status: GrpcStatus) => void
}

/** Observes an election. Returns a cancel function. */
function follow(calls: InnerCalls, outer: CallContext, prefix: Uint8Array, { onLeader, onEnd }: Listener): () => void {
  let isClosed = false
  let stopWatch = (): void => {}

  const readLeader = (): void => {
    stopWatch()
    if (isClosed) return
    readOldest(
      calls,
      outer,
      prefix,
      (kv, header) => {
        if (isClosed) return
        const startRevision = (header?.revision ?? 0) + 1
        if (kv === undefined) return awaitFirst(startRevision)
        onLeader(kv, header)
        return followKey(kv.key, startRevision)
      },
      onEnd,
    )
  }
  const watch = (
    range: { readonly key: Uint8Array; readonly rangeEnd: Uint8Array; readonly startRevision: number },
    onEvents: (events: readonly WatchedEvent[], header: ResponseHeader | undefined) => void,
  ): void => {
    stopWatch = calls.watch(outer, range, {
      onEvents,
      onEnd: (status) => (status.code === GRPC_STATUS.outOfRange ? readLeader() : onEnd(status)),
    })
  }
  /** The election has no leader: wait for the first candidate. */
  const awaitFirst = (startRevision: number): void =>
    watch({ key: prefix, rangeEnd: endOf(prefix), startRevision }, (events) => {
      if (events.some(({ type }) => type === EVENT_TYPE.put)) readLeader()
    })
  const followKey = (key: Uint8Array, startRevision: number): void =>
    watch({ key, rangeEnd: EMPTY, startRevision }, (events, header) => {
      for (const { type, kv } of events) {
        if (type === EVENT_TYPE.delete) return readLeader()
        if (kv !== undefined) onLeader(kv, header)
      }
      return undefined
    })
  readLeader()
  return () => {
    isClosed = true
    stopWatch()
  }
}
