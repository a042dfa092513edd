/**
 * The browser's end of `eventStream`. `EventSource` gives up for good after any status but 200, cannot see heartbeats, and
 * keeps one of a host's six HTTP/1.1 connections in a hidden tab. Source: WHATWG HTML, server-sent events.
 */
import { jitteredBackoffMs, refuse, unknownOption } from '../../base/index.ts'
import type { Timer } from '../index.ts'
import { isVisible, watchVisibility } from './browser-page.ts'
import { webClock, webRandom } from './clock.ts'

/** `live` while values arrive, `connecting` before that and after an error, and `paused` in a hidden tab. */
export type LiveStatus = 'connecting' | 'live' | 'paused'

/** The options of `readEventStream`. */
export type ReadEventStreamOptions<T> = {
  /** Gets each value, and after each reconnection the newest. */
  readonly onValue: (value: T) => void
  /** Gets each change of the status. */
  readonly onStatus?: (status: LiveStatus) => void
  /** Gets each failure, with its HTTP status if it has one, such as 401 after a log-out. A retry follows. */
  readonly onError?: (error: Error & { readonly status?: number }) => void
  /** Headers of each request, or a function that returns them. Default: none. */
  readonly headers?: Readonly<Record<string, string>> | (() => Readonly<Record<string, string>>)
  /** The silence after which it reconnects. `eventStream` sends a heartbeat every five seconds. Default: 12,000. */
  readonly silenceMs?: number
}

type State =
  | { readonly type: 'paused' | 'closed' }
  | { readonly type: 'waiting'; readonly timer: Timer }
  | { readonly type: 'reading'; readonly request: AbortController }

const OPTION_NAMES: readonly string[] = ['onValue', 'onStatus', 'onError', 'headers', 'silenceMs']
const DEFAULT_SILENCE_MS = 12_000
const BACKOFF = { firstMs: 250, longestMs: 5_000 } as const

/**
 * Reads the values of an `eventStream`, until the returned function is called. It reconnects after any error or silence,
 * and pauses while its tab is hidden.
 *
 * ```ts
 * const stop = readEventStream<User>('/live', { onValue: ({ name }) => console.log(name) })
 * ```
 */
export function readEventStream<T = unknown>(url: string | URL, options: ReadEventStreamOptions<T>): () => void {
  checkArguments(url, options)
  let state: State = { type: 'paused' }
  let status: LiveStatus | undefined
  let failures = 0

  const enter = (next: State): void => {
    if (state.type === 'waiting') state.timer.cancel()
    if (state.type === 'reading') state.request.abort()
    state = next
  }
  const report = (next: LiveStatus): void => {
    if (status !== next && state.type !== 'closed') notify(options.onStatus, (status = next))
  }
  const connect = (): void => {
    const request = new AbortController()
    const startMs = webClock.monotonicMs()
    const onValue = (value: T): void => {
      report('live')
      if (!request.signal.aborted) notify(options.onValue, value)
    }
    const retry = (error?: unknown): void => {
      if (request.signal.aborted) return
      // A server that fails right after its first value must not be asked at the shortest interval for ever.
      if (webClock.monotonicMs() - startMs > BACKOFF.longestMs && status === 'live') failures = 0
      const timer = webClock.setTimer(jitteredBackoffMs(BACKOFF, failures++, webRandom.fraction()), connect)
      enter({ type: 'waiting', timer })
      if (error instanceof Error) notify(options.onError, error)
      report('connecting')
    }
    enter({ type: 'reading', request })
    readValues(url, { ...options, onValue }, request.signal, retry).then(retry, retry)
    report('connecting')
  }
  const onPageChanged = (): void => {
    if (isVisible()) return state.type === 'reading' ? undefined : connect()
    enter({ type: 'paused' })
    return report('paused')
  }

  const unwatch = watchVisibility(onPageChanged)
  onPageChanged()
  return () => {
    unwatch()
    enter({ type: 'closed' })
  }
}

function checkArguments<T>(url: unknown, options: ReadEventStreamOptions<T>): void {
  if ((typeof url !== 'string' && !(url instanceof URL)) || typeof options?.onValue !== 'function')
    refuse('invalid-request', "readEventStream takes a URL and options, as in readEventStream('/live', { onValue })")
  const problem = unknownOption('readEventStream', options, OPTION_NAMES)
  if (problem !== undefined) refuse('invalid-request', problem)
  const { silenceMs = DEFAULT_SILENCE_MS } = options
  if (typeof silenceMs !== 'number' || !(silenceMs > 0)) refuse('invalid-request', 'silenceMs must be a number above 0')
}

/** An exception of the page's code is reported as an uncaught one, and is no reason to reconnect. */
function notify<T>(listener: ((value: T) => void) | undefined, value: T): void {
  try {
    listener?.(value)
  } catch (error) {
    queueMicrotask(() => {
      throw error
    })
  }
}

/** Resolves when the server ends the response, as it does before a deploy. */
async function readValues<T>(
  url: string | URL,
  { onValue, headers, silenceMs = DEFAULT_SILENCE_MS }: ReadEventStreamOptions<T>,
  signal: AbortSignal,
  onSilence: (error: Error) => void,
): Promise<void> {
  const expectBytes = (): Timer =>
    webClock.setTimer(silenceMs, () => onSilence(new Error(`the event stream was silent for ${silenceMs} ms`)))
  let silence = expectBytes()
  try {
    const given = typeof headers === 'function' ? headers() : headers
    // Chromium would let a request wait for the cache entry of an equal one.
    const init = { headers: { accept: 'text/event-stream', ...given }, cache: 'no-store', signal } as const
    const { ok, status, headers: received, body } = await fetch(url, init)
    // A redirect to a log-in page has the status 200.
    if (!ok || body === null || received.get('content-type')?.startsWith('text/event-stream') !== true)
      throw Object.assign(new Error(`the response with status ${status} is no event stream`), { status })
    const reader = body.getReader()
    const decoder = new TextDecoder()
    const parse = createParser((data) => onValue(JSON.parse(data) as T))
    for (let step = await reader.read(); !step.done; step = await reader.read()) {
      silence.cancel()
      silence = expectBytes()
      parse(decoder.decode(step.value, { stream: true }))
    }
  } finally {
    silence.cancel()
  }
}

/** Takes the text in any pieces, and calls back with the data of each complete message. */
function createParser(onMessage: (data: string) => void): (text: string) => void {
  const pieces: string[] = []
  const data: string[] = []
  return (text) => {
    const lines = text.split('\n')
    for (const end of lines.slice(0, -1)) {
      const line = (pieces.splice(0).join('') + end).replace(/\r$/, '')
      if (line.startsWith('data:')) data.push(line.slice('data:'.length))
      else if (line === '' && data.length > 0) onMessage(data.splice(0).join('\n'))
    }
    pieces.push(lines.at(-1) ?? '')
  }
}
