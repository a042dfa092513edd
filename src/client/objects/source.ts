/**
 * The application's stream that an upload reads: a web stream, a Node.js stream or any async iterable.
 *
 * Guarantees: (1) a stream that was read before is refused, because its rest would be stored as the whole object;
 * (2) nothing is read before the first `read`; (3) `close` cancels the source, even while a read is pending.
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
  readonly errored?: unknown
  readonly method?: unknown
  on(event: string, listener: () => void): unknown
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

function openNodeStream(stream: NodeStream): UploadSource {
  const wasRead = (): boolean => stream.readableDidRead === true || stream.readableEnded === true
  // An error while the upload waits would crash the process. The first read reports it.
  stream.on('error', ignore)
  const hasReader = stream.listenerCount('data') + stream.listenerCount('readable') > 0
  if (wasRead()) {
    if (!hasReader) destroy(stream)
    refuseUsed()
  }
  // A `data` listener, as of a progress bar, would drain the stream while the upload waits. This one stops the flow.
  if (hasReader || stream.readableFlowing === true) stream.on('readable', ignore)
  const chunks = openIterable(stream)
  let hasBegun = false
  return {
    async read() {
      // An empty stream may have ended by itself meanwhile, so only data counts.
      if (!hasBegun && stream.readableDidRead === true) refuseUsed()
      hasBegun = true
      return chunks.read()
    },
    close() {
      // At its end the iterator has cleaned up, as far as the stream wants that.
      if (stream.readableEnded !== true) destroy(stream)
      chunks.close()
    },
  }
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
