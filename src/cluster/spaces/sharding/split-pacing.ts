/** How fast a split copies to the child shard, and when it stops waiting for the child to catch up. */
import { MAX_PIPELINED_ENTRIES } from '../../../replication/replica/index.ts'

/** The entries to pipeline next: more while they commit quickly, and fewer on a slow link, where retries would pile up. */
export const nextWindow = (proposed: number, wasQuick: boolean): number =>
  wasQuick ? Math.min(2 * proposed, MAX_PIPELINED_ENTRIES) : Math.ceil(proposed / 2)

/** The child must reduce its lag to `PROGRESS_FACTOR` within this time. */
const PROGRESS_MS = 60_000
const PROGRESS_FACTOR = 0.9

/** The child's lag when it last made progress. */
export type CatchUp = { readonly lagRevisions: number; readonly sinceMs: number }

export function withLag(last: CatchUp | undefined, lagRevisions: number, nowMs: number): CatchUp {
  const hasProgressed = last === undefined || lagRevisions < last.lagRevisions * PROGRESS_FACTOR
  return hasProgressed ? { lagRevisions, sinceMs: nowMs } : last
}

/** Whether writes to the parent keep the child from catching up. Clients then wait at cutover until it has. */
export const isOutpaced = ({ sinceMs }: CatchUp, nowMs: number): boolean => nowMs - sinceMs > PROGRESS_MS
