/**
 * A raw etcd watch client: one stream to one server, without deduplication. Skein's client drops duplicate events,
 * which would hide a server that repeats them.
 */
import { createServerConnection, type OpenStream } from '../../client/rpc/index.ts'
import type { WatchEvent } from '../../client/index.ts'
import { utf8 } from '../../platform/base/index.ts'
import { createWatchDecoder, WATCH_REQUEST, type WatchResponse } from '../../protocol/etcd/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { WatchSegment } from '../checkers/index.ts'

const DIAL_MS = 1_000

export type RawWatch = {
  /** All watch events received on this stream, in order. */
  readonly segment: WatchSegment
  /** The revision from which a new watch should resume. */
  readonly next: () => number
  /**
   * Resolves when the watch stream closes: with the compact revision if compaction cancelled the watch, else with 0.
   */
  readonly ended: Promise<number>
  stop(): void
}

/** Watches the key range [`k`, `l`) from revision `from`. */
export function openRawWatch(
  world: World,
  address: string,
  watcher: string,
  from: number,
  metadata: Readonly<Record<string, string>> = {},
): RawWatch {
  const connection = createServerConnection(world, address, undefined, DIAL_MS)
  const decode = createWatchDecoder()
  const segment: WatchSegment = { watcher, from, events: [], batchEnds: new Set() }
  let next = from
  let compacted = 0
  let stream: OpenStream | undefined
  let end = (): void => {}
  const ended = new Promise<number>((resolve) => {
    end = () => {
      stream?.cancel()
      connection.close()
      resolve(compacted)
    }
  })
  const take = ({ events, compactRevision }: WatchResponse): void => {
    compacted = compactRevision
    for (const event of events) {
      const reported = eventOf(event)
      if (reported === undefined) continue
      segment.events.push(reported)
      segment.batchEnds.add(reported.kv.modRevision)
      next = reported.kv.modRevision + 1
    }
  }
  connection.stream(
    {
      path: '/etcdserverpb.Watch/Watch',
      metadata: new Map(Object.entries(metadata)),
      deadlineMs: world.clock.monotonicMs() + DIAL_MS,
    },
    (opened) => {
      stream = opened
      const range = { key: utf8('k'), rangeEnd: utf8('l'), startRevision: from }
      const how = { progressNotify: false, filters: [], prevKv: true, watchId: 0, fragment: false }
      opened.send(WATCH_REQUEST.encode({ type: 'create', create: { ...range, ...how } }))
    },
    {
      onMessage(message) {
        const decoded = decode(message)
        if (decoded.ok) take(decoded.value)
        if (!decoded.ok || decoded.value.canceled) end()
      },
      onEnd: () => end(),
    },
  )
  return { segment, next: () => next, ended, stop: () => end() }
}

function eventOf({ type, kv, prevKv }: WatchResponse['events'][number]): WatchEvent | undefined {
  if (kv === undefined) return undefined
  return { type: type === 0 ? 'put' : 'delete', kv, ...(prevKv && { prevKv }) }
}
