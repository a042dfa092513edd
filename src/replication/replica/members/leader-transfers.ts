/** Pending leader transfers requested through this server. Each waits until its target is leader. */
import { err, failure, ok, type MemberId, type Result } from '../../../platform/base/index.ts'
import type { PendingRequests } from '../proposals/pending-requests.ts'

export interface Transfers extends PendingRequests {
  add(to: MemberId, deadlineMs: number, done: (result: Result<void>) => void): void
  /**
   * Settles pending leader transfers after a leader change: success if the target leads, failure if a third server
   * does.
   */
  onLeaderChange(self: MemberId, leader: MemberId | undefined): void
}

export function createTransfers(): Transfers {
  let waiting: { to: MemberId; deadlineMs: number; done: (result: Result<void>) => void }[] = []
  const settle = (matches: (transfer: (typeof waiting)[number]) => boolean, result: Result<void>): void => {
    const settled = waiting.filter(matches)
    waiting = waiting.filter((transfer) => !matches(transfer))
    for (const transfer of settled) transfer.done(result)
  }
  return {
    // A leader transfer waits for an election, so it must not fail for lack of a leader.
    needLeader: () => 0,
    failWithoutLeader: () => undefined,
    hasPaused: () => false,
    resume: () => undefined,
    add(to, deadlineMs, done) {
      waiting.push({ to, deadlineMs, done })
    },
    onLeaderChange(self, leader) {
      settle((transfer) => transfer.to === leader, ok())
      if (leader === undefined || leader === self || waiting.length === 0) return
      const message = `the leader transfer failed: member ${leader.toString(16)} became leader instead of its target`
      settle(() => true, err(failure('not-leader', message, { leader })))
    },
    nextDeadline: () => waiting.reduce((next, { deadlineMs }) => Math.min(next, deadlineMs), Number.POSITIVE_INFINITY),
    expire(nowMs) {
      settle(
        (transfer) => transfer.deadlineMs <= nowMs,
        err(
          failure(
            'timed-out',
            'the target of the leader transfer did not take over in time; this server may still be the leader',
            {
              etcd: 'ErrTimeoutLeaderTransfer',
            },
          ),
        ),
      )
    },
    failAll(error) {
      settle(() => true, err(error))
    },
  }
}
