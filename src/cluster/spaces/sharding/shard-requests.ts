/**
 * Wraps a shard's `Requests` for splits: errors name the child shard that now has the keys, and watches on moved keys
 * close once they have caught up.
 */
import { err, failure, ok, type Failure, type Result } from '../../../platform/base/index.ts'
import { checkShardOpen, type Replica, type WatchStream } from '../../../replication/replica/index.ts'
import type { Requests, WatchCallbacks } from '../../member/index.ts'
import type { Handoff, KeyInterval, ShardRedirect } from '../../../protocol/wire/index.ts'
import { encodeShardRedirect, redirectToCancelReason, intersectBounds } from '../../../protocol/wire/index.ts'
import type { EarlyRequests } from './early-requests.ts'

export type ShardSource = {
  readonly replica: Pick<Replica, 'splits' | 'onSplits'>
  /** Builds the redirect to the child shard. */
  readonly movedTo: (handoff: Handoff) => ShardRedirect
  readonly early: Pick<EarlyRequests, 'whenOpen'>
}

export function requestsOfShard(
  requests: Requests & Required<Pick<Requests, 'queryShard'>>,
  source: ShardSource,
): Requests {
  const addRedirect = <T>(result: Result<T>): Result<T> =>
    result.ok ? result : err(withRedirect(result.error, source))
  return {
    ...requests,
    write: (write, done) => source.early.whenOpen(() => requests.write(write, (result) => done(addRedirect(result)))),
    read: (read, done) => source.early.whenOpen(() => requests.read(read, (result) => done(addRedirect(result)))),
    queryShard: (query, deadlineMs, done) =>
      source.early.whenOpen(() => requests.queryShard(query, deadlineMs, (result) => done(addRedirect(result)))),
    watch: (credentials, sink) => watchShard(source, sink, (shardSink) => requests.watch(credentials, shardSink)),
  }
}

function withRedirect(error: Failure, { replica, movedTo }: ShardSource): Failure {
  const handoff = replica.splits.handoffs.find(({ child }) => child === error.details?.['child'])
  return handoff === undefined ? error : { ...error, details: { moved: encodeShardRedirect(movedTo(handoff)) } }
}

function watchShard(
  { replica, movedTo }: ShardSource,
  sink: WatchCallbacks,
  open: (sink: WatchCallbacks) => WatchStream,
): WatchStream {
  const watches = new Map<number, KeyInterval>()
  /**
   * Whether the client requested a progress notification. This wrapper also requests them, to learn when a watch has
   * caught up.
   */
  let isProgressRequested = false

  const handoffIn = (keys: KeyInterval): Handoff | undefined =>
    replica.splits.handoffs.find((handoff) => intersectBounds(handoff, keys) !== undefined)

  /** Cancels watches on moved keys. A lagging watch first delivers its events from before the split. */
  const cancelMovedWatches = (): void => {
    if (replica.splits.handoffs.length === 0) return
    let hasLaggingWatch = false
    for (const [watchId, keys] of Array.from(watches)) {
      const handoff = handoffIn(keys)
      if (handoff === undefined) continue
      if (stream.isSynced(watchId)) {
        watches.delete(watchId)
        stream.cancel(watchId)
        sink.onMoved?.(watchId, redirectToCancelReason(movedTo(handoff)))
      } else hasLaggingWatch = true
    }
    if (hasLaggingWatch) stream.whenSynced()
  }

  const stream = open({
    onEvents: (watchId, events, revision) => sink.onEvents(watchId, events, revision),
    onRest: () => sink.onRest?.() ?? true,
    onCompaction: (revision) => sink.onCompaction?.(revision),
    onCompacted(watchId, revision) {
      watches.delete(watchId)
      sink.onCompacted(watchId, revision)
    },
    onSynced(revision) {
      // Reset first: the sink may ask again.
      const wasRequested = isProgressRequested
      isProgressRequested = false
      if (wasRequested) sink.onSynced(revision)
      cancelMovedWatches()
    },
    onPermissions: (refusal) => sink.onPermissions(refusal),
  })
  const stopListening = replica.onSplits(cancelMovedWatches)

  return {
    create(spec) {
      const notOpen = checkShardOpen(replica.splits)
      if (notOpen !== undefined) return err(notOpen)
      const handoff = handoffIn(spec)
      const startsAfterSplit =
        handoff !== undefined && (spec.startRevision === 0 || spec.startRevision > handoff.revision)
      if (startsAfterSplit) return err(failure('invalid-request', redirectToCancelReason(movedTo(handoff))))
      const created = stream.create(spec)
      if (!created.ok) return created
      watches.set(created.value, { key: spec.key, rangeEnd: spec.rangeEnd })
      if (handoff !== undefined) stream.whenSynced()
      return ok(created.value)
    },
    cancel(watchId) {
      watches.delete(watchId)
      return stream.cancel(watchId)
    },
    isSynced: (watchId) => stream.isSynced(watchId),
    whenSynced(minRevision) {
      isProgressRequested = true
      stream.whenSynced(minRevision)
    },
    resume: (hasRest) => stream.resume(hasRest),
    close() {
      stopListening()
      stream.close()
    },
  }
}
