/** A facade of the shared client that reports an evaluation's long-lived calls. Its other calls outlive the evaluation. */
import { createSignals, withWorkerTracking, type Client, type Election, type JobQueue } from '../../../client/index.ts'
import { TRACK_ACTIVITY, type Bytes, type HoldOptions, type SharedFollowing } from '../../../client/index.ts'
import { markLate, type WaitOptions } from '../../../client/index.ts'
import { text } from '../../../platform/base/index.ts'
import { SHUTDOWN, type Evaluation } from './activities.ts'

const signals = createSignals()

/** The methods of clients, spaces and views that return something to close, and those that return another view or a query. */
const WATCHING: readonly string[] = ['watch', 'follow', 'followAll']
const DERIVING: readonly string[] = 'with map partition index where filter search table of acrossTenants orderBy'.split(
  ' ',
)

/** What `Skein.open` adds. */
export type Tracking = Evaluation & {
  readonly adaptQueue?: <T, R>(queue: JobQueue<T, R>) => JobQueue<T, R>
  readonly onceStarted?: (begin: () => void) => void
  /** Whether a wait ends by itself, and so may continue through a reload or a shutdown. */
  readonly mayContinue?: (options: WaitOptions | undefined) => boolean
  /** Called by the reader of a stream that its owner has not closed. Throws if the end must not be quiet. */
  readonly onStreamEnded?: () => void
}

export function trackedClient(client: Client, evaluation: Tracking, space: string = 'default'): Client {
  const nameOf = (queue: Bytes): string =>
    `${typeof queue === 'string' ? queue : text(queue)}${space === 'default' ? '' : ` in ${space}`}`
  const tracked: Client = {
    ...trackedWatches(client, evaluation),
    queue(name, codec) {
      const queue = trackedQueue(client.queue(name, codec), evaluation, nameOf(name))
      return evaluation.adaptQueue?.(queue) ?? queue
    },
    election: (name) => trackedElection(client.election(name), evaluation),
    space: ((name: string, kind: never) => {
      const opened: object = client.space(name, kind)
      return 'queue' in opened ? trackedClient(opened as Client, evaluation, name) : trackedWatches(opened, evaluation)
    }) as Client['space'],
    // Later evaluations need the shared client, which closes with the server.
    close: evaluation.stopActivities,
    [Symbol.asyncDispose]: async () => evaluation.stopActivities(),
  }
  return withWorkerTracking(tracked, (queue, { setRetired, drain }) => {
    let isStopped = false
    const stop = (): void => setRetired((isStopped = true))
    const remove = evaluation.add({ name: `the worker of ${nameOf(queue)}`, stop, drain })
    if (evaluation.onceStarted !== undefined) setRetired(true)
    evaluation.onceStarted?.(() => setRetired(isStopped))
    return remove
  })
}

function trackedQueue<T, R>(queue: JobQueue<T, R>, evaluation: Evaluation, name: string): JobQueue<T, R> {
  return {
    ...queue,
    work(...given) {
      const worker = queue.work(...given)
      const remove = evaluation.add({
        name: `the worker of ${name}`,
        stop: () => void worker.stop(),
        drain: async (withinMs) => worker.stop({ withinMs }),
      })
      worker.stopped.then(remove, remove)
      return worker
    },
    take: async (options) => untilRetired(evaluation, options, async (limits) => queue.take(limits)),
  }
}

function trackedElection(election: Election, evaluation: Tracking): Election {
  return {
    ...election,
    async campaign(value, options) {
      const retired = evaluation.interrupted()
      const leadership = await untilRetired(evaluation, options, async (limits) => election.campaign(value, limits))
      // The lease expires if the resignation fails.
      const resign = (): void => void leadership.resign().catch(() => undefined)
      if (retired.aborted) resign()
      else leadership.signal.addEventListener('abort', signals.on(retired, resign))
      return leadership
    },
    async *observe(options) {
      const retired = evaluation.interrupted()
      const { signal, release } = anyOf([options?.signal, retired])
      try {
        yield* election.observe({ ...options, signal })
      } catch (error) {
        if (retired.reason !== SHUTDOWN) await rethrowUnlessRetired(error, retired, options?.signal)
        else if (options?.signal?.aborted !== true) evaluation.onStreamEnded?.()
      } finally {
        release()
      }
    },
  }
}

