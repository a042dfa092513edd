/**
 * Watches a range of a sharded space by merging one watch per shard.
 *
 * Guarantees: (1) changes under one partition key arrive once, in order and with transactions intact, even across a
 * split; (2) a token resumes exactly after the last consumed change; (3) at most one batch per shard is buffered beyond
 * that shard's read-ahead.
 * Never: orders changes across shards.
 */
import { EMPTY, failure, SkeinError, type Writable } from '../../platform/base/index.ts'
import { intersectBounds } from '../../protocol/wire/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { Interval } from '../base/bytes.ts'
import { cancelled } from '../rpc/index.ts'
import type { Watch, WatchBatch, WatchOptions } from '../base/types.ts'
import { isTransient } from '../base/wait-scope.ts'
import { redirectIn, type Redirect } from './redirects.ts'
import type { Shard, ShardMap } from './shard-map.ts'
import type { Routing } from './routing.ts'
import {
  areListed,
  readToken,
  type ResumePoint,
  type ShardPosition,
  startsIn,
  tokenOf,
  type Start,
} from './resume-token.ts'

/** The options of a watch in a sharded space. */
export type ShardedWatchOptions = Pick<WatchOptions, 'prevKv' | 'noPut' | 'noDelete' | 'signal'> & {
  /** The `token` of an earlier watch on the same keys, to resume after its last consumed change. */
  readonly after?: string
}

/** A stream of event batches from all shards of a range, which continues across splits. */
export interface ShardedWatch<Batch> extends AsyncIterable<Batch> {
  /** Resolves once the watch is established on every shard. Rejects if it fails or is closed before that. */
  readonly started: Promise<void>
  /** Resume token for the changes consumed so far; pass it as `after`. Undefined until the watch is established. */
  readonly token: string | undefined
  /** Closes the watch; its iterator finishes without an error. */
  close(): void
  /** The same as `close`. */
  [Symbol.asyncDispose](): Promise<void>
}

type ShardedWatchDependencies = {
  readonly world: Pick<World, 'clock'>
  readonly map: Pick<ShardMap, 'all' | 'fetchLinearizable' | 'learn'>
  readonly routing: Pick<Routing, 'watch'>
}

/** How often to refetch the shard map if a watch's resume token names a new shard that no server lists yet. */
const MAX_MAP_RETRIES = 9
const PAUSE_MS = 500

type ShardWatch = {
  readonly shard: Shard
  readonly keys: Interval
  readonly watch: Watch
} & Writable<ResumePoint>

/** A batch of events that the application has not read. Its shard's watch is blocked until `taken` is called. */
type WaitingBatch = { readonly from: ShardWatch; readonly batch: WatchBatch; readonly taken: () => void }

