/** Server-sent events (the HTML standard's `text/event-stream`) from a live query. */
import { handleRejection, refuse, unknownOption, utf8 } from '../../platform/base/index.ts'
import { isEndOfStream, type Clock, type Timer } from '../../platform/world/index.ts'
import { combineLatest } from './combine-latest.ts'
import { HOLD_FOR_STREAM, type SharedFollowing } from './following-lifetime.ts'

/** The options of `eventStream`. */
export type EventStreamOptions<T> = {
  /** Ends the stream. Pass the request's signal if the framework does not cancel a response's body. */
  readonly signal?: AbortSignal
  /** Chooses what the browser gets of each value. Default: all of it. */
  readonly map?: (value: T) => unknown
}

type StreamedValues = AsyncIterable<unknown> &
  SharedFollowing & { readonly close?: () => void; readonly [CLOCK]?: Clock | undefined; readonly [IS_LATE]?: true }

/** The values of one response. `release` ends its own subscriptions. */
type StreamSource = {
  readonly iterator: AsyncIterator<unknown>
  readonly clock: Clock | undefined
  readonly isLate: boolean
  readonly toJson: (value: unknown) => string
  readonly release: () => void
}

const CLOCK: unique symbol = Symbol.for('skein.clock')
const IS_LATE: unique symbol = Symbol.for('skein.isLate')
/** Proxies close idle connections, as Bun does after ten seconds, and only a write detects a browser that has vanished. */
const HEARTBEAT_MS = 5_000
/** A framework may neither read nor cancel a body, as for a HEAD request. */
const FIRST_READ_MS = 60_000
const HEADERS = {
  'content-type': 'text/event-stream',
  // Compression and nginx would buffer the events.
  'cache-control': 'no-store, no-transform',
  'x-accel-buffering': 'no',
} as const

/** Not enumerable, so that a changed copy of the value does not inherit it. */
const SHARED_JSON: unique symbol = Symbol.for('skein.sharedJson')
type WithSharedJson = { readonly [SHARED_JSON]?: () => string }

/** Lets all readers' copies of a value share one serialization. */
export function withSharedJson<T extends object>(copy: T, original: T & WithSharedJson): T {
  let json: string | undefined
  const value = original[SHARED_JSON] ?? (() => (json ??= toJson(original)))
  Object.defineProperty(original, SHARED_JSON, { value })
  return Object.defineProperty(copy, SHARED_JSON, { value })
}

export const withHeartbeatClock = <T extends object>(source: T, clock: Clock): T =>
  Object.assign(source, { [CLOCK]: clock })

/** Marks a source that was opened during its server's stop. */
export const markLate = (source: object): void => void Object.assign(source, { [IS_LATE]: true })

/**
 * Returns a response for a browser's `EventSource`, with each value as one message in JSON. It reads only as fast as the
 * browser does, ends with its source, and unsubscribes when the request ends. It also takes an object of live queries.
 *
 * ```ts
 * const response = eventStream(users.index(['name']).where().follow({ limit: 50 }))
 * ```
 */
export function eventStream<T>(values: AsyncIterable<T>, options?: EventStreamOptions<T>): Response
/**
 * Sends several live queries in one response, since a browser opens only six HTTP/1.1 connections to a host. Each
 * message is an object with the newest value of each, and their revisions may differ.
 *
 * ```ts
 * const response = eventStream({ ann: users.follow('ann'), page: users.index(['name']).where().follow() })
 * ```
 */
export function eventStream<T extends object>(
  values: { readonly [Name in keyof T]: AsyncIterable<T[Name]> },
  options?: EventStreamOptions<T>,
): Response
export function eventStream(values: object, options: EventStreamOptions<unknown> = {}): Response {
  const source = sourceOf(values)
  const problem = unknownOption('eventStream', options, ['signal', 'map'])
  if (problem !== undefined) {
    source.release()
    refuse('invalid-request', problem)
  }
  const { signal, map } = options
  let output: ReadableStreamDefaultController<Uint8Array> | undefined
  let heartbeat: Timer | undefined
  const unread = source.clock?.setTimer(FIRST_READ_MS, () => end())

  const release = (): void => {
    output = undefined
    heartbeat?.cancel()
    unread?.cancel()
    signal?.removeEventListener('abort', end)
    source.release()
  }
  const end = (): void => {
    output?.close()
    release()
  }
  const scheduleHeartbeat = (): void => {
    heartbeat = source.clock?.setTimer(HEARTBEAT_MS, () => {
      if (output?.desiredSize === 0) output.enqueue(utf8(':\n\n'))
      scheduleHeartbeat()
    })
  }
  const pull = async (): Promise<void> => {
    unread?.cancel()
    scheduleHeartbeat()
    try {
      const step = await source.iterator.next()
      if (step.done === true) return end()
      const data = map === undefined ? source.toJson(step.value) : toJson(await map(step.value))
      output?.enqueue(utf8(`data: ${data}\n\n`))
    } catch (error) {
      // The browser reconnects, and so reaches the next process.
      if (isEndOfStream(error)) return end()
      output?.error(error)
      release()
    } finally {
      heartbeat?.cancel()
    }
  }
  const body = new ReadableStream<Uint8Array>(
    { start: (controller) => void (output = controller), pull, cancel: release },
    { highWaterMark: 0 },
  )
  // A page that reloads at each value would find the port closed. After a status other than 200, `EventSource` gives up.
  if (signal?.aborted === true || source.isLate) end()
  else signal?.addEventListener('abort', end)
  return new Response(body, { headers: HEADERS })
}

const isIterable = (values: unknown): values is StreamedValues =>
  typeof (values as Partial<StreamedValues> | undefined)?.[Symbol.asyncIterator] === 'function'

function sourceOf(values: object): StreamSource {
  const given: readonly unknown[] = isIterable(values) ? [values] : Object.values(values ?? {})
  const sources = given.filter(isIterable)
  // Others may use a followed value. Anything else, such as a watch, has one reader.
  const releases = sources.map((source) => source[HOLD_FOR_STREAM]?.() ?? (() => source.close?.()))
  if (sources.length === 0 || sources.length < given.length) {
    for (const release of releases) release()
    refuse('invalid-request', 'eventStream takes a live query, such as query.follow(), or an object of them')
  }
  const iterator = isIterable(values)
    ? values[Symbol.asyncIterator]()
    : combineLatest(values as Readonly<Record<string, StreamedValues>>)
  return {
    iterator,
    clock: sources.find((source) => source[CLOCK] !== undefined)?.[CLOCK],
    isLate: sources.some((source) => source[IS_LATE] === true),
    toJson: isIterable(values) ? toSharedJson : membersToJson,
    release() {
      handleRejection(iterator.return?.())
      for (const release of releases) release()
    },
  }
}

/** `followAll` yields maps, and `follow` undefined for a missing key. */
const toJson = (sent: unknown): string =>
  JSON.stringify(sent, (_key, value: unknown) => (value instanceof Map ? Object.fromEntries(value) : value)) ?? 'null'

const toSharedJson = (sent: unknown): string => (sent as WithSharedJson | undefined)?.[SHARED_JSON]?.() ?? toJson(sent)

function membersToJson(sent: unknown): string {
  const members = Object.entries(sent as object).filter(([, value]) => value !== undefined)
  return `{${members.map(([name, value]) => `${JSON.stringify(name)}:${toSharedJson(value)}`).join()}}`
}
