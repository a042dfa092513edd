/**
 * etcdserverpb.Watch: multiplexes watches on one stream, served from the locally applied state.
 *
 * Guarantees: (1) a watch delivers every event in its range from its start revision, once and in order, with one
 * revision's events in one response unless the client allows fragments; (2) responses to `create`, `cancel` and
 * `progress` match etcd 3.5, except that a requested progress notification waits until all watches of the stream have
 * caught up; (3) for a slow client the server stops reading, buffers one batch of events (values stay in the store) and
 * later catches up from history; (4) a stream with the metadata `hasleader` closes when the leader is lost; (5) watches
 * with `progressNotify` are notified after each compaction and before shutdown, so idle ones can resume on another
 * server; (6) no progress notification lets a client resume before its start revision. Limit: a watch whose
 * unfragmented response would exceed `MAX_RESPONSE_BYTES` is cancelled. Source: etcd 3.4
 * `etcdserver/api/v3rpc/watch.go`, `interceptor.go`.
 */
import { concatBytes, failure, SERVER_DEFAULTS, type Failure } from '../../platform/base/index.ts'
import type { WatchEvent } from '../../storage/mvcc/index.ts'
import type { StreamCall, StreamHandler } from '../listener/index.ts'
import type { Requests } from '../../cluster/member/index.ts'
import type { Timer, World } from '../../platform/world/index.ts'
import { header } from './call.ts'
import type { Bodies, Headers, OpenWatches } from './watch-stream.ts'
import {
  closeWatches,
  handlersOf,
  notifyProgress,
  openWatches,
  sendProgressToAll,
  wantsLeader,
} from './watch-stream.ts'

/** The default of etcd's `--experimental-watch-progress-notify-interval`, plus up to 10 % jitter. */
const PROGRESS_INTERVAL_MS = SERVER_DEFAULTS.watchProgressMs
const PROGRESS_JITTER = 0.1

const STOPPING = failure('stopping', 'cannot serve the watch: this server is shutting down')

export interface WatchService {
  readonly handler: StreamHandler
  /** Closes all watch streams at shutdown, and rejects new ones. */
  stop(): void
}

export type WatchOptions = { readonly progressIntervalMs?: number }

export function createWatchService(world: World, requests: Requests, options: WatchOptions = {}): WatchService {
  const streams = new Set<OpenWatches>()
  const headers = createHeaders(world, requests)
  const bodies = createBodies(world)
  let isStopped = false
  let timer: Timer | undefined

  const schedule = (): void => {
    if (isStopped) return
    const intervalMs = options.progressIntervalMs ?? PROGRESS_INTERVAL_MS
    timer ??= world.clock.setTimer(intervalMs * (1 + world.random.fraction() * PROGRESS_JITTER), () => {
      timer = undefined
      for (const stream of streams) notifyProgress(stream)
      if (streams.size > 0) schedule()
    })
  }

  return {
    handler(call) {
      const refusal = isStopped ? STOPPING : rejectionOf(call, requests)
      const stream = openWatches(requests, headers, bodies, call, () => streams.delete(stream))
      streams.add(stream)
      // Reject at the end of the turn: a gRPC stream must not be finished before its handler returns.
      if (refusal !== undefined) world.endOfTurn(() => closeWatches(stream, refusal))
      schedule()
      return handlersOf(stream)
    },
    stop() {
      isStopped = true
      timer?.cancel()
      for (const stream of Array.from(streams)) {
        sendProgressToAll(stream)
        closeWatches(stream, STOPPING)
      }
    },
  }
}

function rejectionOf(call: StreamCall, requests: Requests): Failure | undefined {
  if (!wantsLeader(call)) return undefined
  const isAlone = requests.status().leader === undefined
  return isAlone
    ? failure('no-leader', 'cannot open the watch: this server knows no leader')
    : requests.ownerLeaseLoss?.()
}

/** Caches the encoded response header per revision until the end of the turn. */
function createHeaders(world: World, requests: Requests): Headers {
  let cached: { readonly revision: number; readonly bytes: Uint8Array } | undefined
  return (revision) => {
    if (cached?.revision === revision) return cached.bytes
    if (cached === undefined) world.endOfTurn(() => (cached = undefined))
    cached = { revision, bytes: header(requests, revision) }
    return cached.bytes
  }
}

/** Caches the encoded events until the end of the turn, for watches that deliver the same ones. */
function createBodies(world: World): Bodies {
  let cached:
    | { readonly events: readonly WatchEvent[]; readonly prevKv: boolean; readonly bytes: Uint8Array }
    | undefined
  return (events, prevKv) => {
    if (cached !== undefined && cached.prevKv === prevKv && isSame(cached.events, events)) return cached.bytes
    if (cached === undefined) world.endOfTurn(() => (cached = undefined))
    cached = { events, prevKv, bytes: concatBytes(events.map((event) => event.encoded(prevKv))) }
    return cached.bytes
  }
}

function isSame(some: readonly WatchEvent[], others: readonly WatchEvent[]): boolean {
  if (some.length !== others.length) return false
  for (let i = 0; i < some.length; i++) if (some[i] !== others[i]) return false
  return true
}
