/** Enforces the deadlines that `target.ts` guarantees, on top of any storage backend. */
import { failure, SkeinError } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import { stopwatch } from './context.ts'
import type { Stored, Target } from './target.ts'
import { LATEST_MS } from './target.ts'

/** The deadline after which a backend call must not take effect. */
export type Limit = {
  /**
   * Throws if the deadline has passed. Call it just before the step that takes effect: the machine may have been
   * suspended.
   */
  readonly check: () => void
  /** Aborted at the deadline. */
  readonly signal: AbortSignal
}

/** A storage backend: the methods of `Target`, each with a deadline. */
export interface Place extends Pick<Target, 'removeUnfinished' | 'processes'> {
  get(name: string, limit: Limit): Promise<Uint8Array | undefined>
  put(name: string, bytes: Uint8Array, only: 'new' | undefined, limit: Limit): Promise<boolean>
  list(prefix: string, limit: Limit): Promise<readonly Stored[]>
  delete(name: string, limit: Limit): Promise<void>
}

/** The timeout for reads, listings and plain puts: a slow link may need this long for a few megabytes. */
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
