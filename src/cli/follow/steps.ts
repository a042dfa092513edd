/**
 * The steps of a cluster between an etcd that it follows and clients that it answers. The cluster's log decides: a step
 * counts only if nobody else has taken one since. So a process that stood still cannot open the cluster after another
 * one has given the etcd its writes back.
 */
import { failure, SkeinError } from '../../platform/base/index.ts'
import type { Client } from '../../client/index.ts'
import { ALARM_TYPE } from '../../protocol/etcd/index.ts'
import type { FollowState, FollowStep } from '../../protocol/wire/index.ts'

/** The two clusters, and what everything here needs besides them. */
export type Sides = {
  readonly etcd: Client
  readonly skein: Client
  readonly pause: (ms: number) => Promise<void>
  /** Draws a number that nobody else draws. */
  readonly draw: () => bigint
  /** Hears why nothing goes on, every few seconds. */
  readonly onTrouble?: (why: string) => void
  /** Says why there is no use in going on, and is asked before each attempt. */
  readonly whyOver?: () => string | undefined
}

const RETRY_MS = 500
const ATTEMPTS_UNTOLD = 6
const UNCERTAIN: ReadonlySet<string> = new Set(['outcome-unknown', 'timed-out'])
/** Whoever has stopped the etcd's writes takes a step at least this often, or the etcd gets them back. */
export const MOST_STOPPED_MS = 30_000
/** The ids of these alarms begin with `skein`, so nobody takes them for damage that the etcd has found. */
const ALARMS = 0x73_6b_65_69_6e_00_00_00n
const DRAWN_BITS = 24

/** Repeats what may succeed later. Everything that is asked in this way can be done twice. */
export async function insist<T>(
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
      if (attempt % ATTEMPTS_UNTOLD === 0) onTrouble?.(error.message)
    }
    await pause(RETRY_MS)
  }
}

/** Takes a step from what was known of the cluster, and returns what is true then. */
export async function step(
  sides: Sides,
  known: FollowState,
  to: Partial<Pick<FollowStep, 'phase' | 'etcd' | 'alarm'>>,
): Promise<FollowState> {
  const { phase, etcd, alarm, revision, turn: after } = known
  const entry = { type: 'phase', phase, etcd, alarm, ...to, revision, after, turn: sides.draw() } as const
  return insist(sides, async () => sides.skein.maintenance.follow(entry))
}

/** Draws the member in whose name the etcd's writes are stopped. Each attempt has its own, and ends no other one's. */
export const drawAlarm = ({ draw }: Pick<Sides, 'draw'>): bigint => ALARMS | BigInt.asUintN(DRAWN_BITS, draw())

/** Stops the etcd's writes. The cluster knows of the alarm before the etcd does, so somebody can always take it back. */
export async function stopWrites(sides: Sides, known: FollowState, memberId: bigint): Promise<FollowState> {
  const { etcd } = sides
  const standing = await insist(sides, async () => etcd.maintenance.alarms())
  if (standing.length > 0) {
    const hint = 'See what is wrong there: etcdctl alarm list. If nothing is: etcdctl alarm disarm'
    throw new SkeinError({ ...failure('invalid-request', 'the etcd has an alarm already'), hint })
  }
  const next = await step(sides, known, { alarm: memberId })
  await insist(sides, async () => etcd.maintenance.raise({ memberId, alarm: ALARM_TYPE.corrupt }))
  return next
}

/**
 * Lets the etcd take writes again, unless the cluster is open. Returns what is true then. It can be done by several
 * at once, and be interrupted anywhere. `own` is an alarm that the cluster may have forgotten, because another one has
 * taken it back before it was raised. `disarmed` is the alarm that was found, or 0.
 */
export async function giveBack(sides: Sides, own = 0n): Promise<FollowState & { readonly disarmed: bigint }> {
  const { etcd, skein } = sides
  const disarm = async (memberId: bigint): Promise<void> => {
    if (memberId === 0n) return
    await insist(sides, async () => etcd.maintenance.disarm([{ memberId, alarm: ALARM_TYPE.corrupt }]))
  }
  let disarmed = 0n
  for (;;) {
    const known = await insist(sides, async () => skein.maintenance.follow({ type: 'look' }))
    if (known.phase === 'open') return { ...known, disarmed }
    // After this step nobody can open the cluster who has stopped the writes before.
    const phase = known.phase === 'cancelled' ? 'cancelled' : 'following'
    const stopped = await unlessOvertaken(step(sides, known, { phase }))
    if (stopped === undefined) continue
    if (stopped.alarm !== own) await disarm(own)
    await disarm(stopped.alarm)
    if (stopped.alarm === 0n) return { ...stopped, disarmed }
    disarmed = stopped.alarm
    const done = await unlessOvertaken(step(sides, stopped, { alarm: 0n }))
    if (done !== undefined) return { ...done, disarmed }
  }
}

/** Returns undefined if somebody else has taken a step meanwhile. */
async function unlessOvertaken(taken: Promise<FollowState>): Promise<FollowState | undefined> {
  try {
    return await taken
  } catch (error) {
    if (error instanceof SkeinError && error.code === 'invalid-request') return undefined
    throw error
  }
}
