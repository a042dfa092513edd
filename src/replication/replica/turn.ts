/**
 * A replica's event loop iteration (a turn) and its timers. Inputs step the Raft core as they arrive. At the end of the
 * turn, queued requests go to the leader, Ready batches are processed, and one time slice of committed entries is
 * applied.
 */
import { failure, type MemberId } from '../../platform/base/index.ts'
import { successor } from './peers.ts'
import { processReady } from './ready.ts'
import { isLeaderless, lacksRoomForSnapshot, noLeader } from './requests.ts'
import { ALARM_TYPE } from '../../protocol/etcd/index.ts'
import type { WriteBlockReason } from './maintenance/write-availability.ts'
import { step, type ReplicaState } from './state.ts'
import { isRestoring } from './spaces/restoring.ts'

/** Minimum interval between deadline checks, and the pause before retrying a rejected request. */
const CHECK_INTERVAL_MS = 20

/**
 * Maximum linearizable reads answered per turn. One takes about 5 microseconds, so a turn stays below 10 milliseconds.
 */
const READS_PER_TURN = 1_000

/**
 * Error for a linearizable read that this server cannot catch up with because its disk is full. That may last hours,
 * while other servers can answer now.
 */
const BEHIND_ON_FULL_DISK = failure(
  'timed-out',
  'this server has no space left on its disk and lacks the last writes: ask another server',
)

export function runTurn(replica: ReplicaState): void {
  const { raft, applier } = replica
  replica.isScheduled = false
  if (replica.isClosed) return
  if (replica.leader !== undefined) forwardToLeader(replica, replica.leader)
  for (let ready = raft.ready(); ready !== undefined; ready = raft.ready()) processReady(replica, ready)
  if (replica.role === 'leader') leaveLeadershipIfBlocked(replica)
  applier.slice()
  if (replica.isLogFull || lacksRoomForSnapshot(replica))
    replica.reads.rejectAfter(raft.basicStatus().persisted, BEHIND_ON_FULL_DISK)
  applier.notifyWatchers()
  // Clients get their answers before commit notices are sent, because a notice only saves a follower some milliseconds.
  replica.commitNotices.flush()
  const isEstablishedLeader = replica.role === 'leader' && applier.appliedTerm === replica.term
  replica.leases.turn(isEstablishedLeader ? replica.term : undefined)
  replica.revisionTimestamps.turn(isEstablishedLeader ? replica.term : undefined)
  replica.uptime.turn(isEstablishedLeader && !isRestoring(applier.restoreRecord) ? replica.term : undefined)
  if (isEstablishedLeader) trackWriteAvailability(replica)
  if (replica.reads.release(READS_PER_TURN)) replica.schedule()
  if (replica.leader !== undefined && replica.proposals.hasWindowOpened()) replica.schedule()
  startTimer(replica)
  armDelayedAppendTimer(replica)
}

function alarmRejection({ alarms }: ReplicaState['applier']): WriteBlockReason | undefined {
  const [first] = alarms.list()
  return first && (first.alarm === ALARM_TYPE.corrupt ? 'damage' : 'quota')
}

function trackWriteAvailability({ writability, raft, applier, term, isLogFull }: ReplicaState): void {
  const { lastIndex, commit, persisted } = raft.basicStatus()
  writability.turn({
    term,
    lastIndex,
    // A leader applies only what it has fsynced. Followers apply the other committed entries, and acknowledge them.
    appliedIndex: commit > persisted ? commit : applier.appliedIndex,
    isFull: isLogFull,
    refusal: alarmRejection(applier),
  })
}

/** Passes queued proposals, lease requests and reads to the leader, which may be this server. */
function forwardToLeader(replica: ReplicaState, leader: MemberId): void {
  const { reads, raft, world } = replica
  const isSelf = leader === replica.options.self
  if (isSelf) replica.routing.toOwnCore()
  else replica.routing.toLeader(leader)
  replica.leases.flushTo(leader, isSelf)
  while (reads.wantsContext()) {
    const now = world.clock.monotonicMs()
    raft.step({ type: 'readIndex', context: reads.takeContext(now) }, now)
  }
}

/**
 * A leader with a full or stalled disk blocks all writes, so it transfers leadership to a reachable voter with a
 * longer durable log. Without one it steps down if log reads stall too, since no follower could catch up.
 */