/** Cancels a wait when its evaluation is retired. */
async function untilRetired<T>(
  { interrupted, signal: ended, mayContinue }: Tracking,
  options: (HoldOptions & WaitOptions) | undefined,
  wait: (options: (HoldOptions & WaitOptions) | undefined) => Promise<T>,
): Promise<T> {
  if (mayContinue?.(options) === true) return wait(options)
  const retired = interrupted()
  const { signal, release } = anyOf([options?.signal, retired])
  try {
    return await wait({ ...options, signal })
  } catch (error) {
    // An unhandled rejection must not end the process before its shutdown is complete.
    const own = retired.reason === SHUTDOWN ? anyOf([options?.signal, ended]).signal : options?.signal
    return rethrowUnlessRetired(error, retired, own)
  } finally {
    release()
  }
}

/** `AbortSignal.any` leaks on a long-lived signal in Node.js 20. */
function anyOf(sources: readonly (AbortSignal | undefined)[]): { signal: AbortSignal; release: () => void } {
  const controller = new AbortController()
  const unsubscribes = sources.map((source) => {
    if (source?.aborted === true) controller.abort(source.reason)
    return signals.on(source, () => controller.abort(source?.reason))
  })
  return { signal: controller.signal, release: () => unsubscribes.forEach((unsubscribe) => unsubscribe()) }
}

/**
 * After a reload, this rejects only once the caller's own signal aborts: an unhandled rejection would end the
 * development server, and a retry loop would spin.
 */
async function rethrowUnlessRetired(
  error: unknown,
  retired: AbortSignal,
  own: AbortSignal | undefined,
): Promise<never> {
  if (!retired.aborted || own?.aborted === true) throw error
  return new Promise((_resolve, reject) => own?.addEventListener('abort', () => reject(error)))
}

function trackedWatches<T extends object>(target: T, evaluation: Tracking): T {
  const tracked = { ...target }
  for (const name of [...WATCHING, ...DERIVING]) {
    const method: unknown = Reflect.get(target, name)
    if (typeof method !== 'function') continue
    Reflect.set(tracked, name, (...given: unknown[]) => {
      const result = Reflect.apply(method, target, given) as Stream
      if (DERIVING.includes(name)) return trackedWatches(result, evaluation)
      trackStream(result, evaluation, (given.at(-1) as WaitOptions | undefined)?.signal)
      return result
    })
  }
  return tracked
}

type Stream = AsyncIterable<unknown> & AsyncDisposable & SharedFollowing & { close(): void }

/** Tracks a watch until it is closed, which its iterator's end and its signal also do. Returns what ends the tracking. */
function trackWatch(close: () => void, evaluation: Tracking, signal: AbortSignal | undefined): () => void {
  const remove = evaluation.addStream(() => {
    forget()
    close()
  })
  const unsubscribe = signals.on(signal, remove)
  const forget = (): void => {
    remove()
    unsubscribe()
  }
  return forget
}

function trackStream(stream: Stream, evaluation: Tracking, signal: AbortSignal | undefined): void {
  const [close, iterate] = [stream.close.bind(stream), stream[Symbol.asyncIterator].bind(stream)]
  if (signal?.aborted === true) return
  if (evaluation.interrupted().reason === SHUTDOWN) markLate(stream)
  let isClosedByOwner = false
  // A followed value pauses and resumes, so it reports its activity itself.
  stream[TRACK_ACTIVITY]?.(({ endLoops, freeze, close: closeValue }) => {
    const remove = evaluation.addStream(() => (evaluation.retired.reason === SHUTDOWN ? endLoops() : freeze()))
    const unsubscribe = signals.on(evaluation.signal, closeValue)
    return () => {
      remove()
      unsubscribe()
    }
  })
  const forget = TRACK_ACTIVITY in stream ? () => undefined : trackWatch(close, evaluation, signal)
  stream.close = () => {
    isClosedByOwner = true
    forget()
    close()
  }
  stream[Symbol.asyncDispose] = async () => stream.close()
  stream[Symbol.asyncIterator] = () => {
    const iterator = iterate()
    let hasReturned = false
    return {
      ...iterator,
      async next() {
        const step = await iterator.next().catch((error: unknown) => {
          forget()
          throw error
        })
        if (step.done !== true) return step
        forget()
        if (!isClosedByOwner && !hasReturned && signal?.aborted !== true) evaluation.onStreamEnded?.()
        return step
      },
      async return() {
        hasReturned = true
        forget()
        return iterator.return?.() ?? { done: true, value: undefined }
      },
    }
  }
}
