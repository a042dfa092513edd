/** The numbers that a replica publishes for the reads of another thread, by their positions. */
export const PUBLISHED = {
  revision: 0,
  compactedRevision: 1,
  term: 2,
  indexVersion: 3,
  isWhole: 4,
  isAlone: 5,
  /** The wall time at which the `OwnerLease` expires. Readers check it, because the server's thread may be stalled. */
  ownedUntilMs: 6,
} as const
