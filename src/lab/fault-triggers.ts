/**
 * Trigger points for targeted fault injection: fires when a server enters a bug-prone Raft state. A randomly timed
 * fault would hit, say, the two round trips of joint consensus about once in a thousand tries. The points are observed
 * from outside; production code has no failpoints.
 *
 * Source: Gunawi et al., FATE, NSDI 2011.
 */
import type { ReplicaObserver } from '../replication/replica/index.ts'

/** Fault trigger points: each is an operation that a server has started but not completed. */
export const FAULT_TRIGGERS = [
  /** Log entries are appended but not yet durable. */
  'write',
  /** The server requests votes or pre-votes. */
  'campaign',
  /** A new leader has not committed anything yet. */
  'leads',
  /** A follower overwrites log entries that conflict with the leader's. */
  'conflict',
  /** A leader starts sending a snapshot. */
  'gives-state',
  /** A follower installs a snapshot. */
  'takes-state',
  /** A leader is in joint consensus. */
  'joint',
  /** A configuration change is appended but not committed. */
  'regroups',
  /** A configuration change is committed but not applied; the next one may start. */
  'regrouped',
] as const
export type Moment = (typeof FAULT_TRIGGERS)[number]

/** Trigger points that occur only during membership changes. */
export const MEMBERSHIP_TRIGGERS: readonly Moment[] = ['joint', 'regroups', 'regrouped']

export interface FaultTriggers {
  /** Returns an observer for one incarnation of a server. */
  observer(server: string): ReplicaObserver
  /**
   * Calls `hear` once, synchronously, the next time any server reaches the trigger point `moment`. Returns a cancel
   * function.
   */
  await(moment: Moment, onReached: (server: string) => void): () => void
}

type Waiting = { readonly moment: Moment; readonly hear: (server: string) => void }

export function createFaultTriggers(): FaultTriggers {
  const waiting = new Set<Waiting>()

  const reach = (server: string, moment: Moment): void => {
    for (const one of waiting) {
      if (one.moment !== moment) continue
      waiting.delete(one)
      one.hear(server)
    }
  }

  return {
    observer(server) {
      let last = 0
      /** Index of the latest configuration that this server knows to be committed. */
      let agreed = 0
      return {
        started(_self, start) {
          last = start.lastIndex
          agreed = start.applied
        },
        ready({ entries, snapshot, change, messages, committed }, { role, config, configIndex }) {
          const [first] = entries
          const conflicts = first !== undefined && first.index <= last
          last = entries.at(-1)?.index ?? snapshot?.index ?? last
          const isAgreed = committed !== undefined && configIndex > agreed && configIndex <= committed.to
          if (isAgreed) agreed = configIndex
          if (waiting.size === 0) return
          if (isAgreed) reach(server, 'regrouped')
          if (entries.some(({ type }) => type === 'config')) reach(server, 'regroups')
          if (role === 'leader' && config.votersOutgoing.length > 0) reach(server, 'joint')
          if (snapshot !== undefined) reach(server, 'takes-state')
          if (messages.some(({ type }) => type === 'snapshot')) reach(server, 'gives-state')
          if (conflicts) reach(server, 'conflict')
          if (change?.role === 'leader') reach(server, 'leads')
          if (change?.role === 'preCandidate' || change?.role === 'candidate') reach(server, 'campaign')
          if (first !== undefined) reach(server, 'write')
        },
        persisted() {},
        applied() {},
      }
    },
    await(moment, onReached) {
      const one = { moment, hear: onReached }
      waiting.add(one)
      return () => void waiting.delete(one)
    },
  }
}
