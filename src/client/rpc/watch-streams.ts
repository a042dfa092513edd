/**
 * Multiplexes a client's watches with the same metadata on one gRPC stream, and recreates them after a failover
 * (`rpc/failover-stream.ts`).
 *
 * Guarantees: (1) a watch resumes from its next revision, so a failover neither skips nor repeats events; (2) a
 * rejected, compacted or slow watch does not affect the others: a slow one is cancelled on the server and recreated
 * once its buffer drains. Never: uses a watch id before the server assigns it. Responses to `create` arrive in request
 * order. Source: etcd 3.4 `clientv3/watch.go`.
 */
import { failure, type Failure, type FailureCode } from '../../platform/base/index.ts'
import { setLoopTimer, type Timer } from '../../platform/world/index.ts'
import type { WatchCreateRequest, WatchResponse } from '../../protocol/etcd/index.ts'
import { createWatchDecoder, WATCH_REQUEST } from '../../protocol/etcd/index.ts'
import { GRPC_STATUS } from '../../protocol/http/index.ts'
import { encodeShardRedirect, redirectFromCancelReason } from '../../protocol/wire/index.ts'
import { createFailoverStream, MAX_NEW_TOKENS, type FailoverStream, type StreamServers } from './failover-stream.ts'
import { classifyStatus } from './error-status.ts'

/** Timeout for opening the watch stream, and for the response to each request that creates a watch. */
const CREATE_TIMEOUT_MS = 4_000
/** The watch id in the response to a rejected `create`. */
const NO_WATCH = -1
/** After one such interval of silence the client requests progress, and after another it fails over. */
const SILENCE_MS = 4_000

/** The consumer's callbacks for one watch. */
export interface Watcher {
  /** Returns the `create` request that resumes after the events already received. */
  create(): WatchCreateRequest
  /** The server created the watch at store revision `revision`. An id is 0n if it was not reported. */
  onCreated(revision: number, clusterId: bigint, identity: bigint): void
  /** Receives events, a fragment, or a progress notification. */
  onResponse(response: WatchResponse): void
  /** The stream was lost. A partly received fragmented batch will be resent in full. */
  onLost(): void
  /** The watch failed permanently; no further callback follows. */
  onRejected(why: Failure): void
  onClosed(): void
}

export interface Subscription {
  /** Pauses the watch for backpressure. Events already in flight still arrive. */
  park(): void
  /** Resumes a paused watch by recreating it on the server, after the events already received. */
  resume(): void
  close(): void
}

export interface WatchStreams {
  add(watcher: Watcher): Subscription
  close(): void
}

/**
 * - `wanted`: to be created on the next stream.
 * - `creating`: `create` sent, response pending.
 * - `standing`: established and receiving events.
 * - `parking`: `cancel` sent for backpressure, response pending.
 * - `parked`: paused, and not on any server.
 */
type WatchState = {
  readonly watcher: Watcher
  state: 'wanted' | 'creating' | 'standing' | 'parking' | 'parked' | 'closed'
  id: number
  /** True if the watch was resumed while its cancellation on the server (for backpressure) was still pending. */
  wantsMore: boolean
  /** Auth token refreshes caused by rejections since the watch was last established. */
  newTokens: number
}

type SharedStream = {
  readonly servers: StreamServers
  readonly stream: FailoverStream
  readonly all: Set<WatchState>
  /** Established watches, by server-assigned id. */
  readonly byId: Map<number, WatchState>
  /** Watches awaiting a `create` response, in request order. */
  creating: WatchState[]
  decode: ReturnType<typeof createWatchDecoder>
  /** What has happened since the last check for silence. */
  liveness: 'received' | 'silent' | 'probed'
  silenceTimer: Timer | undefined
}

