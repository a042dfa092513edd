/** A facade of the shared client that reports an evaluation's long-lived calls. Its other calls outlive the evaluation. */
import { withWorkerTracking, type Client, type Election, type JobQueue } from '../../../client/index.ts'
import type { Bytes, HoldOptions, WaitOptions } from '../../../client/index.ts'
import { text } from '../../../platform/base/index.ts'
import type { Evaluation } from './activities.ts'

/** The methods of clients, spaces and views that return something to close, and those that return another view. */
const WATCHING: readonly string[] = ['watch', 'follow', 'followAll']
const DERIVING: readonly string[] = ['with', 'map']

export function trackedClient(client: Client, evaluation: Evaluation, space: string = 'default'): Client {
  const nameOf = (queue: Bytes): string =>
    `${typeof queue === 'string' ? queue : text(queue)}${space === 'default' ? '' : ` in ${space}`}`
  const tracked: Client = {
    ...trackedWatches(client, evaluation),
    queue: (name, codec) => trackedQueue(client.queue(name, codec), evaluation, nameOf(name)),
    election: (name) => trackedElection(client.election(name), evaluation),
    space: ((name: string, kind: never) => {
      const opened: object = client.space(name, kind)
      return 'queue' in opened ? trackedClient(opened as Client, evaluation, name) : trackedWatches(opened, evaluation)
    }) as Client['space'],
    // Later evaluations need the shared client, which closes with the server.
    close: evaluation.stopActivities,
    [Symbol.asyncDispose]: async () => evaluation.stopActivities(),
  }
  return withWorkerTracking(tracked, (queue, stop) => evaluation.add({ name: `the worker of ${nameOf(queue)}`, stop }))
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
    repeat(...given) {
      const repetition = queue.repeat(...given)
      const stop = (): void => repetition.stop()
      const remove = evaluation.add({ name: `the repeated job ${given[0]} of ${name}`, stop })
      return {
        stop() {
          stop()
          remove()
        },
      }
    },
    take: async (options) => untilRetired(evaluation, options, async (limits) => queue.take(limits)),
  }
}

function trackedElection(election: Election, evaluation: Evaluation): Election {
  const { retired } = evaluation
  if (retired === undefined) return election
  return {
    ...election,
    async campaign(value, options) {
      const leadership = await untilRetired(evaluation, options, async (limits) => election.campaign(value, limits))
      // The lease expires if the resignation fails.
      const resign = (): void => void leadership.resign().catch(() => undefined)
      // Node.js warns about more than ten listeners on one signal.
      const reloaded = AbortSignal.any([retired])
      if (reloaded.aborted) resign()
      else reloaded.addEventListener('abort', resign)
      leadership.signal.addEventListener('abort', () => reloaded.removeEventListener('abort', resign))
      return leadership
    },
    async *observe(options) {
      try {
        yield* election.observe(withSignal(options, retired))
      } catch (error) {
        await rethrowUnlessRetired(error, retired, options?.signal)
      }
    },
  }
}

/** Cancels a wait when its evaluation is retired. */
async function untilRetired<T>(
  { retired }: Evaluation,
  options: (HoldOptions & WaitOptions) | undefined,
  wait: (options: (HoldOptions & WaitOptions) | undefined) => Promise<T>,
): Promise<T> {
  if (retired === undefined) return wait(options)
  try {
    return await wait(withSignal(options, retired))
  } catch (error) {
    return rethrowUnlessRetired(error, retired, options?.signal)
  }
}

function withSignal(options: WaitOptions | undefined, signal: AbortSignal): WaitOptions {
  return { ...options, signal: options?.signal === undefined ? signal : AbortSignal.any([options.signal, signal]) }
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

function trackedWatches<T extends object>(target: T, evaluation: Evaluation): T {
  const tracked = { ...target }
  for (const name of [...WATCHING, ...DERIVING]) {
    const method: unknown = Reflect.get(target, name)
    if (typeof method !== 'function') continue
    Reflect.set(tracked, name, (...given: unknown[]) => {
      const result = Reflect.apply(method, target, given) as { close(): void }
      if (DERIVING.includes(name)) return trackedWatches(result, evaluation)
      evaluation.onRetired(() => result.close())
      return result
    })
  }
  return tracked
}
