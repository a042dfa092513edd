/**
 * Adds a deadline to every call on a backup storage backend (directory or S3), as the interface in `target.ts`
 * requires.
 */
import { failure, SkeinError } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import { stopwatch } from './context.ts'
import { MAX_EFFECT_DELAY_MS, type Stored, type Target } from './target.ts'

/** The deadline after which a backend call must not take effect. */
export type Deadline = {
  /**
   * Throws if the deadline has passed. Call it right before a write or delete: the machine may have been suspended
   * meanwhile.
   */
  readonly check: () => void
  readonly signal: AbortSignal
}

/** A storage backend: the methods of `Target`, each with a deadline. */
export interface Backend extends Pick<Target, 'removeUnfinished' | 'processes'> {
  get(name: string, deadline: Deadline): Promise<Uint8Array | undefined>
  put(name: string, bytes: Uint8Array, only: 'new' | undefined, deadline: Deadline): Promise<boolean>
  list(prefix: string, deadline: Deadline): Promise<readonly Stored[]>
  delete(name: string, deadline: Deadline): Promise<void>
}

/** The timeout for reads, listings and plain puts: a slow link may need this long for a few megabytes. */
const MAX_TRANSFER_MS = 900_000

export function withDeadlines({ clock }: Pick<World, 'clock'>, backend: Backend): Target {
  const within = async <T>(ms: number, action: (deadline: Deadline) => Promise<T>): Promise<T> => {
    const passedMs = stopwatch({ clock })
    const timeout = new AbortController()
    const check = (): void => {
      if (timeout.signal.aborted || passedMs() > ms) throw new SkeinError(TIMED_OUT(ms))
    }
    return new Promise<T>((resolve, reject) => {
      const timer = clock.setTimer(ms, () => {
        timeout.abort()
        reject(new SkeinError(TIMED_OUT(ms)))
      })
      action({ check, signal: timeout.signal })
        .then(resolve, (error: unknown) => reject(error instanceof SkeinError ? asTargetError(error) : error))
        .finally(() => timer.cancel())
    })
  }
  return {
    ...(backend.removeUnfinished && { removeUnfinished: backend.removeUnfinished }),
    ...(backend.processes && { processes: backend.processes }),
    get: (name) => within(MAX_TRANSFER_MS, (deadline) => backend.get(name, deadline)),
    put: (name, bytes, only) =>
      within(only === 'new' ? MAX_EFFECT_DELAY_MS : MAX_TRANSFER_MS, (deadline) =>
        backend.put(name, bytes, only, deadline),
      ),
    list: (prefix) => within(MAX_TRANSFER_MS, (deadline) => backend.list(prefix, deadline)),
    delete: (name) => within(MAX_EFFECT_DELAY_MS, (deadline) => backend.delete(name, deadline)),
  }
}

/** Whether the storage has failed, not the cluster. The two share error codes, such as `unreachable`. */
export const isTargetError = ({ details }: SkeinError): boolean => details['party'] === TARGET_PARTY

const TARGET_PARTY = 'storage'

const asTargetError = ({ code, message, retryable, hint, details }: SkeinError): SkeinError =>
  new SkeinError({ code, message, retryable, hint, details: { ...details, party: TARGET_PARTY } })

const TIMED_OUT = (ms: number): ConstructorParameters<typeof SkeinError>[0] => ({
  ...failure('timed-out', `the backup target did not complete a request within ${ms / 1_000} seconds`, {
    party: TARGET_PARTY,
  }),
  hint: 'Check that it is reachable, and retry: what was sent is not sent again.',
})
