/**
 * The application's stream that an upload reads: a web stream, a Node.js stream or any async iterable.
 *
 * Guarantees: (1) a stream that was read before is refused, because its rest would be stored as the whole object;
 * (2) nothing is consumed before the first `read`; (3) `close` cancels the source, even while a read is pending;
 * (4) `read` reports the end only if the source has neither failed nor lost a chunk to another reader.
 */
import { failure, refuse, SkeinError } from '../../platform/base/index.ts'
import type { Timer } from '../../platform/world/index.ts'
import type { CallOptions } from '../rpc/index.ts'
import { untilAborted } from './cancellation.ts'
import type { ObjectRequests } from './requests.ts'

type SourceRead = { readonly done?: boolean | undefined; readonly value?: unknown }

export interface UploadSource {
  read(): Promise<SourceRead>
  /** Idempotent. Never throws, and does not wait for the source. */
  close(): void
}

/** The part of `stream.Readable` that is used here. The client cannot import Node.js's modules. */
type NodeStream = AsyncIterable<unknown> & {
  readonly readableDidRead?: boolean
  readonly readableEnded?: boolean
  readonly readableFlowing?: boolean | null
  readonly readableLength?: number
  readonly readable?: boolean
  readonly destroyed?: boolean
  readonly method?: unknown
  on(event: string, listener: (value: unknown) => void): unknown
  listenerCount(event: string): number
  destroy(): unknown
}

const ignore = (): void => {}

export const hasMethod = (value: unknown, name: PropertyKey): boolean =>
  typeof value === 'object' && value !== null && typeof Reflect.get(value, name) === 'function'

/** Takes ownership of a stream. If it refuses one, it cancels it, unless another reader has it. */
export function openSource({ usedStreams }: ObjectRequests, stream: unknown): UploadSource {
  const isWeb = hasMethod(stream, 'getReader')
  if (!isWeb && !hasMethod(stream, Symbol.asyncIterator))
    refuse('invalid-request', 'the body must be a string, a Uint8Array, an ArrayBuffer, a Blob or a stream')
  const isNode = ['pipe', 'on', 'listenerCount', 'destroy'].every((method) => hasMethod(stream, method))
  // Any other iterable starts again for each reader.
  if (isWeb || isNode || hasMethod(stream, 'next')) {
    if (usedStreams.has(stream as object)) refuseUsed()
    usedStreams.add(stream as object)
  }
  if (isWeb) return openWebStream(stream as ReadableStream<unknown>)
  return isNode ? openNodeStream(stream as NodeStream) : openIterable(stream as AsyncIterable<unknown>)
}

function refuseUsed(): never {
  const hint = 'Open the stream again. To store only its rest, pass an async generator that yields it.'
  return refuse('invalid-request', 'the body is a stream that has already been read', hint)
}

function openWebStream(stream: ReadableStream<unknown>): UploadSource {
  if (stream.locked) refuseUsed()
  if (isDisturbed(stream)) {
    stream.cancel().catch(ignore)
    refuseUsed()
  }
  const reader = stream.getReader()
  return {
    read: () => reader.read(),
    close() {
      reader.cancel().catch(ignore)
      reader.releaseLock()
    },
  }
}

/** Only the Fetch standard exposes this flag in every runtime: a `Response` refuses such a body, and reads no other. */
function isDisturbed(stream: ReadableStream<unknown>): boolean {
  if (typeof Response !== 'function' || !(stream instanceof ReadableStream)) return false
  try {
    // Some web frameworks install a `Response` that checks its body only when that is accessed.
    return new Response(stream as ReadableStream<Uint8Array>).body === null
  } catch {
    return true
  }
}

type StreamOutcome = { readonly type: 'open' | 'ended' } | { readonly type: 'failed'; readonly error: unknown }

/**
 * Follows a stream's events from the start. Its iterator misses those before the first read, and that of
 * readable-stream 3 takes a destroyed stream for a complete one.
 */
function observeOutcome(stream: NodeStream): () => StreamOutcome {
  const hasEnded = stream.readableEnded ?? stream.readable === false
  let outcome: StreamOutcome = { type: hasEnded ? 'ended' : 'open' }
  const settle = (next: StreamOutcome): void => {
    if (outcome.type === 'open') outcome = next
  }
  stream.on('error', (error) => settle({ type: 'failed', error }))
  stream.on('end', () => settle({ type: 'ended' }))
  return () => outcome
}

