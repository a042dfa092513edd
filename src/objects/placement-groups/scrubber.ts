/** Scrubbing: reads every chunk once a month to find latent corruption, and repairs it from other replicas. */
import type { Failure } from '../../platform/base/index.ts'
import { PLACEMENT_GROUPS, type ChunkStore } from '../../storage/blobs/index.ts'
import type { StepDone, Task, Tasks } from '../../platform/tasks/index.ts'
import type { World } from '../../platform/world/index.ts'
import { missingOf, type MissingChunk, type SizedBlob } from './fetch-chunks.ts'
import type { BlobState } from './lost-blobs.ts'
import { readGroup, type GroupScanContext } from './group-scan.ts'

/** Throttle: after each chunk, the scrubber sleeps this many times as long as the read took. */
const SLEEP_FACTOR = 9
const SCRUB_MS = 30 * 86_400_000

/**
 * Verifies every local chunk of a blob. `done` gets the corrupt or absent chunks, and the number of corrupt ones. An
 * absent chunk may never have been fetched, so it is not counted as disk corruption.
 */
export function verifyBlob(
  { clock }: Pick<World, 'clock'>,
  chunks: ChunkStore,
  blob: SizedBlob,
  done: (missing: readonly MissingChunk[], damaged: number) => void,
): void {
  const all = missingOf(blob, chunks, undefined)
  const missing: MissingChunk[] = []
  let damaged = 0
  const next = (at: number): void => {
    const one = all[at]
    if (one === undefined) return done(missing, damaged)
    const beganMs = clock.monotonicMs()
    return readThrough(chunks, one, (why) => {
      if (why !== undefined) missing.push(one)
      if (why !== undefined && why.code !== 'not-found') damaged++
      clock.setTimer((clock.monotonicMs() - beganMs) * SLEEP_FACTOR, () => next(at + 1))
    })
  }
  next(0)
}

/** Reads a whole chunk to verify its checksums. `done` gets the read error, or undefined if the chunk is intact. */
function readThrough(
  chunks: ChunkStore,
  { chunk, from, to }: MissingChunk,
  done: (why: Failure | undefined) => void,
): void {
  const reading = chunks.read(chunk.blob, from, to)
  const next = (): void =>
    reading.next((read) => {
      if (read.ok && read.value.length > 0) next()
      else done(read.ok ? undefined : read.error)
    })
  next()
}

export type ScrubbingContext = GroupScanContext & {
  readonly world: Pick<World, 'clock' | 'random'>
  readonly tasks: Tasks
  /** The duration of one full scrub cycle. */
  readonly scrubMs?: number
  /** Verifies one blob, and repairs it if it is corrupt. */
  readonly check: (asked: BlobState, done: () => void) => void
}

/** Scrubs placement groups in order from a random start, so that a server that restarts often still covers them all. */
export function scrub(context: ScrubbingContext): Task {
  const { world, tasks, scrubMs = SCRUB_MS, check } = context
  let shard = Math.floor(world.random.fraction() * PLACEMENT_GROUPS)
  const step = (ended: StepDone): void =>
    readGroup(context, shard, (read) => {
      if (!read.ok) return ended(read)
      const blobs = read.value.isHere ? Array.from(read.value.blobs).filter(([, { sizeBytes }]) => sizeBytes > 0) : []
      const next = (at: number): void => {
        const [id, note] = blobs[at] ?? []
        if (id !== undefined && note !== undefined)
          return check({ blob: { shard, id }, note, shard: read.value.shard }, () => next(at + 1))
        shard = (shard + 1) % PLACEMENT_GROUPS
        return ended()
      }
      return next(0)
    })
  return tasks.begin({ name: 'check-files', everyMs: scrubMs / PLACEMENT_GROUPS, step })
}
