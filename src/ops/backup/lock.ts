/**
 * Lets one command at a time write backups to a target, or forget some. Otherwise one could remove content on which the other counts.
 *
 * Locks are numbered, and the highest number counts. To take the lock is to make the next number, which only one can do. So whoever was paused
 * for long can never take its lock back, and finds the higher number.
 */
import { failure, SkeinError, text, utf8 } from '../../platform/base/index.ts'
import type { Timer } from '../../platform/world/index.ts'
import type { BackupContext } from './context.ts'
import { drawName, sleep, stopwatch } from './context.ts'
import { isContentName } from './inventory.ts'
import { isMomentPath } from './moment.ts'
import type { Target } from './target.ts'

const LOCKS = 'lock/'
const RENEW_MS = 15_000
/** Whoever could not renew its lock for so long acts no more. */
const VALID_MS = 60_000
/** A lock that stays as it is for so long is taken over. By then every request of its holder has ended as well. */
export const ABANDONED_MS = 180_000
/** A lock of yesterday need not be watched, however wrong the clocks of two machines are. */
const OLD_MS = 7_200_000
/** A look at the lock serves for so long. */
const FRESH_MS = 5_000

type Record = {
  readonly owner: string
  readonly renewedMs: number
  readonly isOver: boolean
  readonly id: string
  /** From `Processes.self`. */
  readonly process: string | undefined
}

export interface TargetLock {
  /** The name of the lock in the target, and a random text that its content includes. */
  readonly name: string
  readonly id: string
  /** Rejects if the lock is not held any more. Call it before each step that removes something. */
  check(): Promise<void>
  /** The same, but always looks. */
  confirm(): Promise<void>
  release(): Promise<void>
}

/** Rejects with `data-in-use` if another command works on the target. `onWait` is called if it has to find that out. */
export async function takeLock(
  { world, target }: BackupContext,
  owner: string,
  onWait: () => void = () => {},
): Promise<TargetLock> {
  const { clock } = world
  const id = drawName(world)
  const newest = async (): Promise<number> =>
    Math.max(0, ...(await locksIn(target)).map((name) => Number(name.slice(LOCKS.length))))
  const nameOf = (number: number): string => `${LOCKS}${String(number).padStart(9, '0')}`
  const write = (number: number, isOver: boolean, only?: 'new'): Promise<boolean> => {
    const record: Record = {
      owner,
      renewedMs: Math.floor(clock.wallMs()),
      isOver,
      id,
      process: target.processes?.self(),
    }
    return target.put(nameOf(number), utf8(JSON.stringify(record)), only)
  }

  const before = await newest()
  if (before > 0) await waitForEnd({ world, target }, nameOf(before), onWait)
  const number = before + 1
  // Nobody needs the earlier ones, and the highest number stays. They go first, so that a full disk has room for the lock of a prune.
  for (const name of await locksIn(target)) if (name < nameOf(before)) await target.delete(name)
  // A command that was paused since it listed the locks can create a number that others have passed and deleted.
  if (!(await write(number, false, 'new')) || (await newest()) !== number) throw inUse('another command has just begun')

  let sinceRenewal = stopwatch(world)
  let sinceLook = sinceRenewal
  let isOver = false
  let timer: Timer | undefined
  const confirm = async (): Promise<void> => {
    const sinceAsked = stopwatch(world)
    const isLate = sinceRenewal() > VALID_MS
    if (isOver || isLate || (await newest()) !== number)
      throw inUse('another command has taken over, because nothing was heard of this one for minutes')
    sinceLook = sinceAsked
  }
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
    name: nameOf(number),
    id,
    confirm,
    check: async () => (sinceLook() < FRESH_MS ? undefined : confirm()),
    async release() {
      isOver = true
      timer?.cancel()
      await write(number, true)
    },
  }
}

/** Frees the space of the temporary files that killed commands have left. Call it under the lock. */
export async function removeUnfinished({ target }: BackupContext): Promise<void> {
  await target.removeUnfinished?.((name) => isContentName(name) || isMomentPath(name))
}

/** Leaves out files that other programs put into each directory that they show. */
async function locksIn(target: Target): Promise<readonly string[]> {
  return (await target.list(LOCKS)).map(({ name }) => name).filter((name) => /^\d{9}$/.test(name.slice(LOCKS.length)))
}

/** Resolves once the lock is free, or was abandoned. */
async function waitForEnd({ world, target }: BackupContext, name: string, onWait: () => void): Promise<void> {
  const { clock } = world
  const read = async (): Promise<string> => text((await target.get(name)) ?? new Uint8Array())
  const first = await read()
  const seenMs = clock.monotonicMs()
  const record = recordIn(first)
  if (record === undefined || record.isOver || clock.wallMs() - record.renewedMs > OLD_MS) return
  const hasExited = (): boolean => record.process !== undefined && target.processes?.hasExited(record.process) === true
  if (hasExited()) return
  onWait()
  while (clock.monotonicMs() - seenMs < ABANDONED_MS) {
    await sleep(world, RENEW_MS / 3)
    const now = await read()
    if (recordIn(now)?.isOver === true || hasExited()) return
    if (now !== first) throw inUse(`${record.owner} is writing there now`)
  }
}

/** Half a record is as good as none: whoever wrote it has ended. */
function recordIn(json: string): Record | undefined {
  try {
    return (JSON.parse(json) as Record | null) ?? undefined
  } catch {
    return undefined
  }
}

function inUse(why: string): SkeinError {
  const hint =
    'One command at a time writes to a target or forgets backups there. Try again when the other one has ended.'
  return new SkeinError({ ...failure('data-in-use', `the backups are in use: ${why}`), hint })
}
