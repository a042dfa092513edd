/**
 * Pins the cluster's object content (blobs) against garbage collection during a backup or restore. The pin is a renewed
 * lease.
 */
import { retry } from '../../client/index.ts'
import { failure, SkeinError } from '../../platform/base/index.ts'
import type { ObjectBackupCalls } from '../../client/index.ts'
import type { Timer } from '../../platform/world/index.ts'
import { randomId, sleep, type BackupContext } from './context.ts'

/** The cluster expires a pin that is not renewed for this long. */
const PIN_TTL_MS = 180_000
const RENEW_MS = 20_000
/** How long after a renewal the pin is assumed to hold without renewing again: each renewal costs a Raft log entry. */
const FRESH_MS = 30_000
const PAUSE_MS = 1_000

export interface Pin {
  readonly id: string
  readonly calls: ObjectBackupCalls
  /** Rejects with `lease-lost` if the pin has expired, in which case blobs may have been garbage-collected. */
  check(): Promise<void>
  /**
   * Renews the pin now, or rejects. Resolves with a metadata revision that includes all uploads acknowledged so far.
   */
  confirm(): Promise<number>
  end(): Promise<void>
}

const BEGIN_ATTEMPTS = 3

/** Resolves with the id of a new pin. After an unknown outcome, that pin is left to expire and another is created. */
async function createPin(world: BackupContext['world'], calls: ObjectBackupCalls): Promise<string | undefined> {
  for (let attempt = 1; ; attempt++) {
    const id = randomId(world)
    try {
      return (await calls.hold(id, 'begin')) === 0 ? undefined : id
    } catch (error) {
      if (attempt === BEGIN_ATTEMPTS || !(error instanceof SkeinError) || error.code !== 'outcome-unknown') throw error
    }
  }
}

/** Pins all blobs. Resolves with undefined if the cluster has no object storage yet. */
export async function pinBlobs(
  { world }: Pick<BackupContext, 'world'>,
  calls: ObjectBackupCalls,
): Promise<Pin | undefined> {
  const { clock } = world
  let renewedMs = clock.monotonicMs()
  const id = await createPin(world, calls)
  if (id === undefined) return undefined
  let isOver = false
  let hasExpired = false
  let timer: Timer | undefined
  const renew = async (): Promise<number> => {
    const requestedMs = clock.monotonicMs()
    const revision = hasExpired ? 0 : await calls.hold(id, 'renew')
    hasExpired = revision === 0
    if (hasExpired) throw PIN_EXPIRED()
    renewedMs = requestedMs
    return revision
  }
  // A cluster without a leader expires no pins, and usually elects one soon.
  const confirm = async (): Promise<number> =>
    retry(renew, {
      policy: 'idempotent',
      givesUp: () => isOver || hasExpired || clock.monotonicMs() - renewedMs > PIN_TTL_MS,
      pause: async () => sleep(world, PAUSE_MS),
    })
  const renewLater = (): void => {
    timer = clock.setTimer(RENEW_MS, () => {
      // Ignore a failed background renewal: the pin is confirmed once more before the backup's manifest is written.
      confirm()
        .catch(() => 0)
        .finally(() => {
          if (!isOver && !hasExpired) renewLater()
        })
    })
  }
  renewLater()
  return {
    id,
    calls,
    confirm,
    async check() {
      if (hasExpired || clock.monotonicMs() - renewedMs > FRESH_MS) await confirm()
    },
    async end() {
      isOver = true
      timer?.cancel()
      // Releasing the pin is best effort: it expires after a few minutes anyway.
      await calls.hold(id, 'end').catch(() => {})
    },
  }
}

const PIN_EXPIRED = (): SkeinError =>
  new SkeinError({
    ...failure(
      'lease-lost',
      'the backup pin has expired, so the cluster no longer keeps the objects that were deleted meanwhile',
    ),
    hint: 'Its disks are nearly full, or this command did not renew its pin for minutes. Retry: what was sent is not sent again.',
  })
