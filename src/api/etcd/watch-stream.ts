/** The state of one watch stream: its watches and unsent events. `watch.ts` lists the guarantees. */
import { failure, type Failure } from '../../platform/base/index.ts'
import type { WatchCreateRequest } from '../../protocol/etcd/index.ts'
import { WATCH_REQUEST, encodeWatchHead, WATCH_FILTER } from '../../protocol/etcd/index.ts'
import { MAX_RESPONSE_BYTES, type WatchEvent, type WatchStream } from '../../storage/mvcc/index.ts'
import type { StreamCall, StreamHandlers } from '../listener/index.ts'
import type { Requests } from '../../cluster/member/index.ts'
import { asGoPrints, toStatus } from './errors.ts'
import { FRAGMENT_BYTES, isWithin, fragmentsOf, type Fragment } from './watch-fragments.ts'

/** The watch id of responses that apply to the whole stream. */
const NO_WATCH = -1
/** etcd 3.5's cancel reason for a negative start revision. */
const COMPACTED = toStatus(failure('compacted', '')).message
/** The smallest possible key. As in etcd, it replaces an empty key in a watch request. */
const FIRST_KEY = new Uint8Array(1)

export type Headers = (revision: number) => Uint8Array
export type Bodies = (events: readonly WatchEvent[], prevKv: boolean) => Uint8Array

export type OpenWatches = {
  readonly call: StreamCall
  readonly requests: Requests
  readonly headers: Headers
  readonly bodies: Bodies
  readonly watches: Map<number, Watch>
  /** The store's event source for this stream's watches. */
  readonly source: WatchStream
  /** Stops listening for loss of the Raft leader. Undefined unless the client set the metadata `hasleader`. */
  readonly stopListening: (() => void) | undefined
  readonly onOver: () => void
  /** Flow control: true while the client is not reading responses. The server then stops reading its requests. */
  isBlocked: boolean
  unsent: Unsent | undefined
  /** True while a requested progress notification waits for the start revision of a watch. */
  isProgressDeferred: boolean
  isOver: boolean
}

type Watch = {
  readonly key: Uint8Array
  readonly rangeEnd: Uint8Array
  readonly prevKv: boolean
  readonly fragment: boolean
  readonly progressNotify: boolean
  /**
   * The lowest revision that a progress notification may report. Clients resume after the reported revision, so a lower
   * one would move a watch that starts in this server's future back in time.
   */
  readonly minProgress: number
  /** Pre-encoded prefix of this watch's event responses. */
  readonly head: Uint8Array
  /** True if the watch had no events since the last progress interval, so it gets the next progress notification. */
  isDue: boolean
}

/** Events of one watch that are being sent in fragments. */
type Unsent = {
  readonly watchId: number
  readonly head: Uint8Array
  readonly revision: number
  readonly next: () => Fragment
  /**
   * The client cancelled the watch. The cancellation is confirmed after the last fragment, so that the client can
   * resume from that revision.
   */
  isCancelled: boolean
}

/** Opens a watch stream with no watches yet. */
export function openWatches(
  requests: Requests,
  headers: Headers,
  bodies: Bodies,
  call: StreamCall,
  onOver: () => void,
): OpenWatches {
  const open: OpenWatches = {
    call,
    requests,
    headers,
    bodies,
    watches: new Map(),
    source: requests.watch(call, {
      onEvents(watchId, events, revision) {
        const watch = open.watches.get(watchId)
        if (watch !== undefined) sendEvents(open, watchId, watch, events, revision)
        return !open.isBlocked
      },
      onRest() {
        sendRest(open)
        if (!open.isBlocked) call.resume()
        return !open.isBlocked
      },
      onCompaction: () => sendProgressToAll(open),
      onCompacted(watchId, compactRevision) {
        forget(open, watchId)
        // As in etcd, the response that cancels a compacted watch has no header revision and no cancel reason.
        sendControl(open, 0, { watchId, canceled: true, compactRevision })
      },
      onSynced: (revision) => handleProgressRequest(open, revision),
      onMoved(watchId, cancelReason) {
        forget(open, watchId)
        sendControl(open, revisionOf(open), { watchId, canceled: true, cancelReason })
      },
      onPermissions: (refusal) => cancelForbidden(open, refusal),
    }),
    stopListening: wantsLeader(call)
      ? requests.onLeaderless(() =>
          closeWatches(open, failure('no-leader', 'the watch was closed: this server has lost its leader')),
        )
      : undefined,
    onOver,
    isBlocked: false,
    unsent: undefined,
    isProgressDeferred: false,
    isOver: false,
  }
  return open
}

