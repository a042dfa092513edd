/**
 * A watch as an async iterator. `watch-streams.ts` handles failover, and `read-ahead.ts` buffers unread events.
 *
 * Guarantees: (1) events arrive once, in revision order, with a revision never split across batches; (2) no event is
 * skipped: a compaction fails the watch; (3) a slow reader causes backpressure, so the buffer is bounded; (4) the watch
 * fails with `wrong-cluster` if the cluster changes; (5) without a start revision, it reports nothing that this client
 * had already written or read.
 * Never: treats the header of a response with events as progress, since etcd's headers can be ahead of the events.
 */
import { EMPTY, failure, SkeinError, type Failure } from '../../platform/base/index.ts'
import type { WatchCreateRequest, WatchedEvent, WatchResponse } from '../../protocol/etcd/index.ts'
import { ownKeyValue, EVENT_TYPE, WATCH_FILTER } from '../../protocol/etcd/index.ts'
import { keysOf } from '../base/bytes.ts'
import {
  cancelled,
  earlierRevision,
  isOtherCluster,
  otherCluster,
  otherIdentity,
  type KnownCluster,
  type Signals,
  type Subscription,
  type WatchStreams,
} from '../rpc/index.ts'
import type { Watch, WatchEvent, WatchOptions } from '../base/types.ts'
import { createStartRevision } from './start-revision.ts'
import { createReadAhead } from './read-ahead.ts'

export type WatchHost = {
  readonly signals: Signals
  readonly cluster: KnownCluster
  /** Reads the store's revision linearizably, since a single server may lag. */
  readonly revisionNow: (key: Uint8Array) => Promise<number | undefined>
  /** Receives the watched space's cluster id, before `started` resolves. */
  readonly onClusterId?: (clusterId: bigint) => void
}

