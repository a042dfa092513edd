/** List-then-watch on a key prefix of the object metadata space. */
import { err, failure, fromLatin1, ok } from '../../platform/base/index.ts'
import type { Watcher, WatchStreams } from '../../client/rpc/index.ts'
import type { KeyValue, RangeResponse } from '../../protocol/etcd/index.ts'
import { UNTIL_WOKEN, type StepDone, type Tasks } from '../../platform/tasks/index.ts'
import type { World } from '../../platform/world/index.ts'
import { latin1PrefixEnd } from './records.ts'

const TIMEOUT_MS = 10_000
const BACKOFF = { firstMs: 500, longestMs: 2_000 } as const

/** A watch event. `stored` has no value after a delete. `before` is the previous value, unless compacted. */
export type WatchChange = {
  readonly stored: KeyValue
  readonly isDeleted: boolean
  readonly before: KeyValue | undefined
}

export type PrefixWatcher = {
  readonly prefix: string
  /** The maximum number of records passed to `onRead`. Default: unlimited. */
  readonly limit?: number
  /** Leaves out `before`, which would double the bytes of a watch on content. */
  readonly withoutPrevious?: boolean
  /** Called with the prefix's initial listing, and with a new one whenever watch events may have been missed. */
  readonly onRead: (stored: readonly KeyValue[]) => void
  readonly onChange: (change: WatchChange) => void
  /** Reports whether the watch is connected. Events missed while disconnected are delivered later. */
  readonly onConnected?: (isConnected: boolean) => void
}

export type PrefixWatchContext = {
  readonly world: Pick<World, 'clock'>
  readonly tasks: Tasks
  /** Watch streams that resume on another server from the last revision seen. */
  readonly watches: Pick<WatchStreams, 'add'>
  readonly exists: () => boolean
  readonly read: (
    prefix: string,
    untilMs: number,
    done: (response: RangeResponse | undefined) => void,
    limit?: number,
  ) => void
}

const DELETED = 1

/** Lists a key prefix, then watches it from that revision. Returns a function that cancels the watch. */
export function watchPrefix(
  { world, tasks, watches, exists, read }: PrefixWatchContext,
  subscriber: PrefixWatcher,
): () => void {
  const { prefix, limit, onRead, onChange, onConnected = () => {} } = subscriber
  const range = { key: fromLatin1(prefix), rangeEnd: fromLatin1(latin1PrefixEnd(prefix)) }
  let next = 0
  let stop: (() => void) | undefined
  let isCancelled = false

  const watcher: Watcher = {
    create: () => ({
      ...range,
      startRevision: next,
      prevKv: subscriber.withoutPrevious !== true,
      progressNotify: true,
      filters: [],
      watchId: 0,
      fragment: false,
    }),
    onCreated: () => onConnected(true),
    onResponse({ events, header }) {
      if (events.length === 0 && header !== undefined) next = Math.max(next, header.revision + 1)
      for (const { type, kv, prevKv } of events) {
        if (kv === undefined) continue
        next = kv.modRevision + 1
        onChange({ stored: kv, isDeleted: type === DELETED, before: prevKv })
      }
    },
    onLost: () => onConnected(false),
    /** The watch's next revision was compacted, or the space was recreated: list the prefix again. */
    onRejected() {
      onConnected(false)
      world.clock.setTimer(BACKOFF.firstMs, reading.wake)
    },
    onClosed() {},
  }
  const step = (done: StepDone): void => {
    if (!exists()) return done()
    const onListed = (response: RangeResponse | undefined): void => {
      if (isCancelled) return done()
      if (response === undefined) return done(err(failure('no-leader', 'object metadata (.files) could not be read')))
      next = (response.header?.revision ?? 0) + 1
      onRead(response.kvs)
      const subscription = watches.add(watcher)
      stop = () => subscription.close()
      return done(ok(), UNTIL_WOKEN)
    }
    return read(prefix, world.clock.monotonicMs() + TIMEOUT_MS, onListed, limit)
  }
  const reading = tasks.begin({ name: 'read-records-of-files', everyMs: BACKOFF.firstMs, backoff: BACKOFF, step })
  reading.wake()
  return () => {
    isCancelled = true
    reading.end()
    stop?.()
  }
}
