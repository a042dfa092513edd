/**
 * The phase transitions of a live migration from etcd. Each is a compare-and-swap in Skein's Raft log, which fences a
 * stalled process: it cannot complete the cutover after another has re-enabled etcd's writes.
 */
import { failure, SkeinError } from '../../platform/base/index.ts'
import { retry as retryCall, type Client } from '../../client/index.ts'
import { ALARM_TYPE } from '../../protocol/etcd/index.ts'
import type { FollowState, FollowStep } from '../../protocol/wire/index.ts'

/** Clients of the etcd and of Skein, and the migration's other dependencies. */
export type MigrationClusters = {
  readonly etcd: Client
  readonly skein: Client
  readonly pause: (ms: number) => Promise<void>
  /** Returns a unique random number. */
  readonly draw: () => bigint
  /** Called every few seconds with the error while retries keep failing. */
  readonly onRetrying?: (reason: string) => void
  /** Checked before each attempt of a request to etcd or Skein. Returns a reason to stop retrying, if there is one. */
  readonly abortReason?: () => string | undefined
}

const RETRY_MS = 500
const ATTEMPTS_PER_REPORT = 6
/** etcd's writes are re-enabled if the cutover that blocked them makes no progress for this long. */
export const MAX_WRITE_BLOCK_MS = 30_000
/**
 * The prefix of the fake member ids in our write-blocking etcd alarms: ASCII `skein`, unlike real corruption alarms.
 */
const ALARMS = 0x73_6b_65_69_6e_00_00_00n
const ALARM_ID_BITS = 24

/** Sends an idempotent request until it succeeds, or the migration has a reason to stop. */
export async function retry<T>(
  { pause, onRetrying, abortReason }: Pick<MigrationClusters, 'pause' | 'onRetrying' | 'abortReason'>,
  request: () => Promise<T>,
): Promise<T> {
  const attempt = async (): Promise<T> => {
    const aborted = abortReason?.()
    if (aborted !== undefined) throw new SkeinError(failure('cancelled', aborted))
    return request()
  }
  return retryCall(attempt, {
    policy: 'idempotent',
    async pause(failures, { message }) {
      if (failures % ATTEMPTS_PER_REPORT === 0) onRetrying?.(message)
      await pause(RETRY_MS)
    },
  })
}

/**
 * Changes the migration's phase in Skein if its state is still `known` (compare-and-swap), and returns the new state.
 */
export async function transition(
  clusters: MigrationClusters,
  state: FollowState,
  changes: Partial<Pick<FollowStep, 'phase' | 'etcd' | 'alarm'>>,
): Promise<FollowState> {
  const { phase, etcd, alarm, revision, turn: after } = state
  const entry = { type: 'phase', phase, etcd, alarm, ...changes, revision, after, turn: clusters.draw() } as const
  return retry(clusters, async () => clusters.skein.maintenance.follow(entry))
}

/**
 * Generates a random fake member id for etcd's write-blocking alarm, so that one cutover attempt never disarms
 * another's.
 */
export const randomAlarmId = ({ draw }: Pick<MigrationClusters, 'draw'>): bigint =>
  ALARMS | BigInt.asUintN(ALARM_ID_BITS, draw())

/**
 * Blocks etcd's writes with a CORRUPT alarm. Its member id is first stored in Skein, so that it can always be disarmed.
 */
export async function blockWrites(
  clusters: MigrationClusters,
  state: FollowState,
  memberId: bigint,
): Promise<FollowState> {
  const { etcd } = clusters
  const activeAlarms = await retry(clusters, async () => etcd.maintenance.alarms())
  if (activeAlarms.length > 0) {
    const hint = 'See what is wrong there: etcdctl alarm list. If nothing is: etcdctl alarm disarm'
    throw new SkeinError({
      ...failure('invalid-request', 'cannot block the etcd’s writes for the cutover: it already has an alarm'),
      hint,
    })
  }
  const next = await transition(clusters, state, { alarm: memberId })
  await retry(clusters, async () => etcd.maintenance.raise({ memberId, alarm: ALARM_TYPE.corrupt }))
  return next
}

/**
 * Re-enables etcd's writes unless the cutover has completed, and returns the migration state. Safe to run concurrently
 * and to interrupt. `own` is the caller's alarm id, which Skein no longer records if it was disarmed before being
 * raised. `disarmed` is the recorded alarm id that was disarmed, or 0.
 */
export async function unblockWrites(
  clusters: MigrationClusters,
  ownAlarm = 0n,
): Promise<FollowState & { readonly disarmed: bigint }> {
  const { etcd, skein } = clusters
  const disarm = async (memberId: bigint): Promise<void> => {
    if (memberId === 0n) return
    await retry(clusters, async () => etcd.maintenance.disarm([{ memberId, alarm: ALARM_TYPE.corrupt }]))
  }
  let disarmed = 0n
  for (;;) {
    const state = await retry(clusters, async () => skein.maintenance.follow({ type: 'look' }))
    if (state.phase === 'open') return { ...state, disarmed }
    // Changing the migration state first fences the process that blocked etcd's writes: it can no longer complete the
    // cutover.
    const phase = state.phase === 'cancelled' ? 'cancelled' : 'following'
    const stopped = await unlessOvertaken(transition(clusters, state, { phase }))
    if (stopped === undefined) continue
    if (stopped.alarm !== ownAlarm) await disarm(ownAlarm)
    await disarm(stopped.alarm)
    if (stopped.alarm === 0n) return { ...stopped, disarmed }
    disarmed = stopped.alarm
    const done = await unlessOvertaken(transition(clusters, stopped, { alarm: 0n }))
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
