/**
 * Sends followers the commit index when no append carries it. A notice is delayed by 2 ms, because the next append
 * often makes it redundant, saving each follower a message and a turn per write. Followers that recently forwarded
 * client requests are notified at once.
 */
import type { RaftMessage } from '../../../raft/index.ts'
import type { Clock } from '../../../platform/world/index.ts'
import { deleteWhere, type MemberId } from '../../../platform/base/index.ts'

/** Maximum delay of a commit notice to a follower without waiting clients. */
export const NOTICE_DELAY_MS = 2

type Notice = Extract<RaftMessage, { type: 'commit' }>

export interface CommitNotices {
  /** Queues a commit index message to a follower. It is sent by `flush` or up to 2 ms later. */
  add(notice: Notice): void
  /** Drops a queued commit notice if this append to the same follower already carries its commit index. */
  onAppend(append: Extract<RaftMessage, { type: 'append' }>): void
  /** Until `untilMs`, sends this follower's commit notices at the end of each turn, because its clients are waiting. */
  expedite(from: MemberId, untilMs: number): void
  /** Sends urgent commit notices and arms the timer for the rest. Called at the end of a turn. */
  flush(): void
  /** Drops queued commit notices. That is safe: heartbeats carry the commit index too. */
  close(): void
}

export function createCommitNotices(clock: Clock, send: (notice: Notice) => void): CommitNotices {
  const waiting = new Map<MemberId, Notice>()
  const waitsUntilMs = new Map<MemberId, number>()
  let timer: { cancel(): void } | undefined
  /** When the oldest pending commit notice was queued; undefined if there is none. */
  let sinceMs: number | undefined

  const sendAll = (): void => {
    timer = undefined
    if (sinceMs === undefined) return
    const remainingMs = sinceMs + NOTICE_DELAY_MS - clock.monotonicMs()
    if (remainingMs > 0) {
      // Appends have superseded the commit notices that armed this timer; re-arm it for the newer ones.
      timer = clock.setTimer(remainingMs, sendAll)
      return
    }
    sinceMs = undefined
    for (const notice of waiting.values()) send(notice)
    waiting.clear()
  }

  return {
    add: (notice) => void waiting.set(notice.to, notice),
    onAppend({ to, commit }) {
      const notice = waiting.get(to)
      if (notice === undefined || notice.commit > commit) return
      waiting.delete(to)
      if (waiting.size === 0) sinceMs = undefined
    },
    expedite(from, untilMs) {
      if (!waitsUntilMs.has(from)) deleteWhere(waitsUntilMs, (id) => (waitsUntilMs.get(id) ?? 0) <= clock.monotonicMs())
      waitsUntilMs.set(from, untilMs)
    },
    flush() {
      if (waiting.size === 0) return
      const nowMs = clock.monotonicMs()
      for (const [to, notice] of waiting) {
        if (nowMs >= (waitsUntilMs.get(to) ?? 0)) continue
        waiting.delete(to)
        send(notice)
      }
      // The delay timer keeps running even if appends supersede all commit notices, so that many writes share one
      // timer.
      if (waiting.size === 0) {
        sinceMs = undefined
        return
      }
      sinceMs ??= nowMs
      timer ??= clock.setTimer(NOTICE_DELAY_MS, sendAll)
    },
    close() {
      timer?.cancel()
      waiting.clear()
    },
  }
}