function leaveLeadershipIfBlocked(replica: ReplicaState): void {
  const { raft, world, isLogFull } = replica
  if (!isLogFull && !replica.logWrites.isStalled()) return
  const { persisted, progress, transferee } = raft.status()
  const notAhead = progress.filter(({ match }) => match <= persisted).map(({ id }) => id)
  const to = successor(replica, new Set(notAhead))
  if (transferee !== undefined || (to === undefined && !replica.logReads.isStalled())) return
  world.probe?.('leader-gives-way')
  world.diagnostics.log('warn', 'gives-way', { to, why: isLogFull ? 'disk-full' : 'disk-stalled' })
  step(replica, to === undefined ? { type: 'stepDown' } : { type: 'transferLeadership', to })
}

/**
 * When request deadlines must next be checked. Each request queue returns a lower bound, so the cost is independent of
 * its length.
 */
function nextCheck(replica: ReplicaState): number {
  let next = replica.resumeAtMs ?? Number.POSITIVE_INFINITY
  let needLeader = 0
  for (const requests of replica.waiting) {
    next = Math.min(next, requests.nextDeadline())
    needLeader += requests.needLeader()
  }
  if (replica.leader === undefined && needLeader > 0) {
    next = Math.min(next, replica.leaderlessSinceMs + replica.leaderGraceMs)
  }
  return Math.max(next, replica.deadlinesCheckedMs + CHECK_INTERVAL_MS)
}

function checkDeadlines(replica: ReplicaState, nowMs: number): void {
  replica.deadlinesCheckedMs = nowMs
  if (replica.resumeAtMs !== undefined && nowMs >= replica.resumeAtMs) {
    replica.resumeAtMs = undefined
    for (const requests of replica.waiting) requests.resume()
  }
  if (isLeaderless(replica, nowMs)) {
    for (const requests of replica.waiting) requests.failWithoutLeader(noLeader(replica))
  }
  for (const requests of replica.waiting) requests.expire(nowMs)
}

function startTimer(replica: ReplicaState): void {
  const { clock } = replica.world
  if (replica.waiting.some((requests) => requests.hasPaused())) {
    replica.resumeAtMs ??= clock.monotonicMs() + CHECK_INTERVAL_MS
  }
  const dueMs = Math.min(replica.raft.nextDeadline(), nextCheck(replica))
  const { timerGridMs } = replica.options
  const atMs = timerGridMs === undefined ? dueMs : Math.ceil(dueMs / timerGridMs) * timerGridMs
  // Keep an existing earlier timer: waking too early costs less than replacing the timer in every turn.
  if (replica.timer !== undefined && replica.timer.atMs <= atMs) return
  replica.timer?.handle.cancel()
  replica.timer = undefined
  if (atMs === Number.POSITIVE_INFINITY) return
  const handle = clock.setTimer(Math.max(0, atMs - clock.monotonicMs()), () => onTimer(replica))
  replica.timer = { atMs, handle }
}

/**
 * Arms the timer for delayed appends. It is separate because it is usually cancelled and must not be rounded up to
 * `timerGridMs`.
 */
function armDelayedAppendTimer(replica: ReplicaState): void {
  const atMs = replica.raft.heldUntilMs()
  if (atMs === (replica.delayedAppendTimer?.atMs ?? Number.POSITIVE_INFINITY)) return
  replica.delayedAppendTimer?.handle.cancel()
  replica.delayedAppendTimer = undefined
  if (atMs === Number.POSITIVE_INFINITY) return
  const { clock } = replica.world
  const handle = clock.setTimer(Math.max(0, atMs - clock.monotonicMs()), () => {
    replica.delayedAppendTimer = undefined
    step(replica, { type: 'tick' })
  })
  replica.delayedAppendTimer = { atMs, handle }
}

function onTimer(replica: ReplicaState): void {
  replica.timer = undefined
  if (replica.isClosed) return
  const nowMs = replica.world.clock.monotonicMs()
  if (nowMs >= nextCheck(replica)) checkDeadlines(replica, nowMs)
  if (nowMs >= replica.raft.nextDeadline()) step(replica, { type: 'tick' })
  replica.schedule()
}
