/**
 * Watches on an available space, as async iterators. Each has its own stream (`rpc/failover-stream.ts`), which
 * continues from the last resume token after a failover.
 *
 * Guarantees: (1) every changed value is reported in its current state, and the newest state is eventually delivered;
 * (2) if changes may have been missed, `reset` is reported, followed by all existing values; (3) a slow consumer causes
 * backpressure beyond about `READ_AHEAD_CHANGES` or `READ_AHEAD_BYTES`.
 */
import { EMPTY, failure, fromBase64, refuse, SkeinError, toBase64, type Failure } from '../../platform/base/index.ts'
import type { AvailableWatchResponse, AvailableChange as WireChange } from '../../protocol/wire/index.ts'
import { AVAILABLE_PATHS, AVAILABLE_WATCH_RESPONSE, AVAILABLE_WATCH } from '../../protocol/wire/index.ts'
import { changeOf, type AvailableChange } from './available-change.ts'
import { toOwnBytes, type Bytes } from '../base/bytes.ts'
import { cancelled, createFailoverStream, RENEW_AFTER_MS, type Signals, type StreamPool } from '../rpc/index.ts'
import { codecs, type Codec } from '../base/codec.ts'
import type { OwnWrites } from './read-your-writes.ts'

const READ_AHEAD_CHANGES = 1_000
const READ_AHEAD_BYTES = 1024 * 1024
/** The maximum open watches per client and space. Equals a replica's limit across all its clients. */
const MAX_WATCHES = 10_000
const TOO_MANY: Failure = {
  ...failure(
    'too-many-requests',
    `cannot open a watch: this client has reached the limit of ${MAX_WATCHES} watches of the space`,
  ),
  hint: 'Watch the prefix of many names instead of each name.',
}
/** Timeout for opening a watch's stream, and for the server's first response on it. */
const OPEN_TIMEOUT_MS = 4_000

/** What a watch of an available space reports, and from when. */
export type AvailableWatchOptions<T = string> = {
  /** Watches only values with this name, of any type. At the top level this includes the map with this name. */
  readonly name?: Bytes
  /** Watches only values whose names have this prefix. */
  readonly prefix?: Bytes
  /** Reports all existing values first. By default the watch starts with the next change. */
  readonly existing?: boolean
  /** Resumes from the `token` of an earlier watch. */
  readonly after?: string
  /** The codec for registers and set elements. Default: `codecs.text`. */
  readonly codec?: Codec<T>
  /** With `existing: true`, closes the watch once all existing values are reported. */
  readonly once?: boolean
  /** Cancels the watch; the iterator throws `cancelled`. */
  readonly signal?: AbortSignal
}

type MappedWatch<Shown> = Omit<AvailableWatch, typeof Symbol.asyncIterator> & AsyncIterable<Shown>

/** A stream of an available space's changes. */
export interface AvailableWatch<T = string> extends AsyncIterable<AvailableChange<T>> {
  /** Resolves once the watch is established. Rejects if the watch fails or is closed before that. */
  readonly started: Promise<void>
  /** Resume token for the events consumed so far; pass it to a new watch as `after`. Undefined until there is one. */
  readonly token: string | undefined
  /** Closes the watch; its iterator finishes without an error. */
  close(): void
  /** The same as `close`. */
  [Symbol.asyncDispose](): Promise<void>
}

export type AvailableWatchHost = {
  readonly streamPool: StreamPool
  readonly signals: Signals
  /** The client's own writes, so that a lagging replica does not report them as new changes. */
  readonly own: Pick<OwnWrites, 'names'>
}

type Opener = AvailableWatchHost & {
  readonly open: Set<() => void>
  /** Returns why no more watches can be opened, or undefined. */
  readonly refusal: () => Failure | undefined
}

/** A buffered change that the application has not consumed. An undefined `change` is a reset. */
type BufferedChange = { readonly change: WireChange | undefined; readonly bytes: number; token: Uint8Array | undefined }

