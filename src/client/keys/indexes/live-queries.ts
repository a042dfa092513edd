/**
 * The live queries of one client. Those of one prefix share a watch, and equal ones share their reads. A query is read
 * again when a record enters, leaves or changes within its page. It is never patched, so each result is a state that existed.
 */
import { latin1, SkeinError, type Warn } from '../../../platform/base/index.ts'
import type { EntryInterval } from '../../../protocol/wire/index.ts'
import {
  entriesOfRecord,
  entriesThrough,
  hasEntry,
  indexedKeys,
  nameOfIndex,
  parseIndexedRecord,
} from '../../../protocol/wire/index.ts'
import type { DeadlineHost } from '../deadline.ts'
import type { CallOptions } from '../../rpc/index.ts'
import type { WatchBatch, WatchCalls } from '../../types.ts'
import { isTransient } from '../../wait-scope.ts'
import { returnedEntry, type QueryPlan } from './conditions.ts'
import type { IndexRead, IndexResult } from './index-requests.ts'

export type LiveHost = DeadlineHost & WatchCalls & { readonly warn: Warn | undefined }

export type LiveSpec = {
  readonly plan: QueryPlan
  readonly read: IndexRead
  readonly send: (read: IndexRead, limits: CallOptions) => Promise<IndexResult>
}

/** `onError` must unsubscribe. */
export type Subscriber = {
  readonly onResult: (result: IndexResult) => void
  readonly onError: (error: unknown) => void
}

type Feed = { readonly queries: Map<string, SharedQuery>; readonly closing: AbortController; isWatching: boolean }

type SharedQuery = LiveSpec & {
  readonly indexName: string
  readonly subscribers: Set<Subscriber>
  readonly closing: AbortController
  /** The entries on which the result depends. */
  window: EntryInterval
  readRevision: number
  /** That of the last change in the window. Infinite if the query must be read in any case. */
  changedRevision: number
  isRefreshing: boolean
}

/** A query rests as long as its read took, within these bounds, which merges bursts. */
const REST_MS = { least: 25, most: 1_000 } as const
const RETRY_MS = 200

const mayRecover = (error: unknown): boolean =>
  isTransient(error) || (error instanceof SkeinError && ['wrong-cluster', 'restoring'].includes(error.code))

export class LiveQueries {
  readonly host: LiveHost
  /** By prefix. */
  readonly #feeds = new Map<string, Feed>()

  constructor(host: LiveHost) {
    this.host = host
  }

  /** Returns the function that unsubscribes. */
  add(spec: LiveSpec, subscriber: Subscriber): () => void {
    const { definition, layout, interval } = spec.plan
    const feed = this.#feeds.get(layout.prefix) ?? this.#openFeed(definition.prefix)
    const indexName = nameOfIndex(definition)
    const name = JSON.stringify([indexName, interval, spec.read])
    const query = feed.queries.get(name) ?? {
      ...spec,
      indexName,
      subscribers: new Set(),
      closing: new AbortController(),
      window: interval,
      readRevision: 0,
      changedRevision: 0,
      isRefreshing: false,
    }
    feed.queries.set(name, query)
    query.subscribers.add(subscriber)
    if (feed.isWatching) this.#invalidate(query, Infinity)
    return () => {
      if (!query.subscribers.delete(subscriber) || query.subscribers.size > 0) return
      query.closing.abort()
      feed.queries.delete(name)
      if (feed.queries.size > 0) return
      feed.closing.abort()
      this.#feeds.delete(layout.prefix)
    }
  }

  #openFeed(prefix: Uint8Array): Feed {
    const feed: Feed = { queries: new Map(), closing: new AbortController(), isWatching: false }
    this.#feeds.set(latin1(prefix), feed)
    this.#watch(feed, prefix).catch((error: unknown) => feed.queries.forEach((query) => fail(query, error)))
    return feed
  }

  async #watch(feed: Feed, prefix: Uint8Array): Promise<void> {
    const { signal } = feed.closing
    while (!signal.aborted) {
      try {
        const watch = this.host.watch({ ...indexedKeys(prefix), prevKv: true, signal })
        // Reads begin after the watch, so no change falls between them.
        await watch.started
        feed.isWatching = true
        for (const query of feed.queries.values()) this.#invalidate(query, Infinity)
        for await (const { events } of watch) for (const event of events) this.#onEvent(feed, event)
      } catch (error) {
        if (!mayRecover(error)) throw error
      }
      feed.isWatching = false
      await this.#sleep(RETRY_MS, signal)
    }
  }

  #onEvent({ queries }: Feed, { kv, prevKv }: WatchBatch['events'][number]): void {
    const key = latin1(kv.key)
    const isPreviousCompacted = prevKv === undefined && kv.version !== 1
    const records = [kv, prevKv].map((version) => version && parseIndexedRecord(version.value))
    const byIndex = new Map<string, readonly ReturnType<typeof entriesOfRecord>[]>()
    for (const query of queries.values()) {
      const { indexName, plan, window } = query
      const versions = byIndex.get(indexName) ?? records.map((record) => entriesOfRecord(plan.layout, key, record))
      byIndex.set(indexName, versions)
      const matters = versions.some(
        (entries) => 'reason' in entries || entries.some((entry) => hasEntry(window, entry)),
      )
      if (matters || isPreviousCompacted) this.#invalidate(query, kv.modRevision)
    }
  }

  #invalidate(query: SharedQuery, revision: number): void {
    query.changedRevision = Math.max(query.changedRevision, revision)
    if (query.isRefreshing) return
    query.isRefreshing = true
    this.#refresh(query).catch((error: unknown) => fail(query, error))
  }

  async #refresh(query: SharedQuery): Promise<void> {
    const { clock } = this.host.world
    const { signal } = query.closing
    // The subscribers and events of one tick share a read.
    await Promise.resolve()
    while (query.changedRevision > query.readRevision && !signal.aborted) {
      const startMs = clock.monotonicMs()
      try {
        await readAndPublish(query)
        await this.#sleep(Math.min(REST_MS.most, Math.max(REST_MS.least, clock.monotonicMs() - startMs)), signal)
      } catch (error) {
        if (!mayRecover(error)) throw error
        query.changedRevision = Infinity
        await this.#sleep(RETRY_MS, signal)
      }
    }
    query.isRefreshing = false
  }

  async #sleep(delayMs: number, signal: AbortSignal): Promise<void> {
    if (!signal.aborted) await new Promise<void>((resolve) => void this.host.world.clock.setTimer(delayMs, resolve))
  }
}

async function readAndPublish(query: SharedQuery): Promise<void> {
  const { plan, read } = query
  // A later subscriber waits for the next read, which has its own earlier writes.
  const subscribers = [...query.subscribers]
  query.changedRevision = 0
  // The new page may end anywhere.
  query.window = plan.interval
  // One more record decides whether there is a next page, so the window includes it.
  const result = await query.send({ ...read, limit: read.limit + 1 }, { signal: query.closing.signal })
  const beyond = result.kvs[read.limit]
  query.readRevision = result.revision
  if (beyond !== undefined && !read.withCount)
    query.window = entriesThrough(read, returnedEntry(plan, beyond), read.reverse)
  const page = { ...result, kvs: result.kvs.slice(0, read.limit), more: result.more || beyond !== undefined }
  for (const { onResult } of subscribers) onResult(page)
}

function fail({ subscribers }: SharedQuery, error: unknown): void {
  for (const { onError } of subscribers) onError(error)
}
