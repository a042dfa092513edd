/**
 * An exclusive lock on a backup target, so that a prune cannot delete content that a running backup relies on.
 *
 * Locks are numbered like fencing tokens, and the highest wins. Acquiring means creating the next number atomically, so
 * a holder that was paused sees the higher number and cannot resume.
 */
import { failure, SkeinError, text, utf8 } from '../../platform/base/index.ts'
import type { Timer } from '../../platform/world/index.ts'
import { randomId, sleep, stopwatch, type BackupContext } from './context.ts'
import { repeatAfterTimeout } from './deadlines.ts'
import { isContentName } from './inventory.ts'
import { isManifestPath } from './manifest.ts'
import type { Target } from './target.ts'

const LOCKS = 'lock/'
const RENEW_MS = 15_000
/** A holder that has not renewed its lock for this long continues only if it can create the next number. */
const VALID_MS = 60_000
/** A lock file that is not renewed for this long is taken over. By then all of its holder's requests have timed out. */
export const ABANDONED_MS = 180_000
/** A lock whose renewal timestamp is this old is taken over without watching it first. The margin covers clock skew. */
const STALE_MS = 7_200_000
/** A lock that is created during an outage may be invalid by the time the target confirms it. */
const REACQUIRE_ATTEMPTS = 3
/** How long a successful check that the lock is still held is cached. */
const FRESH_MS = 5_000

type LockRecord = {
  readonly owner: string
  readonly renewedMs: number
  readonly isOver: boolean
  readonly id: string
  /**
   * Identifies the holder's process (`Processes.self`), so that a command on the same machine can see that it has
   * exited.
   */
  readonly process: string | undefined
}

export interface TargetLock {
  /** The name of the lock file in the backup target, and the random id stored in that file. */
  readonly name: string
  readonly id: string
  /** Rejects if the lock is no longer held. */
  check(): Promise<void>
  /** Rejects if the lock is no longer held. Unlike `check`, it always asks the backup target. */
  confirm(): Promise<void>
  /** Deletes from the backup target, with `check` before each attempt. */
  guard(remove: () => Promise<void>): Promise<void>
  release(): Promise<void>
}

/**
 * Locks the backup target, or rejects with `data-in-use`. Calls `onWait` if it must wait to see whether a holder is
 * alive.
 */
