/** A semaphore for disk operations. Node.js has four file system threads, and one must stay free for the WAL. */
import type { Done } from '../../platform/base/index.ts'

/** Runs an asynchronous operation as soon as one of the semaphore's permits is free. */
export type Semaphore = <T>(run: (release: Done<T>) => void, done: Done<T>) => void

export function createSemaphore(permits: number): Semaphore {
  const waiting: (() => void)[] = []
  let running = 0
  return (run, done) => {
    const begin = (): void => {
      running++
      run((result) => {
        running--
        waiting.shift()?.()
        done(result)
      })
    }
    if (running < permits) begin()
    else waiting.push(begin)
  }
}
