/** Server-sent events (the HTML standard's `text/event-stream`) from a live query. */
import { handleRejection, refuse, unknownOption, utf8 } from '../platform/base/index.ts'
import { isEndOfStream, type Clock, type Timer } from '../platform/world/index.ts'
import { combineLatest } from './combine-latest.ts'

/** The options of `eventStream`. */
export type EventStreamOptions<T> = {
  /** Ends the stream. Pass the request's signal if the framework does not cancel a response's body. */
  readonly signal?: AbortSignal
  /** Chooses what the browser gets of each value. Default: all of it. */
  readonly map?: (value: T) => unknown
}

type StreamedValues = AsyncIterable<unknown> & { readonly close?: () => void; readonly [CLOCK]?: Clock | undefined }

const CLOCK: unique symbol = Symbol.for('skein.clock')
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

export const withHeartbeatClock = <T extends object>(source: T, clock: Clock): T =>
  Object.assign(source, { [CLOCK]: clock })

/**
 * Returns a response for a browser's `EventSource`, with each value as one message in JSON. It reads only as fast as the
 * browser does, ends with its source, and closes the source when the request ends. It also takes an object of live queries.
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
    source.close?.()
    refuse('invalid-request', problem)
  }
  const { signal, map = (value) => value } = options
  const iterator = source[Symbol.asyncIterator]()
  let output: ReadableStreamDefaultController<Uint8Array> | undefined
  let heartbeat: Timer | undefined
  const unread = source[CLOCK]?.setTimer(FIRST_READ_MS, () => end())

  const release = (): void => {
    output = undefined
    heartbeat?.cancel()
    unread?.cancel()
    signal?.removeEventListener('abort', end)
    source.close?.()
    handleRejection(iterator.return?.())
  }
  const end = (): void => {
    output?.close()
    release()
  }
  const scheduleHeartbeat = (): void => {
    heartbeat = source[CLOCK]?.setTimer(HEARTBEAT_MS, () => {
      if (output?.desiredSize === 0) output.enqueue(utf8(':\n\n'))
      scheduleHeartbeat()
    })
  }
  const pull = async (): Promise<void> => {
    unread?.cancel()
    scheduleHeartbeat()
    try {
      const step = await iterator.next()
      if (step.done === true) return end()
      const data = toJson(await map(step.value))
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
  if (signal?.aborted === true) end()
  else signal?.addEventListener('abort', end)
  return new Response(body, { headers: HEADERS })
}

const isIterable = (values: unknown): values is StreamedValues =>
  typeof (values as Partial<StreamedValues> | undefined)?.[Symbol.asyncIterator] === 'function'

function sourceOf(values: object): StreamedValues {
  if (isIterable(values)) return values
  const given = Object.values(values ?? {})
  const sources = given.filter(isIterable)
  const close = (): void => sources.forEach((source) => source.close?.())
  if (sources.length === 0 || sources.length < given.length) {
    close()
    refuse('invalid-request', 'eventStream takes a live query, such as query.follow(), or an object of them')
  }
  return {
    close,
    [CLOCK]: sources.find((source) => source[CLOCK] !== undefined)?.[CLOCK],
    [Symbol.asyncIterator]: () => combineLatest(values as Readonly<Record<string, StreamedValues>>),
  }
}

/** `followAll` yields maps, and `follow` undefined for a missing key. */
const toJson = (sent: unknown): string =>
  JSON.stringify(sent, (_key, value: unknown) => (value instanceof Map ? Object.fromEntries(value) : value)) ?? 'null'
