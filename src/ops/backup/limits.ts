/** Keeps the promise about time that every target makes (`target.ts`), for any place that stores bytes. */
import { failure, SkeinError } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import { stopwatch } from './context.ts'
import type { Stored, Target } from './target.ts'
import { LATEST_MS } from './target.ts'

/** Tells a place how long its call may still take effect. */
export type Limit = {
  /**
   * Throws once it is too late. Call it right before the step that takes effect, because the machine may have slept
   * until then.
   */
  readonly check: () => void
  /** Aborted once it is too late, so that a request ends. */
  readonly signal: AbortSignal
}

/** Does what a `Target` does, as long as its limit lets it. */
export interface Place extends Pick<Target, 'removeUnfinished' | 'processes'> {
  get(name: string, limit: Limit): Promise<Uint8Array | undefined>
  put(name: string, bytes: Uint8Array, only: 'new' | undefined, limit: Limit): Promise<boolean>
  list(prefix: string, limit: Limit): Promise<readonly Stored[]>
  delete(name: string, limit: Limit): Promise<void>
}

/** A slow line may need so long for some megabytes. */
const LONGEST_MS = 900_000

export function withLimits({ clock }: Pick<World, 'clock'>, place: Place): Target {
  const within = async <T>(ms: number, act: (limit: Limit) => Promise<T>): Promise<T> => {
    const passedMs = stopwatch({ clock })
    const late = new AbortController()
    const check = (): void => {
      if (late.signal.aborted || passedMs() > ms) throw new SkeinError(LATE(ms))
    }
    return new Promise<T>((resolve, reject) => {
      const timer = clock.setTimer(ms, () => {
        late.abort()
        reject(new SkeinError(LATE(ms)))
      })
      act({ check, signal: late.signal })
        .then(resolve, reject)
        .finally(() => timer.cancel())
    })
  }
  return {
    ...(place.removeUnfinished && { removeUnfinished: place.removeUnfinished }),
    ...(place.processes && { processes: place.processes }),
    get: (name) => within(LONGEST_MS, (limit) => place.get(name, limit)),
    put: (name, bytes, only) =>
      within(only === 'new' ? LATEST_MS : LONGEST_MS, (limit) => place.put(name, bytes, only, limit)),
    list: (prefix) => within(LONGEST_MS, (limit) => place.list(prefix, limit)),
    delete: (name) => within(LATEST_MS, (limit) => place.delete(name, limit)),
  }
}

const LATE = (ms: number): ConstructorParameters<typeof SkeinError>[0] => ({
  ...failure('timed-out', `the place for backups has not done what it was asked for within ${ms / 1_000} seconds`),
  hint: 'Look whether it can be reached, and begin again: what was sent is not sent again.',
})