export function openShardedWatch<Batch>(
  dependencies: ShardedWatchDependencies,
  interval: Interval,
  options: ShardedWatchOptions,
  toBatch: (batch: WatchBatch) => Batch,
): ShardedWatch<Batch> {
  const { after, ...others } = options
  const waiting: WaitingBatch[] = []
  const watches = new Set<ShardWatch>()
  let readers: (() => void)[] = []
  let isClosed = false
  let failed: unknown
  const established = deferred()

  const wake = (): void => {
    const woken = readers
    readers = []
    for (const resolve of woken) resolve()
  }

  const end = (error?: unknown): void => {
    if (isClosed) return
    isClosed = true
    failed = error
    waiting.length = 0
    for (const { watch } of watches) watch.close()
    established.reject(
      error ?? new SkeinError(failure('connection-lost', 'the watch was closed before it was established')),
    )
    wake()
  }

  const pump = async (from: ShardWatch): Promise<void> => {
    for await (const batch of from.watch) {
      await new Promise<void>((taken) => {
        waiting.push({ from, batch, taken })
        wake()
      })
    }
  }

  /**
   * Resume tokens keep `before` until the watch is established, and then take the id from the shard's own response. The
   * id in a redirect is wrong if its server has not yet learned the cluster's identity.
   */
  const follow = ({ shard, keys, start }: Start, before: ResumePoint): void => {
    let shardId = shard.clusterId
    const request = { ...others, ...keys, ...(start !== undefined && { startRevision: start }) }
    const watch = dependencies.routing.watch(shard, request, (reported) => (shardId = reported))
    const shardWatch: ShardWatch = { shard, keys, watch, shardId: before.shardId, next: before.next }
    watches.add(shardWatch)
    const onEstablished = (revision: number): void => {
      shardWatch.shardId = shardId
      shardWatch.next = start ?? revision + 1
      if (tokenOf(watches) !== undefined) established.resolve()
    }
    // A shard's watch finishes without an error when the client closes.
    pump(shardWatch).then(
      () => end(),
      (error) => followRedirect(shardWatch, error),
    )
    // Ignore a rejection of `started`: the shard watch's iterator throws the same error.
    watch.started.then(onEstablished, () => undefined)
  }

  /** Handles a failed shard watch: follows a redirect, or else fails the whole watch. */
  const followRedirect = (shardWatch: ShardWatch, error: unknown): void => {
    const redirect = redirectIn(error)
    if (redirect === undefined || isClosed) return end(error)
    dependencies.map.learn(shardWatch.shard, redirect.child)
    watches.delete(shardWatch)
    for (const start of afterMove(shardWatch, redirect)) follow(start, shardWatch)
  }

  const begin = async (): Promise<void> => {
    // Validate the watch's resume token before sending any request.
    const earlier = after === undefined ? undefined : readToken(after)
    const all = await findShards(dependencies, earlier, options.signal, () => isClosed)
    if (isClosed) return
    for (const start of startsIn(all, interval, earlier))
      follow(start, { shardId: start.shard.clusterId, next: start.start })
  }
  begin().catch(end)

  const read = async (): Promise<IteratorResult<Batch, undefined>> => {
    const isIdle = (): boolean => waiting.length === 0 && !isClosed
    while (isIdle()) await new Promise<void>((resolve) => readers.push(resolve))
    const first = waiting.shift()
    if (first !== undefined) {
      first.from.next = first.batch.revision + 1
      first.taken()
      return { done: false, value: toBatch(first.batch) }
    }
    if (options.signal?.aborted === true) throw cancelled('the watch', options.signal)
    if (failed !== undefined) throw failed
    return { done: true, value: undefined }
  }

  return {
    started: established.promise,
    get token() {
      return tokenOf(watches)
    },
    close: () => end(),
    [Symbol.asyncIterator]: () => ({
      next: read,
      async return() {
        end()
        return Promise.resolve({ done: true, value: undefined })
      },
    }),
    [Symbol.asyncDispose]() {
      end()
      return Promise.resolve()
    },
  }
}

/** Fetches the shard map. Like a watch on one space, it waits out an outage. */
async function findShards(
  { map, world }: ShardedWatchDependencies,
  positions: readonly ShardPosition[] | undefined,
  signal: AbortSignal | undefined,
  isClosed: () => boolean,
): Promise<readonly Shard[]> {
  const options = signal && { signal }
  for (let retries = 0; !isClosed();) {
    try {
      const shards = await map.all(options)
      if (areListed(shards, positions)) return shards
      // `all` may be a cached map, or that of a lagging server, which proves nothing about a new shard.
      const confirmed = await map.fetchLinearizable(options)
      if (areListed(confirmed, positions) || retries === MAX_MAP_RETRIES) return confirmed
      retries++
    } catch (error) {
      if (!isTransient(error) || signal?.aborted === true) throw error
    }
    await new Promise<void>((resolve) => void world.clock.setTimer(PAUSE_MS, resolve))
  }
  return []
}

/**
 * The watches that replace a shard's watch after a split: one on the child shard from its first revision, and one on
 * the parent for the remaining keys from where it stopped.
 */
function afterMove({ shard, keys }: ShardWatch, { child, revision, next }: Redirect): readonly Start[] {
  const isNew = next === 0
  const rest = isNew ? undefined : next
  const begin = isNew ? undefined : revision + 1
  const here = intersectBounds(child, keys)
  // The watched keys lie outside the child shard: it has split again, and will redirect the watch in turn.
  if (here === undefined) return [{ shard: child, keys, start: begin }]
  const before = intersectBounds({ start: EMPTY, end: child.start }, keys)
  // Keys beyond the child's range may have moved in an earlier split; the parent will redirect those.
  const after = child.end.length === 0 ? undefined : intersectBounds({ start: child.end, end: EMPTY }, keys)
  return [
    ...(before === undefined ? [] : [{ shard, keys: before, start: rest }]),
    { shard: child, keys: here, start: begin },
    ...(after === undefined ? [] : [{ shard, keys: after, start: rest }]),
  ]
}

type Deferred = { readonly promise: Promise<void>; resolve(): void; reject(error: unknown): void }

function deferred(): Deferred {
  let [resolve, reject]: [() => void, (error: unknown) => void] = [() => undefined, () => undefined]
  const promise = new Promise<void>((onResolve, onReject) => {
    resolve = onResolve
    reject = onReject
  })
  // Avoid an unhandled rejection of the watch's `started` promise: its iterator throws the same error.
  promise.catch(() => undefined)
  return { promise, resolve, reject }
}
