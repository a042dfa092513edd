/**
 * The servers that have joined and are not ready yet, as they announce it. A platform may still discard one, so no space
 * with one or two replicas may be rebalanced to it, or be created there.
 */
import { type MemberId } from '../../platform/base/index.ts'
import { type MemberState } from '../member/index.ts'

/** An announcement expires, because the one that ends it may be lost. */
const VALID_MS = 60_000

export interface BackfillingServers {
  has(server: MemberId): boolean
  /** Announces this server's state. Repeat it while that is true. */
  readonly announce: (isRunning: boolean) => void
  onAnnouncement(from: MemberId, isRunning: boolean): void
  onUp(peer: MemberId): void
}

export function trackBackfills({ world, self, directory, transport }: MemberState): BackfillingServers {
  const untilMs = directory.perMember(new Map<MemberId, number>())
  let isOwnRunning = false
  const send = (peer: MemberId): void => void transport.send(peer, { type: 'backfill', isRunning: isOwnRunning })
  return {
    has: (server) => (server === self ? isOwnRunning : world.clock.monotonicMs() < (untilMs.get(server) ?? -Infinity)),
    announce(isRunning) {
      if (!isRunning && !isOwnRunning) return
      isOwnRunning = isRunning
      for (const peer of directory.peers) send(peer)
    },
    onAnnouncement(from, isRunning) {
      if (isRunning) untilMs.set(from, world.clock.monotonicMs() + VALID_MS)
      else untilMs.delete(from)
    },
    onUp: (peer) => (isOwnRunning ? send(peer) : undefined),
  }
}
