/** Server-sent events (the HTML standard's `text/event-stream`) from a live query. */
import { handleRejection, refuse, unknownOption, utf8 } from '../platform/base/index.ts'
import type { Clock, Timer } from '../platform/world/index.ts'

/** The options of `eventStream`. */
export type EventStreamOptions<T> = {
  /** Ends the stream. Pass the request's signal if the framework does not cancel a response's body. */
  readonly signal?: AbortSignal
  /** Chooses what the browser gets of each value. Default: all of it. */
  readonly map?: (value: T) => unknown
}

type StreamedValues<T> = AsyncIterable<T> & { readonly close?: () => void; readonly [CLOCK]?: Clock }

const CLOCK: unique symbol = Symbol('clock')
/** Proxies close idle connections, and only a write detects a browser that has vanished. */
const HEARTBEAT_MS = 15_000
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
 * browser does, ends with its source, and closes the source when the request ends.
 *
 * ```ts
 * const response = eventStream(users.index(['name']).where().follow({ limit: 50 }))
 * ```
 */
export function eventStream<T>(values: AsyncIterable<T>, options: EventStreamOptions<T> = {}): Response {
  const source: StreamedValues<T> = values
  if (typeof source?.[Symbol.asyncIterator] !== 'function')
    refuse('invalid-request', 'eventStream takes a live query, such as query.follow(), or another async iterable')
  const problem = unknownOption('eventStream', options, ['signal', 'map'])
  if (problem !== undefined) {
    source.close?.()
    refuse('invalid-request', problem)
  }
  const { signal, map = (value) => value } = options
  const iterator = source[Symbol.asyncIterator]()
  let output: ReadableStreamDefaultController<Uint8Array> | undefined
  let heartbeat: Timer | undefined

  const release = (): void => {
    output = undefined
    heartbeat?.cancel()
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
    scheduleHeartbeat()
    try {
      const step = await iterator.next()
      if (step.done === true) return end()
      const data = toJson(await map(step.value))
      output?.enqueue(utf8(`data: ${data}\n\n`))
    } catch (error) {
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

/** `followAll` yields maps, and `follow` undefined for a missing key. */
const toJson = (value: unknown): string =>
  JSON.stringify(value instanceof Map ? Object.fromEntries(value) : (value ?? null))
