/**
 * Graceful shutdown: notifies peers and transfers each group's leadership to its most up-to-date voter. Skips the
 * transfer if the remaining voters would have no quorum.
 */
import type { MemberId } from '../../../platform/base/index.ts'
import type { World } from '../../../platform/world/index.ts'
import type { ServingReplica } from './groups.ts'
import type { ServerTransport } from './transport.ts'
import type { PerMember } from '../members/directory.ts'

/** How long to wait for shutdown notices from members that stop at the same time. */
const NOTICE_MS = 25
/** Leader transfer timeout, as a fraction of the election timeout. */
const TRANSFER_TIMEOUT_FRACTION = 0.6

export interface GracefulShutdown {
  onPeerStopping(peer: MemberId): void
  onPeerUp(peer: MemberId): void
  isStopping(peer: MemberId): boolean
  handOver(done: () => void): void
}

export function createGracefulShutdown(
  world: World,
  transport: ServerTransport,
  replicas: () => readonly ServingReplica[],
  electionTimeoutMs: number,
  perMember: PerMember,
): GracefulShutdown {
  const stopping = perMember(new Set<MemberId>())

  const transfer = ({ replica, self, replicaAt }: ServingReplica, done: () => void): void => {
    const { role, config } = replica.status()
    if (role !== 'leader') return done()
    const excluded = new Set(Array.from(stopping, replicaAt).filter((member) => member !== undefined))
    const staying = config.voters.filter((voter) => voter !== self && !excluded.has(voter))
    const successor = replica.successor(excluded)
    if (successor === undefined || staying.length <= config.voters.length / 2) return done()
    const deadlineMs = world.clock.monotonicMs() + electionTimeoutMs * TRANSFER_TIMEOUT_FRACTION
    return replica.transferLeadership(successor, deadlineMs, ({ ok }) => {
      if (ok) world.probe?.('leadership-handed-over')
      world.diagnostics.log('info', 'leadership-handed-over', { group: replica.group, to: successor, success: ok })
      done()
    })
  }

  const transferAll = (done: () => void): void => {
    const serving = replicas()
    let pending = serving.length
    if (pending === 0) return done()
    for (const member of serving)
      transfer(member, () => {
        pending--
        if (pending === 0) done()
      })
  }

  return {
    onPeerStopping: (peer) => stopping.add(peer),
    onPeerUp: (peer) => stopping.delete(peer),
    isStopping: (peer) => stopping.has(peer),
    handOver(done) {
      transport.broadcast({ type: 'stopping' })
      world.clock.setTimer(NOTICE_MS, () => transferAll(done))
    },
  }
}
