/** Leader transfer (dissertation 3.10): the leader rejects proposals, catches the target up, and sends TimeoutNow. */
import { err, failure, ok, type MemberId, type Result } from '../platform/base/index.ts'
import { send, type Core } from './core.ts'
import type { Progress } from './progress.ts'
import { notLeader } from './proposals.ts'

export function startTransfer(core: Core, to: MemberId): Result<undefined> {
  if (core.role !== 'leader') return err(notLeader(core))
  if (to === core.id) return ok(undefined)
  const peer = core.progress.get(to)
  if (peer === undefined || !core.log.config.voters.includes(to)) {
    return err(
      failure(
        'invalid-request',
        `cannot transfer leadership to member ${to.toString(16)}: it is not a voter of this group`,
      ),
    )
  }
  if (core.transfer !== undefined && core.transfer.to !== to) {
    return err(
      failure('transfer-in-progress', `leadership is being transferred to member ${core.transfer.to.toString(16)}`),
    )
  }
  core.transfer ??= { to, deadline: core.now + core.options.electionTimeoutMs, sent: false }
  continueTransfer(core, peer)
  return ok(undefined)
}

/** Sends TimeoutNow once the target has the whole log. It may arrive late, so it voids the leader lease. */
export function continueTransfer(core: Core, peer: Progress): void {
  const { transfer } = core
  if (transfer?.to !== peer.id || transfer.sent || peer.match !== core.log.lastIndex) return
  transfer.sent = true
  core.isLeaseVoid = true
  send(core, peer.id, { type: 'timeoutNow' })
}

/** Aborts a timed-out leader transfer, so that proposals are accepted again. */
export function expireTransfer(core: Core): void {
  if (core.transfer !== undefined && core.now >= core.transfer.deadline) core.transfer = undefined
}
