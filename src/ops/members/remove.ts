/** Removes a member, with retries, because moving its replicas off may outlast one call. */
import type { Client } from '../../client/index.ts'
import { SkeinError } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'

/** How long to wait for the member's replicas to move to other servers. */
const REMOVAL_MS = 240_000
/** Errors after which a removal is retried: replicas are still moving, or a server did not respond meanwhile. */
const STILL_MOVING: ReadonlySet<string> = new Set(['config-change-refused', 'outcome-unknown', 'timed-out'])

export async function removeMember(
  { clock }: Pick<World, 'clock'>,
  client: Client,
  id: bigint,
  onRetry?: (error: SkeinError) => void,
): ReturnType<Client['memberRemove']> {
  const endMs = clock.monotonicMs() + REMOVAL_MS
  for (let hasWaited = false; ; hasWaited = true) {
    try {
      return await client.memberRemove(id)
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
      // A replaced member removes itself once its replicas have moved, which may happen between two retries.
      if (hasWaited && error.code === 'member-not-found') return client.memberList({ linearizable: true })
      if (!STILL_MOVING.has(error.code) || clock.monotonicMs() >= endMs) throw error
      onRetry?.(error)
    }
  }
}