export function createWatchStreams(servers: StreamServers): WatchStreams {
  let isClosed = false
  const shared: SharedStream = {
    servers,
    stream: createFailoverStream(servers, {
      path: '/etcdserverpb.Watch/Watch',
      openTimeoutMs: () => CREATE_TIMEOUT_MS,
      isWanted() {
        for (const { state } of shared.all) if (state !== 'parked') return true
        return false
      },
      onOpen() {
        shared.decode = createWatchDecoder()
        for (const watched of shared.all) if (watched.state === 'wanted') create(shared, watched)
        expectCreated(shared)
        shared.liveness = 'received'
        scheduleSilenceCheck(shared)
      },
      onMessage(message) {
        shared.liveness = 'received'
        const response = shared.decode(message)
        if (response.ok) take(shared, response.value)
        else shared.stream.failOver()
      },
      onLost(rejection) {
        shared.silenceTimer?.cancel()
        shared.byId.clear()
        shared.creating = []
        if (rejection !== undefined) return endAll(shared, (watcher) => watcher.onRejected(rejection))
        for (const watched of shared.all) {
          const isParked = watched.state === 'parking' || watched.state === 'parked'
          watched.state = isParked && !watched.wantsMore ? 'parked' : 'wanted'
          watched.watcher.onLost()
        }
      },
    }),
    all: new Set(),
    byId: new Map(),
    creating: [],
    decode: createWatchDecoder(),
    liveness: 'received',
    silenceTimer: undefined,
  }
  return {
    add(watcher) {
      if (isClosed) {
        watcher.onClosed()
        return { park() {}, resume() {}, close() {} }
      }
      const watched: WatchState = { watcher, state: 'wanted', id: 0, wantsMore: false, newTokens: 0 }
      shared.all.add(watched)
      want(shared, watched)
      return {
        park: () => park(shared, watched),
        resume: () => resume(shared, watched),
        close: () => close(shared, watched),
      }
    },
    close() {
      isClosed = true
      endAll(shared, (watcher) => watcher.onClosed())
      shared.stream.close()
    },
  }
}

function endAll({ all }: SharedStream, notify: (watcher: Watcher) => void): void {
  const ended = [...all]
  all.clear()
  for (const watched of ended) {
    watched.state = 'closed'
    notify(watched.watcher)
  }
}

/** An HTTP/2 proxy answers PINGs itself, so only a message on the stream shows that its server lives. */
function scheduleSilenceCheck(shared: SharedStream): void {
  const { stream, servers } = shared
  shared.silenceTimer = setLoopTimer(servers.world.clock, SILENCE_MS, () => {
    const mayJudge = shared.byId.size > 0
    if (mayJudge && shared.liveness === 'probed') return stream.failOver()
    if (mayJudge && shared.liveness === 'silent') {
      shared.liveness = 'probed'
      stream.send(WATCH_REQUEST.encode({ type: 'progress' }))
    } else shared.liveness = 'silent'
    return scheduleSilenceCheck(shared)
  })
}

function expectCreated({ stream, creating }: SharedStream): void {
  stream.expectResponse(creating.length > 0 ? CREATE_TIMEOUT_MS : undefined)
}

function create({ stream, creating }: SharedStream, watched: WatchState): void {
  watched.state = 'creating'
  watched.wantsMore = false
  creating.push(watched)
  stream.send(WATCH_REQUEST.encode({ type: 'create', create: watched.watcher.create() }))
}

function sendCancel({ stream }: SharedStream, watchId: number): void {
  stream.send(WATCH_REQUEST.encode({ type: 'cancel', cancel: { watchId } }))
}

function take(shared: SharedStream, response: WatchResponse): void {
  if (response.created) return created(shared, response)
  const watched = shared.byId.get(response.watchId)
  if (watched === undefined) return
  if (!response.canceled) return watched.watcher.onResponse(response)
  shared.byId.delete(response.watchId)
  if (watched.state === 'parking' && response.compactRevision === 0) {
    watched.state = 'parked'
    if (watched.wantsMore) want(shared, watched)
    return
  }
  // etcd keeps a compacted watch until the client cancels it as well.
  if (response.compactRevision !== 0) sendCancel(shared, response.watchId)
  onRejected(shared, watched, response)
}

