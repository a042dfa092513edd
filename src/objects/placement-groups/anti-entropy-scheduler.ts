/**
 * Schedules anti-entropy passes. Many placement groups are checked at once, because that mostly waits on metadata
 * reads. Only a few are repaired at once, to limit network and disk load.
 */
import { createSemaphore, type BlobName, type ChunkStore } from '../../storage/blobs/index.ts'
import { reconcileGroup, type AntiEntropyResult, type AntiEntropyContext, type PassContext } from './anti-entropy.ts'
import { MAX_CONCURRENT_FETCHES } from './fetch-chunks.ts'
import { batchReads } from '../metadata/index.ts'
import type { Tasks } from '../../platform/tasks/index.ts'

const MAX_CONCURRENT = 32
/** A pass holds all names and records of its placement group, which take about 350 bytes for each blob. */
const MAX_HELD_BLOBS = 200_000
/** So that a pass that waits for a peer does not hold up all others. */
const MIN_CONCURRENT = 2
const DAY_MS = 86_400_000
/** The first retry of a failed or incomplete pass is soon: a server that has just started may not reach its peers yet. */
const FIRST_RETRY_MS = 2_000
/** The longest backoff, and the delay of passes that are not urgent. */
const RETRY_MS = 30_000
/** The delay before repair is retried for lost blobs: the operator may bring an old disk back. */
const LOST_RETRY_MS = 600_000

/** Beyond this, the next scrub finds a corrupt blob again. */
const MAX_CORRUPT_BLOBS = 100_000
const DISK_ERRORS: ReadonlySet<string> = new Set(['disk-failed', 'permission-denied'])

export interface AntiEntropyScheduler {
  /** Schedules an anti-entropy pass for the placement group now. */
  begin(group: number): void
  /** Schedules an anti-entropy pass for the placement group in 30 seconds. */
  beginLater(group: number): void
  /** Counts a corrupt blob as incomplete until a pass has repaired it. */
  markCorrupt(blob: BlobName): void
  close(): void
}

export type SchedulerContext = AntiEntropyContext & {
  readonly chunks: ChunkStore
  readonly tasks: Pick<Tasks, 'record'>
  /** Returns all placement groups, for the daily pass. */
  readonly all: () => readonly number[]
  /** Whether the placement map lists the group without this server. */
  readonly isElsewhere: (group: number) => boolean
  /**
   * Counts blob deletions in the placement group. A repair that races a deletion leaves an orphaned chunk, and needs
   * another pass.
   */
  readonly deletions: (group: number) => number
  readonly onBegin: (group: number) => void
  /** Called if a pass could not read the disk, so that the last result no longer counts. */
  readonly onUnreadable: (group: number) => void
  readonly onCompared: (group: number, compared: AntiEntropyResult) => void
}

export function createAntiEntropyScheduler(options: SchedulerContext): AntiEntropyScheduler {
  const { world, metadata, chunks, all, deletions, onBegin, onCompared } = options
  /** The number of blobs in each placement group, as of its last pass. Ids are random, so all have about as many. */
  const sizes = new Map<number, number>()
  /** Chunk sizes are checked after a start, and then daily. */
  const measured = new Set<number>()
  const corrupt = new Set<string>()
  const context: SchedulerContext & PassContext = {
    ...options,
    measured,
    corrupt,
    metadata: { ...metadata, read: batchReads(world, metadata.read) },
    repairSlots: createSemaphore(MAX_CONCURRENT_FETCHES),
    onRead(group, blobs) {
      if (sizes.size === 0) world.endOfTurn(next)
      sizes.set(group, blobs)
    },
  }
  /** Placement groups due for anti-entropy, in FIFO order. */
  const due = new Set<number>()
  const comparing = new Set<number>()
  /** The number of lost blobs per placement group, as of its last anti-entropy pass. */
  const lost = new Map<number, number>()
  /** The time of each placement group's next anti-entropy pass, on the monotonic clock. */
  const planned = new Map<number, number>()
  /** Each placement group's last backoff, until a pass completes. */
  const backoffs = new Map<number, number>()
  let isClosed = false

  const begin = (group: number): void => {
    due.add(group)
    world.endOfTurn(next)
  }
  /**
   * Schedules an anti-entropy pass after `delayMs`, unless an earlier one is pending. Otherwise retries would multiply.
   */
  const later = (group: number, delayMs: number): void => {
    const atMs = world.clock.monotonicMs() + delayMs
    if ((planned.get(group) ?? Number.POSITIVE_INFINITY) <= atMs) return
    planned.set(group, atMs)
    world.clock.setTimer(delayMs, () => {
      if (planned.get(group) !== atMs) return
      planned.delete(group)
      if (!isClosed) begin(group)
    })
  }

  const retry = (group: number): void => {
    const lastMs = backoffs.get(group)
    const delayMs = lastMs === undefined ? FIRST_RETRY_MS : Math.min(lastMs * 2, RETRY_MS)
    backoffs.set(group, delayMs)
    later(group, delayMs)
  }

  const concurrency = (): number => {
    if (sizes.size === 0) return MIN_CONCURRENT
    const fitting = Math.floor(MAX_HELD_BLOBS / Math.max(1, ...sizes.values()))
    return Math.max(MIN_CONCURRENT, Math.min(MAX_CONCURRENT, fitting))
  }

  const next = (): void => {
    const limit = concurrency()
    for (const group of due) {
      if (isClosed || comparing.size >= limit) return
      if (comparing.has(group)) continue
      due.delete(group)
      comparing.add(group)
      compare(group)
    }
  }

  const compare = (group: number): void => {
    const deleted = deletions(group)
    onBegin(group)
    reconcileGroup(context, chunks, group, (result) => {
      comparing.delete(group)
      if (isClosed) return
      world.endOfTurn(next)
      options.tasks.record('repair-blobs', result, group)
      if (!result.ok && DISK_ERRORS.has(result.error.code)) options.onUnreadable(group)
      if (!result.ok) return retry(group)
      const compared = result.value
      if (compared.damaged === 0) measured.add(group)
      const lostBefore = lost.get(group) ?? 0
      lost.set(group, compared.lost)
      onCompared(group, compared)
      if (compared.late > 0) return retry(group)
      backoffs.delete(group)
      // Recheck a newly lost blob soon: disk errors can be transient.
      if (compared.lost > 0) later(group, compared.lost > lostBefore ? RETRY_MS : LOST_RETRY_MS)
      else if (compared.repaired > 0 && deletions(group) !== deleted) later(group, RETRY_MS)
    })
  }

  const daily = (): void =>
    void world.clock.setTimer(DAY_MS, () => {
      measured.clear()
      for (const group of all()) begin(group)
      daily()
    })
  daily()

  return {
    begin,
    beginLater: (group) => later(group, RETRY_MS),
    markCorrupt({ id }) {
      if (corrupt.size < MAX_CORRUPT_BLOBS) corrupt.add(id)
    },
    close: () => void (isClosed = true),
  }
}
