/**
 * The phase transitions of a live migration from etcd. Each is a compare-and-swap in Skein's Raft log, which fences a
 * stalled process: it cannot complete the cutover after another has re-enabled etcd's writes.
 */
import { failure, SkeinError } from '../../platform/base/index.ts'
import type { Client } from '../../client/index.ts'
import { ALARM_TYPE } from '../../protocol/etcd/index.ts'
import type { FollowState, FollowStep } from '../../protocol/wire/index.ts'

/** Clients of the etcd and of Skein, and the migration's other dependencies. */
export type Sides = {
  readonly etcd: Client
  readonly skein: Client
  readonly pause: (ms: number) => Promise<void>
  /** Returns a unique random number. */
  readonly draw: () => bigint
  /** Called every few seconds with the error while retries keep failing. */
  readonly onTrouble?: (why: string) => void
  /** Checked before each attempt of a request to etcd or Skein. Returns a reason to stop retrying, if there is one. */
  readonly whyOver?: () => string | undefined
}

const RETRY_MS = 500
const ATTEMPTS_PER_REPORT = 6
const UNCERTAIN: ReadonlySet<string> = new Set(['outcome-unknown', 'timed-out'])
/** etcd's writes are re-enabled if the cutover that blocked them makes no progress for this long. */
export const MAX_WRITE_BLOCK_MS = 30_000
/**
 * The prefix of the fake member ids in our write-blocking etcd alarms: ASCII `skein`, unlike real corruption alarms.
 */
const ALARMS = 0x73_6b_65_69_6e_00_00_00n
const DRAWN_BITS = 24

/** Retries on transient errors and unknown outcomes. `ask` must be idempotent. */
export async function retry<T>(
  { pause, onTrouble, whyOver }: Pick<Sides, 'pause' | 'onTrouble' | 'whyOver'>,
  ask: () => Promise<T>,
): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    const over = whyOver?.()
    if (over !== undefined) throw new SkeinError(failure('cancelled', over))
    try {
      return await ask()
    } catch (error) {
      if (!(error instanceof SkeinError) || !(error.retryable || UNCERTAIN.has(error.code))) throw error
      if (attempt % ATTEMPTS_PER_REPORT === 0) onTrouble?.(error.message)
    }
    await pause(RETRY_MS)
  }
}

/**
 * Changes the migration's phase in Skein if its state is still `known` (compare-and-swap), and returns the new state.
 */
export async function transition(
  sides: Sides,
  known: FollowState,
  to: Partial<Pick<FollowStep, 'phase' | 'etcd' | 'alarm'>>,
): Promise<FollowState> {
  const { phase, etcd, alarm, revision, turn: after } = known
  const entry = { type: 'phase', phase, etcd, alarm, ...to, revision, after, turn: sides.draw() } as const
  return retry(sides, async () => sides.skein.maintenance.follow(entry))
}

/**
 * Generates a random fake member id for etcd's write-blocking alarm, so that one cutover attempt never disarms
 * another's.
 */
export const drawAlarm = ({ draw }: Pick<Sides, 'draw'>): bigint => ALARMS | BigInt.asUintN(DRAWN_BITS, draw())

/**
 * Blocks etcd's writes with a CORRUPT alarm. Its member id is first stored in Skein, so that it can always be disarmed.
 */
export async function blockWrites(sides: Sides, known: FollowState, memberId: bigint): Promise<FollowState> {
  const { etcd } = sides
  const standing = await retry(sides, async () => etcd.maintenance.alarms())
  if (standing.length > 0) {
    const hint = 'See what is wrong there: etcdctl alarm list. If nothing is: etcdctl alarm disarm'
    throw new SkeinError({ ...failure('invalid-request', 'the etcd already has an alarm'), hint })
  }
  const next = await transition(sides, known, { alarm: memberId })
  await retry(sides, async () => etcd.maintenance.raise({ memberId, alarm: ALARM_TYPE.corrupt }))
  return next
}

/**
 * Re-enables etcd's writes unless the cutover has completed, and returns the migration state. Safe to run concurrently
 * and to interrupt. `own` is the caller's alarm id, which Skein no longer records if it was disarmed before being
 * raised. `disarmed` is the recorded alarm id that was disarmed, or 0.
 */
export async function unblockWrites(sides: Sides, own = 0n): Promise<FollowState & { readonly disarmed: bigint }> {
  const { etcd, skein } = sides
  const disarm = async (memberId: bigint): Promise<void> => {
    if (memberId === 0n) return
    await retry(sides, async () => etcd.maintenance.disarm([{ memberId, alarm: ALARM_TYPE.corrupt }]))
  }
  let disarmed = 0n
  for (;;) {
    const known = await retry(sides, async () => skein.maintenance.follow({ type: 'look' }))
    if (known.phase === 'open') return { ...known, disarmed }
    // Changing the migration state first fences the process that blocked etcd's writes: it can no longer complete the
    // cutover.
    const phase = known.phase === 'cancelled' ? 'cancelled' : 'following'
    const stopped = await unlessOvertaken(transition(sides, known, { phase }))
    if (stopped === undefined) continue
    if (stopped.alarm !== own) await disarm(own)
    await disarm(stopped.alarm)
    if (stopped.alarm === 0n) return { ...stopped, disarmed }
    disarmed = stopped.alarm
    const done = await unlessOvertaken(transition(sides, stopped, { alarm: 0n }))
    if (done !== undefined) return { ...done, disarmed }
  }
}

/**
 * Awaits a phase transition of the migration. Returns undefined if it lost the compare-and-swap to a concurrent one.
 */
async function unlessOvertaken(taken: Promise<FollowState>): Promise<FollowState | undefined> {
  try {
    return await taken
  } catch (error) {
    if (error instanceof SkeinError && error.code === 'invalid-request') return undefined
    throw error
  }
}