function created(shared: SharedStream, response: WatchResponse): void {
  const { stream, creating, byId } = shared
  const watched = creating.shift()
  expectCreated(shared)
  // An unsolicited `created` response is a protocol violation: fail over.
  if (watched === undefined) return stream.failOver()
  // A later watch may still make the stream fail over, which must then back off.
  if (!response.canceled && creating.length === 0) stream.succeeded()
  if (watched.state === 'closed') {
    if (!response.canceled) sendCancel(shared, response.watchId)
    return
  }
  if (response.canceled) return onRejected(shared, watched, response)
  watched.id = response.watchId
  byId.set(response.watchId, watched)
  watched.state = 'standing'
  watched.newTokens = 0
  watched.watcher.onCreated(response.header?.revision ?? 0, response.header?.clusterId ?? 0n, response.identity ?? 0n)
}

function onRejected(shared: SharedStream, watched: WatchState, response: WatchResponse): void {
  const { servers, stream, all } = shared
  const why = rejectionOf(stream.address, response, watched.watcher.create().startRevision)
  // A server that is cut off cannot tell whether a token or a permission still holds.
  if (why.code === 'no-leader') return stream.failOver()
  if (mayTryNewToken(servers, watched, why, response)) {
    watched.newTokens++
    return stream.reopen()
  }
  all.delete(watched)
  watched.state = 'closed'
  if (shared.creating.length === 0 && shared.byId.size > 0) stream.succeeded()
  watched.watcher.onRejected(why)
  closeIfUnused(shared)
}

function mayTryNewToken(
  servers: StreamServers,
  { newTokens }: WatchState,
  why: Failure,
  { watchId }: WatchResponse,
): boolean {
  // Before 3.4.22 and 3.5.6, etcd reported an unknown token as "permission denied", and gave the rejected watch an id.
  const isAmbiguous = why.code === 'permission-denied' && watchId !== NO_WATCH && newTokens === 0
  return newTokens < MAX_NEW_TOKENS && servers.renew(why, isAmbiguous)
}

function want(shared: SharedStream, watched: WatchState): void {
  watched.state = 'wanted'
  if (!shared.stream.isOpen) return shared.stream.open()
  create(shared, watched)
  if (shared.creating.length === 1) expectCreated(shared)
}

function park(shared: SharedStream, watched: WatchState): void {
  watched.wantsMore = false
  if (watched.state === 'wanted') watched.state = 'parked'
  if (watched.state !== 'standing') return
  watched.state = 'parking'
  sendCancel(shared, watched.id)
}

function resume(shared: SharedStream, watched: WatchState): void {
  if (watched.state === 'parked') want(shared, watched)
  else if (watched.state === 'parking') watched.wantsMore = true
}

function close(shared: SharedStream, watched: WatchState): void {
  if (watched.state === 'closed') return
  if (watched.state === 'standing' || watched.state === 'parking') shared.byId.delete(watched.id)
  if (watched.state === 'standing') sendCancel(shared, watched.id)
  watched.state = 'closed'
  shared.all.delete(watched)
  closeIfUnused(shared)
}

/** Closes the stream once it has no watches, to free server memory. */
function closeIfUnused({ all, stream }: SharedStream): void {
  if (all.size === 0) stream.close()
}

function rejectionOf(address: string, response: WatchResponse, next: number): Failure {
  const { compactRevision, cancelReason, created, header } = response
  if (compactRevision !== 0) {
    const text = `cannot watch from revision ${next}: the store is compacted at ${compactRevision}`
    return failure('compacted', text, { compactRevision })
  }
  const move = redirectFromCancelReason(cancelReason)
  if (move !== undefined) {
    // An established watch has delivered everything up to the header's revision, which on a lagging replica may lie
    // before the watch's start.
    const undelivered = created ? next : Math.max(next, (header?.revision ?? 0) + 1)
    const details = { moved: encodeShardRedirect(move), next: undelivered }
    return failure('part-moved', `${address}: the keys have moved to the shard ${move.part.name}`, details)
  }
  const why = cancelReason === '' ? 'the server cancelled the watch' : cancelReason
  return failure(rejectionCode(cancelReason), `${address}: ${why}`)
}

function rejectionCode(cancelReason: string): FailureCode {
  if (/^skein: .* takes no more$/.test(cancelReason)) return 'too-many-requests'
  return classifyStatus({ code: GRPC_STATUS.invalidArgument, message: cancelReason }).code
}
