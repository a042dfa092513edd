/** Keeps a local cache of keys in sync by list-then-watch. Lists again if the watch hits a compaction. */
import { callback, SkeinError, type Warn } from '../../platform/base/index.ts'
import type { Bytes } from '../bytes.ts'
import type { Entry } from '../keys/entry.ts'
import type { ViewRange } from '../keys/operations.ts'
import { checkTypes } from '../rpc/index.ts'
import { isTransient } from '../wait-scope.ts'
import type { Following, FollowOptions, View, ViewEvent } from './view-types.ts'

/** An update of the local cache: a full listing (at first, and after missed events), or a batch of watch events. */
type Update<T> = { readonly all: readonly Entry<T>[] } | { readonly events: readonly ViewEvent<T>[] }

export type FollowDependencies = {
  /** Jittered backoff that grows with `attempt`. */
  readonly pause: (attempt: number) => Promise<void>
  readonly warn: Warn | undefined
}

type Source<T> = FollowDependencies & {
  readonly view: View<T>
  readonly range: ViewRange
  readonly key: Bytes | undefined
}

/** Passed as the attempt number to the backoff function, so that list-then-watch retries have a constant backoff. */
const PAUSE = 50

async function* updatesOf<T>(
  { view, range, key, pause }: Source<T>,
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
    await pause(PAUSE)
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
  { pause, warn }: FollowDependencies,
  options: FollowOptions,
): Following<T | undefined> {
  const source = { view, range: {}, key, pause, warn }
  return follow(source, options, (values) => values.values().next().value)
}

export function followRange<T>(
  view: View<T>,
  range: ViewRange,
  { pause, warn }: FollowDependencies,
  options: FollowOptions,
): Following<ReadonlyMap<string, T>> {
  return follow({ view, range, key: undefined, pause, warn }, options, (values) => new Map(values))
}

function follow<T, State>(
  source: Source<T>,
  options: FollowOptions,
  stateOf: (values: ReadonlyMap<string, T>) => State,
): Following<State> {
  checkTypes(options)
  const onError = callback(source.warn, 'the function onError', options.onError ?? (() => undefined))
  const controller = new AbortController()
  const { signal } = controller
  let current = stateOf(new Map())

  async function* states(report: (error: unknown) => void): AsyncGenerator<State, void, void> {
    const values = new Map<string, T>()
    for await (const update of updatesOf(source, signal)) yield* applied(values, update, stateOf, report)
  }
  const followUpdates = async (all: AsyncIterable<State>): Promise<void> => {
    try {
      for await (const state of all) current = state
    } catch (error) {
      onError(error)
    }
  }
  const ready = (async () => {
    const all = states(onError)
    const first = await all.next()
    if (first.done !== true) current = first.value
    void followUpdates(all)
  })()
  // Report a failure of the initial read to `onError`, which also avoids an unhandled rejection of `ready`.
  ready.catch(onError)
  const close = (): void => controller.abort()
  return {
    get current() {
      return current
    },
    ready,
    close,
    [Symbol.asyncDispose]: async () => close(),
    [Symbol.asyncIterator]: () => states(() => undefined),
  }
}

/** Applies a listing or watch events to the local cache, and yields its state after each change. */
function* applied<T, State>(
  values: Map<string, T>,
  update: Update<T>,
  stateOf: (values: ReadonlyMap<string, T>) => State,
  report: (error: unknown) => void,
): Generator<State, void, void> {
  const put = (entry: Entry<T>): void => {
    try {
      values.set(entry.key, entry.value)
    } catch (error) {
      report(error)
    }
  }
  if ('all' in update) {
    const keys = new Set(update.all.map(({ key }) => key))
    for (const key of values.keys()) if (!keys.has(key)) values.delete(key)
    for (const entry of update.all) put(entry)
    yield stateOf(values)
    return
  }
  for (const { type, entry } of update.events) {
    if (type === 'put') put(entry)
    else values.delete(entry.key)
    yield stateOf(values)
  }
}
