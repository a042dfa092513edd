/**
 * Fences a deleted space's replicas before the deletion is acknowledged. Otherwise a server with a stale catalogue could
 * still accept writes for it, and an isolated leader serve lease reads, after a new space has taken the name.
 *
 * A server that has applied the deletion routes no call to its replica and drops its Raft messages, so it renews no
 * leader lease. Servers that do not confirm this are waited out for one lease. If they hold a quorum they keep serving:
 * a space must work without the home group, and one whose servers are lost must be deletable.
 */
import type { Server, Spaces } from '../cluster/spaces/index.ts'
import { memberId, type MemberId } from '../platform/base/index.ts'
import type { Address, Clock } from '../platform/world/index.ts'
import { FORWARDED_METADATA, SHARDS_REQUEST, SPACE_PATHS, type SpaceView } from '../protocol/wire/index.ts'
import type { Pool } from './connection-pool.ts'

export type DeletionContext = {
  readonly clock: Clock
  readonly server: Pick<Server, 'spaces' | 'memberId'>
  readonly pool: Pick<Pool, 'borrow'>
}

export function createFencedDelete(context: DeletionContext): Spaces['delete'] {
  return (name, session, deadlineMs, done) =>
    context.server.spaces.delete(name, session, deadlineMs, (deleted) =>
      deleted.ok ? fence(context, deleted.value, () => done(deleted)) : done(deleted),
    )
}

/** Calls `done` when all of the space's servers have confirmed, or one lease after the last that did. */
function fence(context: DeletionContext, space: SpaceView, done: () => void): void {
  const { clock, server } = context
  const { leaderLeaseMs } = server.spaces
  const addresses = server.spaces.addresses()
  // The result of a deletion describes only the first shard. The others may be on any server.
  const isSharded = space.partOf !== ''
  const unconfirmed = new Set(isSharded ? addresses.keys() : space.copies.map((replica) => memberId(replica.memberId)))

  const finish = (): void => {
    unconfirmed.clear()
    done()
  }
  let leaseExpiry = clock.setTimer(leaderLeaseMs, finish)
  const onConfirmed = (host: MemberId): void => {
    if (!unconfirmed.delete(host)) return
    leaseExpiry.cancel()
    if (unconfirmed.size === 0) finish()
    else leaseExpiry = clock.setTimer(leaderLeaseMs, finish)
  }

  const deadlineMs = clock.monotonicMs() + leaderLeaseMs
  for (const host of Array.from(unconfirmed)) {
    const address = addresses.get(host)
    if (host === server.memberId) server.spaces.refresh(deadlineMs, ({ ok }) => ok && onConfirmed(host))
    else if (address !== undefined) refreshPeer(context, address, deadlineMs, () => onConfirmed(host))
  }
}

/**
 * Makes a peer bring its catalogue up to date, by asking for a space that cannot exist. Since 0.3.0 it answers
 * `space-unknown` only after a linearizable read, so this needs no cluster feature level.
 */
function refreshPeer(
  { server, pool }: DeletionContext,
  peer: Address,
  deadlineMs: number,
  onRefreshed: () => void,
): void {
  const message = SHARDS_REQUEST.encode({ name: '', fresh: true })
  // A data server would pass an unmarked call on to a home server.
  const metadata = new Map([
    [FORWARDED_METADATA, '1'],
    ['token', server.spaces.serverToken()],
  ])
  const { connection, release } = pool.borrow(peer)
  connection.call({ path: SPACE_PATHS.parts, metadata: () => metadata, message, deadlineMs }, ({ status }) => {
    release()
    if (status.metadata?.get('skein-code') === 'space-unknown') onRefreshed()
  })
}