/** Opens a watch. `show` maps each wire change (undefined for a reset) to the item to yield. */
function openAvailableWatch<Shown>(
  { streamPool, signals, own, open, refusal: rejection }: Opener,
  map: Uint8Array,
  options: Omit<AvailableWatchOptions, 'codec'>,
  toChange: (change: WireChange | undefined) => Shown,
): MappedWatch<Shown> {
  const selection = { map, ...selectionOf(options), own: own.names() }
  const buffered: BufferedChange[] = []
  let bufferedBytes = 0
  /** The watch's resume token, sent when its stream reconnects. */
  let after = tokenOf(options.after)
  let isExisting = options.existing ?? false
  /** True once a server has responded to the watch. From then on, the application must be notified of watch resets. */
  let isEstablished = after.length > 0
  let deliveredToken = after
  let isPaused = false
  /** How many servers rejected this watch because they were at their watch limit. */
  let fullServers = 0
  let isClosed = false
  let failedWith: SkeinError | undefined
  let waiters: (() => void)[] = []
  let start: { readonly resolve: () => void; readonly reject: (error: SkeinError) => void } | undefined
  const started = new Promise<void>((resolve, reject) => {
    start = { resolve, reject }
  })
  // Avoid an unhandled rejection of `started`: the watch's iterator throws the same error.
  started.catch(() => undefined)

  const wake = (): void => {
    const now = waiters
    waiters = []
    for (const resolve of now) resolve()
  }
  const end = (error: SkeinError | undefined): void => {
    if (isClosed) return
    isClosed = true
    failedWith = error
    stream.close()
    slot.release()
    unsubscribe()
    open.delete(close)
    start?.reject(error ?? new SkeinError(failure('connection-lost', 'the watch was closed before it was established')))
    start = undefined
    wake()
  }

  const close = (): void => {
    buffered.length = 0
    end(undefined)
  }

  const enqueue = (change: WireChange | undefined, bytes: number): void => {
    buffered.push({ change, bytes, token: undefined })
    bufferedBytes += bytes
  }
  const take = ({ changes, token, reset }: AvailableWatchResponse): void => {
    if (reset && isEstablished) enqueue(undefined, 0)
    isEstablished = true
    for (const change of changes) enqueue(change, bytesOf(change))
    // If a response has no resume token, the application may have seen unreplicated values that could be lost with this
    // replica. After a reconnect, the watch must then request all existing values again.
    after = token
    if (token.length > 0) {
      const last = buffered.at(-1)
      if (last === undefined) deliveredToken = token
      else last.token = token
    }
    isExisting = after.length === 0
    start?.resolve()
    start = undefined
    if (!isPaused && (buffered.length >= READ_AHEAD_CHANGES || bufferedBytes >= READ_AHEAD_BYTES)) {
      isPaused = true
      stream.pause()
    }
    wake()
  }

  /** Without a token, a new stream would repeat all values. A paused one is silent by its own choice. */
  const renewIfSilent = (): void => {
    if (after.length > 0 && !isPaused) stream.renewAfter(RENEW_AFTER_MS)
  }

  const slot = streamPool.take()
  const stream = createFailoverStream(slot.servers, {
    path: AVAILABLE_PATHS.watch,
    openTimeoutMs: () => OPEN_TIMEOUT_MS,
    isWanted: () => !isClosed,
    onOpen() {
      stream.send(AVAILABLE_WATCH.encode({ ...selection, token: after, existing: isExisting }))
      stream.expectResponse(OPEN_TIMEOUT_MS)
      if (isPaused) stream.pause()
    },
    onMessage(message) {
      const response = AVAILABLE_WATCH_RESPONSE.decode(message)
      if (!response.ok) return stream.failOver()
      stream.expectResponse(undefined)
      stream.succeeded()
      take(response.value)
      return renewIfSilent()
    },
    // An established watch keeps retrying: after a failover all watches reconnect at once, and the remaining servers
    // may briefly reject some.
    givesUp: ({ code }) =>
      start !== undefined && code === 'too-many-requests' && ++fullServers >= slot.servers.connections.length,
    onLost: (rejection) => (rejection === undefined ? undefined : end(new SkeinError(rejection))),
  })
  const unsubscribe = signals.on(options.signal, () => {
    buffered.length = 0
    end(cancelled('the watch', options.signal))
  })
  const refused = rejection()
  if (options.signal?.aborted === true) end(cancelled('the watch', options.signal))
  else if (refused !== undefined) end(new SkeinError(refused))
  else {
    open.add(close)
    stream.open()
  }

  const deliver = ({ change, bytes, token }: BufferedChange): Shown => {
    bufferedBytes -= bytes
    if (token !== undefined) deliveredToken = token
    else if (change === undefined) deliveredToken = EMPTY
    if (isPaused && buffered.length < READ_AHEAD_CHANGES / 2 && bufferedBytes < READ_AHEAD_BYTES / 2) {
      isPaused = false
      stream.resume()
      if (stream.isOpen && start === undefined) renewIfSilent()
    }
    return toChange(change)
  }
  async function* read(): AsyncGenerator<Shown, void, void> {
    try {
      for (;;) {
        const next = buffered.shift()
        if (next !== undefined) yield deliver(next)
        else if (failedWith !== undefined) throw failedWith
        else if (isClosed || (options.once === true && deliveredToken.length > 0)) return
        else await new Promise<void>((resolve) => waiters.push(resolve))
      }
    } finally {
      close()
    }
  }

  return {
    started,
    get token() {
      return deliveredToken.length === 0 ? undefined : toBase64(deliveredToken)
    },
    close,
    [Symbol.asyncIterator]: read,
    [Symbol.asyncDispose]() {
      close()
      return Promise.resolve()
    },
  }
}