function openNodeStream(stream: NodeStream): UploadSource {
  const outcome = observeOutcome(stream)
  const hasReader = stream.listenerCount('data') + stream.listenerCount('readable') > 0
  if (stream.readableDidRead === true || outcome().type === 'ended') {
    if (!hasReader) destroy(stream)
    refuseUsed()
  }
  let phase: 'waiting' | 'held' | 'reading' = 'waiting'
  const counts = { emitted: 0, received: 0 }
  // A `readable` listener stops the flow. It also fills the stream's buffer, so it is added only when needed.
  const hold = (): void => {
    if (phase !== 'waiting') return
    phase = 'held'
    stream.on('readable', ignore)
    stream.on('data', () => counts.emitted++)
  }
  const hidesReads = stream.readableDidRead === undefined && stream.readableFlowing !== undefined
  const isUnderWay = stream.readableFlowing === true || (stream.readableLength ?? 0) > 0
  if (hasReader || hidesReads || isUnderWay) hold()
  // A progress bar would drain the stream while the upload waits. So would Node.js, when a child process exits.
  stream.on('newListener', (event) => event === 'data' && hold())
  stream.on('resume', hold)

  const checkIntact = (): void => {
    const current = outcome()
    if (current.type === 'failed') throw current.error
  }
  const chunks = openIterable(stream)
  return {
    async read() {
      checkIntact()
      const isFirst = phase !== 'reading'
      phase = 'reading'
      if (isFirst && stream.readableDidRead === true) refuseUsed()
      // An empty stream may have ended during the wait.
      const next = isFirst && outcome().type === 'ended' ? { done: true } : await chunks.read()
      checkIntact()
      if (next.done !== true) counts.received++
      else if (counts.emitted > counts.received) refuseUsed()
      else if (outcome().type === 'open' && stream.destroyed === true) refuseDestroyed()
      return next
    },
    close() {
      // At its end the iterator has cleaned up, as far as the stream wants that.
      if (outcome().type !== 'ended') destroy(stream)
      chunks.close()
    },
  }
}

function refuseDestroyed(): never {
  const hint = 'Nothing was stored. Open the stream again.'
  return refuse('invalid-request', 'the body is a stream that was destroyed before its end', hint)
}

function destroy(stream: NodeStream): void {
  // As in `stream.pipeline`, an HTTP server's request leaves its socket open for the response.
  if (typeof stream.method === 'string' && 'socket' in stream) Reflect.set(stream, 'socket', null)
  stream.destroy()
}

function openIterable(iterable: AsyncIterable<unknown>): UploadSource {
  let iterator = hasMethod(iterable, 'next') ? iterable[Symbol.asyncIterator]() : undefined
  const finish = async (): Promise<unknown> => iterator?.return?.()
  return {
    read: async () => (iterator ??= iterable[Symbol.asyncIterator]()).next(),
    close: () => void finish().catch(ignore),
  }
}

/**
 * Yields a source's chunks, and closes it. Stops waiting for one when the call is cancelled, or after the call's own
 * `timeoutMs`. The client's default does not apply, because a source may pause for much longer than a server.
 */
export async function* chunksOf(requests: ObjectRequests, options: CallOptions, source: UploadSource): AsyncGenerator {
  const { timeoutMs = Infinity } = options
  const { clock } = requests.calls.world
  let timer: Timer | undefined
  const readInTime = (): Promise<SourceRead> =>
    new Promise((resolve, reject) => {
      if (timeoutMs !== Infinity) timer = clock.setTimer(timeoutMs, () => reject(stalled(timeoutMs)))
      source.read().then(resolve, reject)
    })
  try {
    for (;;) {
      const { done, value } = await untilAborted(requests, options, readInTime()).finally(() => timer?.cancel())
      if (done === true) return
      yield value
    }
  } finally {
    source.close()
  }
}

function stalled(timeoutMs: number): SkeinError {
  const timedOut = failure('timed-out', `the body has delivered nothing for ${timeoutMs} ms`, { party: 'source' })
  return new SkeinError({ ...timedOut, hint: 'Nothing was stored. Check the source, or raise `timeoutMs`.' })
}
