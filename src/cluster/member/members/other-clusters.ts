/** Decides what a server does when an address in its `cluster` or `join` answers for another cluster (pure). */

export type Encounter = {
  /** This server is a founder, and nothing was ever written to its cluster. */
  readonly isEmptyFounder: boolean
  /** The address is that of a founder that has never joined this server's cluster. */
  readonly isMissingFounder: boolean
  readonly hasSameKey: boolean
  /** The other cluster has elected a leader at some time. */
  readonly hasElected: boolean
}

export function reactionTo(encounter: Encounter): 'stop' | 'unready' | 'warn' {
  // One founder with a wrong list or token must not stop the others. It stops itself once they have a leader.
  if (!encounter.hasElected) return 'warn'
  if (encounter.isEmptyFounder) return 'stop'
  // The store is split, and this is the part that began without a server of its own list.
  if (encounter.isMissingFounder && encounter.hasSameKey) return 'unready'
  // Platforms reuse addresses, so a stranger must not take a cluster out of service.
  return 'warn'
}
