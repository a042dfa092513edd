/**
 * Tells followers the commit index if no append does. A notice waits for 2 ms, because the next append carries the
 * index as well and often comes within that time. This saves every follower a message and a turn for each write. There
 * is one exception: if a follower has recently passed on requests of its clients, they wait until it learns what is
 * committed, so notices to it are sent at once.
 */
import type { MemberId } from '../../../platform/base/index.ts'
import type { RaftMessage } from '../../../raft/index.ts'
import type { Clock } from '../../../platform/world/index.ts'

/** How much later a follower may learn of a commit if none of its clients waits for it. */
export const NOTICE_DELAY_MS = 2

type Notice = Extract<RaftMessage, { type: 'commit' }>

export interface CommitNotices {
  /** Queues a notice, which is sent by `flush` or up to 2 ms later. */
  add(notice: Notice): void
  /** An append tells the commit index as well, so a queued notice to the same follower is dropped. */
  onAppend(append: Extract<RaftMessage, { type: 'append' }>): void
  /**
   * Sends notices to this follower at the end of each turn until `untilMs`, because its clients wait for what is
   * committed.
   */
  hurry(from: MemberId, untilMs: number): void
  /** Sends the notices that must not wait. Called at the end of a turn. */
  flush(): void
  /** Drops queued notices. Nothing is lost, because heartbeats tell the commit index as well. */
  close(): void
}

export function createCommitNotices(clock: Clock, send: (notice: Notice) => void): CommitNotices {
  const waiting = new Map<MemberId, Notice>()
  const waitsUntilMs = new Map<MemberId, number>()
  let timer: { cancel(): void } | undefined
  /** Since when notices wait. Undefined if none does. */
  let sinceMs: number | undefined

  const sendAll = (): void => {
    timer = undefined
    if (sinceMs === undefined) return
    const restMs = sinceMs + NOTICE_DELAY_MS - clock.monotonicMs()
    if (restMs > 0) {
      // Appends have replaced the notices for which this timer began.
      timer = clock.setTimer(restMs, sendAll)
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
    hurry: (from, untilMs) => void waitsUntilMs.set(from, untilMs),
    flush() {
      if (waiting.size === 0) return
      const nowMs = clock.monotonicMs()
      for (const [to, notice] of waiting) {
        if (nowMs >= (waitsUntilMs.get(to) ?? 0)) continue
        waiting.delete(to)
        send(notice)
      }
      // Appends may make the queued notices unnecessary. The timer still runs on, so that many writes need only one.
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
