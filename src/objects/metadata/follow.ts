/** List-then-watch on a key prefix of the object metadata space. */
import { err, failure, fromLatin1, ok } from '../../platform/base/index.ts'
import type { Watcher, WatchStreams } from '../../client/index.ts'
import type { KeyValue, RangeResponse } from '../../protocol/etcd/index.ts'
import type { EndStep, Tasks } from '../../platform/tasks/index.ts'
import { UNTIL_WOKEN } from '../../platform/tasks/index.ts'
import type { World } from '../../platform/world/index.ts'
import { behind } from './records.ts'

const PATIENCE_MS = 10_000
const PAUSES = { firstMs: 500, longestMs: 2_000 } as const

/** A watch event. `stored` has no value after a delete. `before` is the previous value, unless compacted. */
export type Change = { readonly stored: KeyValue; readonly isDeleted: boolean; readonly before: KeyValue | undefined }

export type Follower = {
  readonly prefix: string
  /** The maximum number of records passed to `onRead`. Default: unlimited. */
  readonly most?: number
  /** Called with the initial listing, and again whenever events may have been missed. */
  readonly onRead: (stored: readonly KeyValue[]) => void
  readonly onChange: (change: Change) => void
  /** Reports whether the watch is connected. Events missed while disconnected are delivered later. */
  readonly onHearing?: (isHearing: boolean) => void
}

export type FollowingContext = {
  readonly world: Pick<World, 'clock'>
  readonly tasks: Tasks
  /** Watch streams that resume on another server from the last revision seen. */
  readonly watches: Pick<WatchStreams, 'add'>
  readonly exists: () => boolean
  readonly read: (
    prefix: string,
    untilMs: number,
    done: (answer: RangeResponse | undefined) => void,
    most?: number,
  ) => void
}

const DELETED = 1

/** Returns a function that cancels the watch. */
export function follow({ world, tasks, watches, exists, read }: FollowingContext, follower: Follower): () => void {
  const { prefix, most, onRead, onChange, onHearing = () => {} } = follower
  const range = { key: fromLatin1(prefix), rangeEnd: fromLatin1(behind(prefix)) }
  let next = 0
  let stop: (() => void) | undefined

  const watcher: Watcher = {
    create: () => ({
      ...range,
      startRevision: next,
      prevKv: true,
      progressNotify: true,
      filters: [],
      watchId: 0,
      fragment: false,
    }),
    onCreated: () => onHearing(true),
    onResponse({ events, header }) {
      if (events.length === 0 && header !== undefined) next = Math.max(next, header.revision + 1)
      for (const { type, kv, prevKv } of events) {
        if (kv === undefined) continue
        next = kv.modRevision + 1
        onChange({ stored: kv, isDeleted: type === DELETED, before: prevKv })
      }
    },
    onLost: () => onHearing(false),
    /** The next revision was compacted, or the space was recreated: list again. */
    onRefused() {
      onHearing(false)
      world.clock.setTimer(PAUSES.firstMs, reading.wake)
    },
    onClosed() {},
  }
  const step = (ended: EndStep): void => {
    if (!exists()) return ended()
    const heard = (answer: RangeResponse | undefined): void => {
      if (answer === undefined) return ended(err(failure('no-leader', 'object metadata (.files) could not be read')))
      next = (answer.header?.revision ?? 0) + 1
      onRead(answer.kvs)
      const subscription = watches.add(watcher)
      stop = () => subscription.close()
      return ended(ok(), UNTIL_WOKEN)
    }
    return read(prefix, world.clock.monotonicMs() + PATIENCE_MS, heard, most)
  }
  const reading = tasks.begin({ name: 'read-records-of-files', everyMs: PAUSES.firstMs, pauses: PAUSES, step })
  reading.wake()
  return () => {
    reading.end()
    stop?.()
  }
}