function selectionOf({ name, prefix }: Pick<AvailableWatchOptions, 'name' | 'prefix'>): {
  readonly name: Uint8Array
  readonly prefix: boolean
} {
  if (name === undefined) return { name: toOwnBytes('the prefix', prefix ?? ''), prefix: true }
  const bytes = toOwnBytes('the name', name)
  if (prefix === undefined && bytes.length > 0) return { name: bytes, prefix: false }
  const problem =
    prefix === undefined ? 'the name to watch must not be empty' : 'watch takes a name or a prefix, not both'
  return refuse('invalid-request', problem)
}

function tokenOf(after: string | undefined): Uint8Array {
  const bytes = after === undefined ? EMPTY : fromBase64(after)
  if (bytes !== undefined) return bytes
  return refuse('invalid-request', 'the option after is not a resume token of a watch on an available space')
}

function bytesOf({ name, element, values }: WireChange): number {
  return values.reduce((sum, { value }) => sum + value.length, name.length + element.length)
}

export interface AvailableWatches {
  readonly open: <T>(map: Uint8Array, options: AvailableWatchOptions<T>) => AvailableWatch<T>
  /** Yields all values of the space. `undefined` is a watch reset, which invalidates everything yielded before. */
  readonly all: () => AsyncIterable<WireChange | undefined>
  readonly close: () => void
}

/** Tracks the watches of one space, so that they close with the client. */
export function createAvailableWatches(host: AvailableWatchHost): AvailableWatches {
  const open = new Set<() => void>()
  let isClosed = false
  const opener: Opener = {
    ...host,
    open,
    refusal() {
      if (isClosed) return failure('connection-lost', 'cannot open a watch: the client is closed')
      return open.size < MAX_WATCHES ? undefined : TOO_MANY
    },
  }
  return {
    open<T>(map: Uint8Array, options: AvailableWatchOptions<T>) {
      const codec = options.codec ?? (codecs.text as Codec<unknown> as Codec<T>)
      return openAvailableWatch(opener, map, options, (change) => changeOf(codec, change))
    },
    all: () => openAvailableWatch(opener, EMPTY, { existing: true, once: true }, (change) => change),
    close() {
      isClosed = true
      for (const close of Array.from(open)) close()
      host.streamPool.close()
    },
  }
}