export function openWatch(streams: WatchStreams, host: WatchHost, options: WatchOptions): Watch {
  const { signals, cluster, revisionNow } = host
  const interval = keysOf(options)
  /** The first revision that the watch has not received. Without a start revision, 0 until the watch is established. */
  let next = options.startRevision ?? 0
  const startPoint = createStartRevision(cluster, async () => revisionNow(interval.key))
  /** True while the watch restarts from an earlier revision. Responses are dropped meanwhile, and will be resent. */
  let isRestarting = false
  /**
   * The watched cluster's id and highest known revision. A start revision above 1 is assumed to come from an earlier
   * response to this client.
   */
  let { clusterId, revision: known } = next > 1 ? cluster.last : { clusterId: 0n, revision: 0 }
  /** The random identity of the watched cluster, or 0n until a server has reported it. */
  let identity = 0n
  let subscription: Subscription | undefined
  const readAhead = createReadAhead({ park: () => subscription?.park(), resume: () => subscription?.resume() })
  let isClosed = false
  let failsOver = true
  let unsubscribe: (() => void) | undefined
  /** The events received so far of a watch response that the server split into fragments. */
  let parts: WatchedEvent[] = []
  let start: { readonly resolve: (revision: number) => void; readonly reject: (error: SkeinError) => void } | undefined
  const started = new Promise<number>((resolve, reject) => {
    start = { resolve, reject }
  })
  // Avoid an unhandled rejection of `started`: the watch's iterator throws the same error.
  started.catch(() => undefined)

  const end = (error: SkeinError | undefined): void => {
    if (isClosed) return
    isClosed = true
    subscription?.close()
    unsubscribe?.()
    const why = error ?? new SkeinError(failure('connection-lost', 'the watch was closed before it was established'))
    start?.reject(why)
    start = undefined
    readAhead.end(error)
  }
  const onAbort = (): void => {
    readAhead.clear()
    end(cancelled('the watch', options.signal))
  }

  /** Fails the watch if the cluster's id or identity has changed, or its revision has gone backwards. */
  const checkCluster = (revision: number, found: bigint, foundIdentity: bigint): void => {
    if (isOtherCluster(clusterId, found)) return end(new SkeinError(otherCluster('the watch', clusterId, found)))
    if (isOtherCluster(identity, foundIdentity)) return end(new SkeinError(otherIdentity('the watch')))
    if (found !== 0n) clusterId = found
    if (foundIdentity !== 0n) identity = foundIdentity
    if (revision < known) void checkRevision(known)
    known = Math.max(known, revision)
  }
  /**
   * Uses a linearizable read to tell whether a lower revision means a lagging server or a cluster restored from backup.
   */
  const checkRevision = async (reached: number): Promise<void> => {
    // If reading the current revision fails, the watch stream will break too, and this check reruns on the next server.
    const now = await revisionNow(interval.key).catch(() => undefined)
    if (now !== undefined && now < reached) end(new SkeinError(earlierRevision('the watch', reached, now)))
  }

  const restart = (first: number): void => {
    next = first
    readAhead.nextRevision = first
    isRestarting = true
    subscription?.park()
    subscription?.resume()
  }

  const take = (response: WatchResponse): void => {
    if (isRestarting) return
    known = Math.max(known, response.header?.revision ?? 0)
    if (response.events.length === 0) {
      // A progress notification: everything up to this revision has been sent.
      if (!response.fragment && parts.length === 0) next = Math.max(next, (response.header?.revision ?? 0) + 1)
      return
    }
    // Append in a loop, not with spread arguments: a response may have more events than a call's argument limit.
    for (const event of response.events) parts.push(event)
    if (response.fragment) return
    const events = parts.map(eventOf).filter(({ kv }) => kv.modRevision >= next)
    parts = []
    const last = events.at(-1)
    if (last === undefined) return
    next = last.kv.modRevision + 1
    readAhead.put({ revision: last.kv.modRevision, events })
  }

  const close = (): void => {
    readAhead.clear()
    end(undefined)
  }

  if (options.signal?.aborted === true) onAbort()
  else {
    unsubscribe = signals.on(options.signal, onAbort)
    subscription = streams.add({
      create: () => createRequest(options, interval, next),
      onCreated(revision, found, foundIdentity) {
        checkCluster(revision, found, foundIdentity)
        if (found !== 0n) host.onClusterId?.(found)
        isRestarting = false
        if (next === 0) next = startPoint.after(revision, found)
        startPoint.confirm(restart)
        readAhead.nextRevision ??= next
        start?.resolve(Math.max(revision, next - 1))
        start = undefined
      },
      onResponse: take,
      onLost() {
        parts = []
        if (!failsOver && start === undefined)
          end(new SkeinError(failure('connection-lost', 'the watch lost its server')))
      },
      onRejected: (why: Failure) => end(new SkeinError(why)),
      onClosed: close,
    })
  }
  return {
    started,
    get nextRevision() {
      return readAhead.nextRevision
    },
    disableFailover: () => void (failsOver = false),
    close,
    [Symbol.asyncIterator]: () => ({
      next: () => readAhead.take(),
      return() {
        close()
        return Promise.resolve({ done: true, value: undefined })
      },
    }),
    [Symbol.asyncDispose]() {
      close()
      return Promise.resolve()
    },
  }
}

function createRequest(
  options: WatchOptions,
  interval: { readonly key: Uint8Array; readonly rangeEnd: Uint8Array },
  startRevision: number,
): WatchCreateRequest {
  const filters = [
    ...(options.noPut === true ? [WATCH_FILTER.noPut] : []),
    ...(options.noDelete === true ? [WATCH_FILTER.noDelete] : []),
  ]
  return {
    ...interval,
    startRevision,
    progressNotify: true,
    filters,
    prevKv: options.prevKv ?? false,
    watchId: 0,
    fragment: true,
    wantsIdentity: true,
  }
}

/** Watches of the same keys get the same decoded events, so each makes its own copy. */
function eventOf({ type, kv, prevKv }: WatchedEvent): WatchEvent {
  return {
    type: type === EVENT_TYPE.delete ? 'delete' : 'put',
    kv: ownKeyValue(kv ?? { key: EMPTY, createRevision: 0, modRevision: 0, version: 0, value: EMPTY, lease: 0n }),
    ...(prevKv && { prevKv: ownKeyValue(prevKv) }),
  }
}