export async function takeLock(
  { world, target }: BackupContext,
  owner: string,
  onWait: () => void = () => {},
): Promise<TargetLock> {
  const { clock } = world
  const id = randomId(world)
  const newest = async (): Promise<number> =>
    Math.max(0, ...(await locksIn(target)).map((name) => Number(name.slice(LOCKS.length))))
  const nameOf = (number: number): string => `${LOCKS}${String(number).padStart(9, '0')}`
  const write = (number: number, isOver: boolean, only?: 'new'): Promise<boolean> => {
    const record: LockRecord = {
      owner,
      renewedMs: Math.floor(clock.wallMs()),
      isOver,
      id,
      process: target.processes?.self(),
    }
    return target.put(nameOf(number), utf8(JSON.stringify(record)), only)
  }

  // Check that ours is still the highest lock number: after a pause, we may have recreated one that was superseded and
  // deleted.
  const create = async (number: number): Promise<boolean> =>
    (await write(number, false, 'new')) && (await newest()) === number

  let sinceRenewal = stopwatch(world)
  const first = await repeatAfterTimeout(async () => {
    const before = await newest()
    if (before > 0) await waitForRelease({ world, target }, nameOf(before), onWait)
    // First delete all lock files but the highest-numbered, so that a prune can still write its lock on a full disk.
    for (const name of await locksIn(target)) if (name < nameOf(before)) await target.delete(name)
    sinceRenewal = stopwatch(world)
    if (!(await create(before + 1))) throw inUse('another command has just started')
    return before + 1
  })

  let number = first
  let sinceCheck = sinceRenewal
  let isOver = false
  let timer: Timer | undefined
  const confirmOnce = async (): Promise<void> => {
    const sinceRequest = stopwatch(world)
    if (isOver || (await newest()) !== number) throw takenOver()
    // Measured after the listing, whose retries may take minutes.
    for (let attempt = 1; sinceRenewal() > VALID_MS; attempt++) {
      // Another command may be about to take over, by creating the next number. If we create it, none has or will.
      const sinceBegin = stopwatch(world)
      if (isOver || attempt > REACQUIRE_ATTEMPTS || !(await create(number + 1))) throw takenOver()
      number++
      sinceRenewal = sinceBegin
    }
    sinceCheck = sinceRequest
  }
  // One at a time, or a confirmation would take another's new number for a takeover.
  let lastConfirmation: Promise<unknown> = Promise.resolve()
  const confirm = async (): Promise<void> => {
    const confirmation = lastConfirmation.then(async () => repeatAfterTimeout(confirmOnce))
    lastConfirmation = confirmation.catch(() => {})
    return confirmation
  }
  const check = async (): Promise<void> => (sinceCheck() < FRESH_MS ? undefined : confirm())
  const renewLater = (): void => {
    timer = clock.setTimer(RENEW_MS, () => {
      const sinceBegin = stopwatch(world)
      confirm()
        .then(() => write(number, isOver))
        .then(
          () => void (sinceRenewal = sinceBegin),
          () => {},
        )
        .finally(() => {
          if (!isOver) renewLater()
        })
    })
  }
  renewLater()
  return {
    name: nameOf(first),
    id,
    confirm,
    check,
    guard: async (remove) => repeatAfterTimeout(async () => check().then(remove)),
    async release() {
      isOver = true
      timer?.cancel()
      await lastConfirmation
      await write(number, true)
    },
  }
}

/** Deletes temporary files that killed commands left in the backup target. Hold the target's lock. */
export async function removeUnfinished({ target }: BackupContext): Promise<void> {
  await target.removeUnfinished?.((name) => isContentName(name) || isManifestPath(name))
}

/** Lists the locks, ignoring foreign files such as `.DS_Store`. */
async function locksIn(target: Target): Promise<readonly string[]> {
  return (await target.list(LOCKS)).map(({ name }) => name).filter((name) => /^\d{9}$/.test(name.slice(LOCKS.length)))
}

/** Resolves once the lock is released or abandoned. Rejects if its holder renews it. */
async function waitForRelease({ world, target }: BackupContext, name: string, onWait: () => void): Promise<void> {
  const { clock } = world
  const read = async (): Promise<string> => text((await target.get(name)) ?? new Uint8Array())
  const first = await read()
  const seenMs = clock.monotonicMs()
  const record = recordIn(first)
  if (record === undefined || record.isOver || clock.wallMs() - record.renewedMs > STALE_MS) return
  const hasExited = (): boolean => record.process !== undefined && target.processes?.hasExited(record.process) === true
  if (hasExited()) return
  onWait()
  while (clock.monotonicMs() - seenMs < ABANDONED_MS) {
    await sleep(world, RENEW_MS / 3)
    const current = await read()
    if (recordIn(current)?.isOver === true || hasExited()) return
    if (current !== first) throw inUse(`${record.owner} is writing there now`)
  }
}

/** A torn lock record counts as no lock: its writer has crashed. */
function recordIn(json: string): LockRecord | undefined {
  try {
    return (JSON.parse(json) as LockRecord | null) ?? undefined
  } catch {
    return undefined
  }
}

const takenOver = (): SkeinError =>
  inUse('another command has taken over the backup target, because this one did not renew its lock for minutes')

function inUse(reason: string): SkeinError {
  const hint =
    'One command at a time writes to a target or prunes backups there. Try again when the other one has finished.'
  return new SkeinError({ ...failure('data-in-use', `the backups are in use: ${reason}`), hint })
}
