/**
 * Client-side job dispatch: picks which unclaimed (free) jobs to claim. Competing clients partition the free jobs among
 * themselves, so they rarely collide and jobs still start roughly in order.
 */
import { claimFirst, type ClaimRequest, type Taken } from '../claims.ts'
import { promoteDueJobs } from '../delayed-jobs.ts'
import type { Session } from '../session.ts'
import type { ClaimSource, Demand } from './claim-source.ts'
import { createFreeList, type FreeList } from './free-list.ts'
import { readQueue, type QueueSnapshot } from './read-queue.ts'
import { isAssignedTo } from './rendezvous-hash.ts'
import { awaitQueueChange } from './watch-queue.ts'

/** Re-read the free-job list after this time, since higher-priority jobs may have arrived. */
const STALE_MS = 1_000
/** The minimum interval between full reads of the queue, as a multiple of one read's duration. */
const FULL_READ_PAUSE_FACTOR = 20
/** Jobs to read beyond the claimed ones: a base number, plus some for each competing client. */
const FIRST_JOBS = 64
const JOBS_PER_COMPETITOR = 16
const MAX_JOBS = 1_024
/** Refresh the free-job list when it is shorter than this. */
const REFILL_THRESHOLD = 4
/** How many candidate jobs a transaction tries for each job that it wants to claim. */
const TRIES = 2
const TRIES_WITH_COMPETITORS = 3

export function createClientDispatch(session: Session): ClaimSource {
  const list = createFreeList()
  const isStale = (): boolean => list.free.size === 0 || session.world.clock.monotonicMs() - list.readMs > STALE_MS
  return {
    async findJobs() {
      if (isStale()) await readFreeJobs(session, list)
      return list.free.size > 0
    },
    readAhead() {
      if (list.reading !== undefined || (!isStale() && list.free.size - list.asked.size >= REFILL_THRESHOLD)) return
      list.reading = readFreeJobs(session, list)
        // A slot that gets no job from the list reads the queue itself, and sees the error.
        .catch(() => undefined)
        .finally(() => (list.reading = undefined))
    },
    request: (demand) => claimFromList(session, list, demand),
    isEmpty: () => false,
    awaitJob: async (signal) => awaitQueueChange(session, list, signal),
    invalidate: () => list.free.clear(),
  }
}

export async function readFreeJobs(session: Session, list: FreeList): Promise<void> {
  const { client, records, world } = session
  list.recent.clear()
  const want = Math.min(MAX_JOBS, FIRST_JOBS + list.claims + JOBS_PER_COMPETITOR * list.competitors)
  let seen = await readFromCursor(session, list, want)
  if (seen.due.some(({ atMs }) => atMs <= world.clock.wallMs())) {
    await promoteDueJobs(client, records, seen.due, world.clock.wallMs())
    seen = await readWholeQueue(session, list, want)
  }
  list.free = shareOf(session, list, seen)
  list.nextDueMs = seen.due[0]?.atMs
  list.claims = seen.claims.length
  list.revision = seen.revision
  list.setAt = seen.setAt
  list.readMs = world.clock.monotonicMs()
  session.settings = seen.settings
  Object.assign(session.batching, seen.batching)
}

/**
 * Reads the queue from the first job seen last time, to skip the tombstones of completed jobs. A full read runs
 * periodically and before concluding that no job is free, since higher-priority or retried jobs may sort earlier.
 */
async function readFromCursor(session: Session, list: FreeList, want: number): Promise<QueueSnapshot> {
  const { client, records, world } = session
  if (world.clock.monotonicMs() >= list.whole.againMs) return readWholeQueue(session, list, want)
  const seen = await readQueue(client, records, want, list.whole.first)
  if (seen.free.length === 0) return readWholeQueue(session, list, want)
  list.whole.first = seen.first ?? list.whole.first
  return seen
}

async function readWholeQueue(session: Session, list: FreeList, want: number): Promise<QueueSnapshot> {
  const { client, records, world } = session
  const beganMs = world.clock.monotonicMs()
  const seen = await readQueue(client, records, want, '')
  const endMs = world.clock.monotonicMs()
  list.whole.first = seen.first ?? ''
  list.whole.againMs = endMs + Math.max(STALE_MS, FULL_READ_PAUSE_FACTOR * (endMs - beganMs))
  return seen
}

/** Returns this client's share of the free jobs, or all of them if its share is empty. */
function shareOf({ holderLease, world }: Session, list: FreeList, { free: all, claims }: QueueSnapshot): Set<string> {
  const own = holderLease?.lease.id ?? 0n
  const others = new Set<bigint>()
  // A client that has claimed no job since the last read is busy. Assign it no free jobs, or they would wait for it.
  for (const { lease, createRevision } of claims) if (createRevision > list.revision && lease !== own) others.add(lease)
  list.competitors = others.size
  const free = all.filter((id) => !list.recent.has(id))
  const part = free.filter(isAssignedTo(own, [...others]))
  if (part.length > 0) return new Set(part)
  // Start at a random job, or all clients that were assigned no jobs would contend for the first one.
  const first = Math.floor(world.random.fraction() * free.length)
  return new Set([...free.slice(first), ...free.slice(0, first)])
}

function claimFromList(
  { records, world }: Session,
  list: FreeList,
  { lease, mark, most: count }: Demand,
): ClaimRequest<readonly Taken[]> | undefined {
  const { asked } = list
  const tries = list.competitors === 0 ? TRIES : TRIES_WITH_COMPETITORS
  const ids: string[] = []
  for (const id of list.free) {
    if (ids.length === count * tries) break
    if (!asked.has(id)) ids.push(id)
  }
  if (ids.length === 0) return undefined
  const width = Math.min(count, ids.length)
  const groups = Array.from({ length: width }, (_, first) => ids.filter((_id, i) => i % width === first))
  for (const id of ids) asked.add(id)
  const claimant = { mark, lease, nowMs: world.clock.wallMs(), setAt: list.setAt }
  return {
    operations: groups.map((group) => claimFirst(records, claimant, group)),
    settle(answers) {
      const results = answers as readonly (Taken | undefined)[]
      for (const id of ids) asked.delete(id)
      for (const [i, taken] of results.entries())
        for (const id of groups[i] ?? []) {
          list.free.delete(id)
          if (id !== taken?.job.key) continue
          list.recent.add(id)
          break
        }
      const all = results.filter((taken) => taken !== undefined)
      // Other clients took jobs assigned to this one, so the free jobs must be re-read and partitioned again.
      if (all.length < groups.length) list.free.clear()
      if (all.length > 0) list.jitterMs = Math.floor(list.jitterMs / 4)
      return all
    },
    giveUp() {
      for (const id of ids) asked.delete(id)
    },
  }
}