export function wantsLeader(call: StreamCall): boolean {
  return call.metadata.get('hasleader') === 'true'
}

export function handlersOf(open: OpenWatches): StreamHandlers {
  return {
    onMessage(message) {
      if (open.isOver) return
      const decoded = WATCH_REQUEST.decode(message)
      if (!decoded.ok) return closeWatches(open, decoded.error)
      const request = decoded.value
      switch (request.type) {
        case 'create':
          return create(open, request.create)
        case 'cancel':
          return cancel(open, request.cancel.watchId)
        case 'progress':
          return open.source.whenSynced()
        case 'none':
          return
        default:
          request satisfies never
      }
    },
    onHalfClose() {
      // Watches stay open after the client half-closes.
    },
    onWritable() {
      if (!open.isBlocked) return
      open.isBlocked = false
      if (open.unsent === undefined) open.call.resume()
      open.source.resume(open.unsent !== undefined)
    },
    onCancel: () => close(open),
  }
}

function close(open: OpenWatches): void {
  if (open.isOver) return
  open.isOver = true
  open.unsent = undefined
  open.stopListening?.()
  open.source.close()
  open.onOver()
}

export function closeWatches(open: OpenWatches, reason: Failure): void {
  if (open.isOver) return
  close(open)
  open.call.finish(toStatus(reason))
}

/** Sends progress notifications to idle watches. */
export function notifyProgress(open: OpenWatches): void {
  for (const [watchId, watch] of open.watches) {
    if (!watch.progressNotify) continue
    if (watch.isDue) sendProgress(open, watchId)
    watch.isDue = true
  }
}

/** Sends a progress notification to every watch with `progressNotify`. */
export function sendProgressToAll(open: OpenWatches): void {
  for (const [watchId, { progressNotify }] of open.watches) if (progressNotify) sendProgress(open, watchId)
}

function sendProgress(open: OpenWatches, watchId: number): void {
  const revision = revisionOf(open)
  if (revision < (open.watches.get(watchId)?.minProgress ?? 0)) return
  if (open.source.isSynced(watchId) && !open.isBlocked) sendControl(open, revision, { watchId })
}

/** Clients apply the answer to every watch of the stream, so it waits for the one that starts last. */
function handleProgressRequest(open: OpenWatches, revision: number): void {
  let minRevision = 0
  for (const { minProgress } of open.watches.values()) minRevision = Math.max(minRevision, minProgress)
  open.isProgressDeferred = revision < minRevision
  if (open.isProgressDeferred) open.source.whenSynced(minRevision)
  else sendControl(open, revision, { watchId: NO_WATCH })
}

function forget(open: OpenWatches, watchId: number): void {
  open.watches.delete(watchId)
  if (open.isProgressDeferred) open.source.whenSynced()
}

function revisionOf({ requests }: OpenWatches): number {
  return requests.status().revision
}

