/** A queue whose workers wait for `skein.start()`, so that a script or a build may import them. */
import type { JobQueue, Worker } from '../../../client/index.ts'
import type { OpenHost } from './host.ts'

const JOB = { type: 'job' } as const

export type Deferred = { readonly begin: () => void; readonly cancel: () => void }

/** `defer` calls one of the two functions, perhaps at once. */
export function deferredQueue<T, R>(
  queue: JobQueue<T, R>,
  { bind, callContext }: OpenHost,
  defer: (deferred: Deferred) => void,
): JobQueue<T, R> {
  return {
    ...queue,
    work(handle, options) {
      const marked: typeof handle =
        typeof handle === 'function' ? (job) => callContext.run(JOB, () => handle(job)) : handle
      let worker: Worker | 'deferred' | 'cancelled' = 'deferred'
      let onStopped = (_stopped?: Promise<void>): void => {}
      const stopped = new Promise<void>((resolve) => (onStopped = resolve))
      const stop: Worker['stop'] = async (how) => {
        if (typeof worker === 'object') return worker.stop(how)
        worker = 'cancelled'
        return onStopped()
      }
      const begin = (): void => {
        if (worker === 'cancelled') return
        worker = queue.work(marked, options)
        onStopped(worker.stopped)
      }
      defer({ begin: bind(begin), cancel: () => void stop() })
      return { stop, stopped, [Symbol.asyncDispose]: stop }
    },
  }
}
