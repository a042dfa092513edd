/** Keeps a local cache of keys in sync by list-then-watch. Lists again if the watch hits a compaction. */
import { callback, SkeinError, type Warn } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { Bytes } from '../base/bytes.ts'
import { Lifetime, type Freshness } from '../base/following-lifetime.ts'
import type { Entry } from '../keys/entry.ts'
import type { ViewRange } from '../keys/operations.ts'
import { checkTypes } from '../rpc/index.ts'
import { isTransient } from '../base/wait-scope.ts'
import type { Following, FollowOptions, View, ViewEvent } from './view-types.ts'

/** An update of the local cache: a full listing (at first, and after missed events), or a batch of watch events. */
type Update<T> = { readonly all: readonly Entry<T>[] } | { readonly events: readonly ViewEvent<T>[] }

export type FollowDependencies = {
  readonly world: Pick<World, 'clock' | 'random' | 'whenUnreachable'>
  readonly warn: Warn | undefined
}

type Source<T> = FollowDependencies & {
  readonly view: View<T>
  readonly range: ViewRange
  readonly key: Bytes | undefined
}

/** The longest backoff before the keys are listed again. */
const RELIST_BACKOFF_MS = 200
const MAX_COPIED_KEYS = 100_000

async function* updatesOf<T>(
  { view, range, key, world }: Source<T>,
  signal: AbortSignal,
): AsyncGenerator<Update<T>, void, void> {
  while (!signal.aborted) {
    try {
      const all = key === undefined ? view.scan({ ...range, signal }) : undefined
      const entry = all === undefined && key !== undefined ? await readOne(view, key, signal) : undefined
      const entries = all === undefined ? (entry?.entries ?? []) : await all.all()
      yield { all: entries }
      const startRevision = (all?.revision ?? entry?.revision ?? 0) + 1
      const where = key === undefined ? range : { key }
      for await (const { events } of view.watch({ ...where, startRevision, signal })) yield { events }
      return
    } catch (error) {
      if (signal.aborted) return
      const isGap = error instanceof SkeinError && ['compacted', 'wrong-cluster'].includes(error.code)
      if (!isGap && !isTransient(error)) throw error
    }
    const delayMs = RELIST_BACKOFF_MS * world.random.fraction()
    await new Promise<void>((resolve) => void world.clock.setTimer(delayMs, resolve))
  }
}

async function readOne<T>(
  view: View<T>,
  key: Bytes,
  signal: AbortSignal,
): Promise<{ readonly entries: readonly Entry<T>[]; readonly revision: number }> {
  const { results, revision } = await view.txn().do(view.op.get(key)).commit({ signal })
  const [entry] = results
  return { entries: entry === undefined ? [] : [entry], revision }
}

export function followKey<T>(
  view: View<T>,
  key: Bytes,
  { world, warn }: FollowDependencies,
  options: FollowOptions,
): Following<T | undefined> {
  const source = { view, range: {}, key, world, warn }
  return follow(source, options, (values) => values.values().next().value)
}

export function followRange<T>(
  view: View<T>,
  range: ViewRange,
  { world, warn }: FollowDependencies,
  options: FollowOptions,
): Following<ReadonlyMap<string, T>> {
  return follow({ view, range, key: undefined, world, warn }, options, (values) => new Map(values))
}

function follow<T, State>(
  source: Source<T>,
  options: FollowOptions,
  stateOf: (values: ReadonlyMap<string, T>) => State,
): Following<State> {
  checkTypes(options)
  const onError = callback(source.warn, 'the function onError', options.onError ?? (() => undefined))
  /** Of the cache's updates, and of each iterator. */
  const controllers = new Set<AbortController>()
  const latest = new Map<string, T>()
  // Copied on demand, or each write would cost as much as the whole range.
  let current: { readonly state: State } | undefined
  let ready = Promise.resolve()
  let isClosed = false
  let freshness: Freshness = { type: 'fresh' }

  const abortAll = (): void => {
    for (const controller of controllers) controller.abort()
    controllers.clear()
  }
  const begin = (): AbortController => {
    const controller = new AbortController()
    if (isClosed) controller.abort()
    else controllers.add(controller)
    return controller
  }
  /** Pauses whenever `values` is the state at a revision. */
  async function* revisions(values: Map<string, T>, signal: AbortSignal): AsyncGenerator<void, void, void> {
    for await (const update of updatesOf(source, signal)) {
      if (signal.aborted) return
      for (const part of partsOf(update, values.size)) {
        if (values === latest) [current, freshness] = [undefined, { type: 'fresh' }]
        apply(values, part, values === latest ? onError : () => undefined)
        yield
      }
    }
  }
  async function* states(signal: AbortSignal): AsyncGenerator<State, void, void> {
    const values = new Map<string, T>()
    for await (const _ of revisions(values, signal)) yield stateOf(values)
  }
  const followUpdates = async (all: AsyncIterator<void>): Promise<void> => {
    while ((await all.next()).done !== true) continue
  }
  const lifetime = new Lifetime<State>(
    {
      pausesWithLoops: false,
      resume() {
        const { signal } = begin()
        const all = revisions(latest, signal)
        // Without an abort, only the client's close ends the updates.
        const onEnd = (): void => void (signal.aborted || (freshness = { type: 'closed' }))
        const onFailure = (error: unknown): void => {
          if (!signal.aborted) freshness = { type: 'failed', error }
          onError(error)
        }
        ready = all.next().then(() => void followUpdates(all).then(onEnd, onFailure))
        // Report a failure of the initial read to `onError`, which also avoids an unhandled rejection of `ready`.
        ready.catch(onFailure)
      },
      pause() {
        freshness = { type: 'behind' }
        abortAll()
      },
      freshness: () => freshness,
      close() {
        isClosed = true
        freshness = { type: 'closed' }
        abortAll()
      },
      current: () => (current ??= { state: stateOf(latest) }).state,
      ready: () => ready,
      iterate() {
        const controller = begin()
        const iterator = states(controller.signal)
        return {
          next: async () => iterator.next(),
          async return() {
            // A generator returns only after its pending `next`, which a quiet key would never settle.
            controllers.delete(controller)
            controller.abort()
            return iterator.return()
          },
        }
      },
    },
    source,
  )
  return lifetime.open()
}

/** Splits a batch between its revisions, unless a copy of the cache for each would block the event loop. */
function partsOf<T>(update: Update<T>, cachedKeys: number): readonly Update<T>[] {
  if ('all' in update) return [update]
  const parts: { events: ViewEvent<T>[] }[] = []
  for (const event of update.events) {
    const last = parts.at(-1)
    if (last?.events[0]?.entry.modRevision === event.entry.modRevision) last.events.push(event)
    else parts.push({ events: [event] })
  }
  const keyCount = cachedKeys + new Set(update.events.map(({ entry }) => entry.key)).size
  return parts.length * keyCount > MAX_COPIED_KEYS ? [update] : parts
}

function apply<T>(values: Map<string, T>, update: Update<T>, report: (error: unknown) => void): void {
  const errors: unknown[] = []
  const put = (entry: Entry<T>): void => {
    try {
      values.set(entry.key, entry.value)
    } catch (error) {
      errors.push(error)
    }
  }
  if ('all' in update) {
    const keys = new Set(update.all.map(({ key }) => key))
    for (const key of values.keys()) if (!keys.has(key)) values.delete(key)
    for (const entry of update.all) put(entry)
  } else {
    for (const { type, entry } of update.events) {
      if (type === 'put') put(entry)
      else values.delete(entry.key)
    }
  }
  // Only now, because the application's handler may read `current`.
  for (const error of errors) report(error)
}