function create(open: OpenWatches, request: WatchCreateRequest): void {
  const { startRevision, rangeEnd, filters, prevKv, fragment, progressNotify } = request
  const revision = revisionOf(open)
  const refuse = (cancelReason: string): void =>
    sendControl(open, revision, { watchId: NO_WATCH, created: true, canceled: true, cancelReason })
  if (startRevision < 0) return refuse(COMPACTED)
  const key = request.key.length === 0 ? FIRST_KEY : request.key
  const created = open.source.create({
    key,
    rangeEnd,
    startRevision,
    watchId: request.watchId,
    noPut: filters.includes(WATCH_FILTER.noPut),
    noDelete: filters.includes(WATCH_FILTER.noDelete),
  })
  // The shard is not serving yet, so close the stream: the client retries its watch on a new one.
  if (!created.ok && created.error.code === 'transfer-in-progress') return closeWatches(open, created.error)
  if (!created.ok) return refuse(reasonOf(created.error))
  const watchId = created.value
  const head = encodeWatchHead({ watchId })
  const [minProgress, isDue] = [startRevision - 1, progressNotify]
  open.watches.set(watchId, { key, rangeEnd, prevKv, fragment, progressNotify, minProgress, head, isDue })
  const identity = request.wantsIdentity === true ? open.requests.knownIdentity() : undefined
  return sendControl(open, revision, { watchId, created: true, ...(identity !== undefined && { identity }) })
}

function cancel(open: OpenWatches, watchId: number): void {
  if (open.unsent?.watchId === watchId) {
    open.unsent.isCancelled = true
    return
  }
  // As in etcd, cancelling an unknown watch gets no response.
  if (!open.source.cancel(watchId)) return
  forget(open, watchId)
  sendControl(open, revisionOf(open), { watchId, canceled: true })
}

/** Cancels watches whose read permission was revoked. */
function cancelForbidden(open: OpenWatches, refusal: (watch: Watch) => Failure | undefined): void {
  for (const [watchId, watch] of Array.from(open.watches)) {
    const reason = refusal(watch)
    if (reason === undefined) continue
    forget(open, watchId)
    if (open.unsent?.watchId === watchId) open.unsent = undefined
    open.source.cancel(watchId)
    sendControl(open, revisionOf(open), { watchId, canceled: true, cancelReason: reasonOf(reason) })
  }
}

/**
 * The cancel reason of a watch. Auth errors are formatted as Go prints a gRPC error, because etcd sends them that way.
 */
function reasonOf(reason: Failure): string {
  const { code, message } = reason
  if (code === 'permission-denied' || code === 'authentication-failed') return asGoPrints(toStatus(reason))
  return code === 'invalid-request' ? message : `skein: ${message}`
}

function sendControl(open: OpenWatches, revision: number, head: Parameters<typeof encodeWatchHead>[0]): void {
  send(open, revision, encodeWatchHead(head))
}

function send(open: OpenWatches, revision: number, head: Uint8Array, events?: Uint8Array): void {
  const header = open.headers(revision)
  if (open.call.sendParts(events === undefined ? [header, head] : [header, head, events]) || open.isBlocked) return
  open.isBlocked = true
  open.call.pause()
}

function sendEvents(
  open: OpenWatches,
  watchId: number,
  watch: Watch,
  events: readonly WatchEvent[],
  revision: number,
): void {
  const { prevKv, fragment, head } = watch
  watch.isDue = false
  const emptyBytes = open.headers(revision).length + head.length
  const maxBytes = (fragment ? FRAGMENT_BYTES - 1 : MAX_RESPONSE_BYTES) - emptyBytes
  if (isWithin(events, prevKv, maxBytes)) return send(open, revision, head, open.bodies(events, prevKv))
  if (fragment) {
    open.unsent = { watchId, head, revision, next: fragmentsOf(events, prevKv, emptyBytes), isCancelled: false }
    return sendRest(open)
  }
  forget(open, watchId)
  open.source.cancel(watchId)
  const cancelReason = `skein: the events of revision ${revision} have more than ${MAX_RESPONSE_BYTES} bytes, which is the limit for a response: watch with fragments`
  return sendControl(open, revision, { watchId, canceled: true, cancelReason })
}

/** Sends pending fragments until flow control blocks the stream. */
function sendRest(open: OpenWatches): void {
  while (open.unsent !== undefined && !open.isBlocked) {
    const { watchId, head, revision, next, isCancelled } = open.unsent
    const { bytes, isLast } = next()
    if (isLast) open.unsent = undefined
    send(open, revision, isLast ? head : encodeWatchHead({ watchId, fragment: true }), bytes)
    if (isLast && isCancelled) cancel(open, watchId)
  }
}
