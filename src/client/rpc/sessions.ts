/**
 * Client sessions for exactly-once writes. Each write has a sequence number, and the cluster deduplicates retries by
 * caching the results of a session's `RESULTS_PER_SESSION` highest ones.
 *
 * Guarantees: (1) a session's in-flight sequence numbers span less than `RESULTS_PER_SESSION`, so no needed result is
 * evicted; more concurrency opens more sessions; (2) beyond `MAX_SESSIONS`, writes have no session and are never
 * resent; (3) a session that the cluster may have evicted is not reused.
 */
import type { World } from '../../platform/world/index.ts'
import { RESULTS_PER_SESSION, sessionIdAfter, type DescribeResponse } from '../../protocol/wire/index.ts'

const MAX_SESSIONS = 64
const RANDOM_BYTES = 12

/** A write's session and sequence number, reserved until `settle`. */
export type Slot = { readonly session: WriteSession; readonly sequence: number }

type WriteSession = {
  readonly id: string
  readonly clusterId: bigint
  next: number
  /** In-flight sequence numbers, ascending (a Set keeps insertion order). */
  readonly open: Set<number>
}

export interface Sessions {
  /** Reserves a session and sequence number for a write; undefined if all sessions are full. */
  take(server: DescribeResponse): Slot | undefined
  /** Releases the sequence number of a write that will not be resent. */
  settle(slot: Slot): void
  /** Stops using a session that the cluster may have evicted. */
  retire(session: WriteSession): void
}

export function createSessions(world: World): Sessions {
  let sessions: WriteSession[] = []

  const hasRoom = (session: WriteSession): boolean => {
    const [lowest] = session.open
    return lowest === undefined || session.next - lowest < RESULTS_PER_SESSION
  }

  const open = (server: DescribeResponse): WriteSession | undefined => {
    // Drop the idle sessions of other cluster ids, left from before the cluster was restored or recreated.
    sessions = sessions.filter((session) => session.clusterId === server.clusterId || session.open.size > 0)
    if (sessions.length >= MAX_SESSIONS) return undefined
    const id = sessionIdAfter(server.appliedIndex, server.clusterId, world.random.bytes(RANDOM_BYTES))
    const session: WriteSession = { id, clusterId: server.clusterId, next: 1, open: new Set() }
    sessions.push(session)
    return session
  }

  return {
    take(server) {
      const usable = sessions.find((session) => session.clusterId === server.clusterId && hasRoom(session))
      const session = usable ?? open(server)
      if (session === undefined) return undefined
      const sequence = session.next++
      session.open.add(sequence)
      return { session, sequence }
    },
    settle({ session, sequence }) {
      session.open.delete(sequence)
    },
    retire(session) {
      sessions = sessions.filter((known) => known !== session)
    },
  }
}
