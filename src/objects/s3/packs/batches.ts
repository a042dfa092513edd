/** Splits the work on a pack's objects into batches, and runs a few at once. */
import { ok, type AnyFailure, type Done, type Result } from '../../../platform/base/index.ts'

export const inBatches = <T>(items: readonly T[], size: number): readonly (readonly T[])[] =>
  Array.from({ length: Math.ceil(items.length / size) }, (_, at) => items.slice(at * size, (at + 1) * size))

/** Calls back with the results in order. After an error it starts no further item, and waits for those in flight. */
export function mapConcurrently<T, R, E = AnyFailure>(
  items: readonly T[],
  concurrency: number,
  run: (item: T, done: Done<R, E>) => void,
  done: Done<readonly R[], E>,
): void {
  const results: R[] = []
  let outcome: Result<readonly R[], E> = ok(results)
  let started = 0
  let workers = concurrency
  const work = (): void => {
    if (!outcome.ok || started === items.length) return --workers === 0 ? done(outcome) : undefined
    const at = started++
    return run(items[at] as T, (result) => {
      if (result.ok) results[at] = result.value
      else if (outcome.ok) outcome = result
      work()
    })
  }
  for (let i = 0; i < concurrency; i++) work()
}
