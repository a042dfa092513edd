/**
 * Adds a deadline to every call on a backup storage backend (directory or S3), as the interface in `target.ts`
 * requires.
 */
import { failure, SkeinError, type Failure } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import { stopwatch } from './context.ts'
import { MAX_EFFECT_DELAY_MS, type TargetAttempt, type ListRange, type Stored, type Target } from './target.ts'

/** The deadline after which a backend call must not take effect. */
export type Deadline = {
  /**
   * Throws if the deadline has passed. Call it right before a write or delete: the machine may have been suspended
   * meanwhile.
   */
  readonly check: () => void
  readonly signal: AbortSignal
  readonly attempt?: Omit<TargetAttempt, 'signal'> | undefined
}

/** A storage backend: the methods of `Target`, each with a deadline. */
export interface Backend extends Pick<Target, 'removeUnfinished' | 'processes'> {
  get(name: string, deadline: Deadline): Promise<Uint8Array | undefined>
  put(name: string, bytes: Uint8Array, only: 'new' | undefined, deadline: Deadline): Promise<boolean>
  list(prefix: string, deadline: Deadline, range?: ListRange): Promise<readonly Stored[]>
  delete(name: string, deadline: Deadline): Promise<void>
  /** Absent if create-if-absent is always atomic. */
  readonly hasConditionalWrites?: (deadline: Deadline) => Promise<boolean>
  readonly device?: (deadline: Deadline) => Promise<number>
}

/** The timeout for reads, listings and plain puts: a slow link may need this long for a few megabytes. */
const MAX_TRANSFER_MS = 900_000

/** Once `closed` aborts, all calls reject with `cancelled`, and their requests and timers end. */
export function withDeadlines({ clock }: Pick<World, 'clock'>, backend: Backend, closed?: AbortSignal): Target {
  const running = new Set<(reason: Failure) => void>()
  closed?.addEventListener('abort', () => running.forEach((abort) => abort(CLOSED)), { once: true })
  const within = async <T>(
    ms: number,
    attempt: TargetAttempt | undefined,
    action: (deadline: Deadline) => Promise<T>,
  ): Promise<T> => {
    if (closed?.aborted === true) throw new SkeinError(CLOSED)
    const passedMs = stopwatch({ clock })
    const timeout = new AbortController()
    const check = (): void => {
      if (timeout.signal.aborted || passedMs() > ms) throw new SkeinError(TIMED_OUT(ms))
    }
    return new Promise<T>((resolve, reject) => {
      const abort = (reason: Failure): void => {
        timer.cancel()
        timeout.abort()
        reject(new SkeinError(reason))
      }
      const timer = clock.setTimer(ms, () => abort(TIMED_OUT(ms)))
      running.add(abort)
      attempt?.signal.addEventListener('abort', () => abort(GIVEN_UP), { once: true })
      action({ check, signal: timeout.signal, attempt })
        .then(resolve, (error: unknown) => reject(error instanceof SkeinError ? asTargetError(error) : error))
        .finally(() => {
          timer.cancel()
          running.delete(abort)
        })
    })
  }
  const { device } = backend
  return {
    ...(backend.removeUnfinished && { removeUnfinished: backend.removeUnfinished }),
    ...(backend.processes && { processes: backend.processes }),
    ...(device && { device: (attempt) => within(MAX_TRANSFER_MS, attempt, device) }),
    get: (name, attempt) => within(MAX_TRANSFER_MS, attempt, (deadline) => backend.get(name, deadline)),
    put: (name, bytes, only, attempt) =>
      within(only === 'new' ? MAX_EFFECT_DELAY_MS : MAX_TRANSFER_MS, attempt, (deadline) =>
        backend.put(name, bytes, only, deadline),
      ),
    list: (prefix, range, attempt) =>
      within(MAX_TRANSFER_MS, attempt, (deadline) => backend.list(prefix, deadline, range)),
    hasConditionalWrites: (attempt) =>
      within(MAX_TRANSFER_MS, attempt, async (deadline) => backend.hasConditionalWrites?.(deadline) ?? true),
    delete: (name, attempt) => within(MAX_EFFECT_DELAY_MS, attempt, (deadline) => backend.delete(name, deadline)),
  }
}

/** Whether the storage has failed, not the cluster. The two share error codes, such as `unreachable`. */
export const isTargetError = ({ details }: SkeinError): boolean => details['party'] === TARGET_PARTY

/** Enough deadlines of `MAX_EFFECT_DELAY_MS` to outlast `RETRY_FOR_MS`. */
const STEP_ATTEMPTS = 3

/**
 * Repeats a step whose delete or create-if-absent has timed out. The target cannot retry these for longer by itself,
 * because the check of the lock that allowed them has expired: `step` must repeat that check too.
 */
export async function repeatAfterTimeout<T>(step: (isRepeated: boolean) => Promise<T>): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await step(attempt > 1)
    } catch (error) {
      const isTimeout = error instanceof SkeinError && error.code === 'timed-out' && isTargetError(error)
      if (!isTimeout || attempt === STEP_ATTEMPTS) throw error
    }
  }
}

const TARGET_PARTY = 'storage'

const asTargetError = ({ code, message, retryable, hint, details }: SkeinError): SkeinError =>
  new SkeinError({ code, message, retryable, hint, details: { ...details, party: TARGET_PARTY } })

const CLOSED: Failure = failure('cancelled', 'the backup target is closed', { party: TARGET_PARTY })

const GIVEN_UP: Failure = failure('cancelled', 'the request was given up', { party: TARGET_PARTY })

const TIMED_OUT = (ms: number): ConstructorParameters<typeof SkeinError>[0] => ({
  ...failure('timed-out', `the backup target did not complete a request within ${ms / 1_000} seconds`, {
    party: TARGET_PARTY,
  }),
  hint: 'Check that it is reachable, and retry: what was sent is not sent again.',
})
