/** Scrubbing: reads every chunk once a month to find latent corruption, and repairs it from other replicas. */
import { ok, type Failure } from '../../platform/base/index.ts'
import { PLACEMENT_GROUPS, type ChunkStore } from '../../storage/blobs/index.ts'
import type { StepDone, Task, Tasks } from '../../platform/tasks/index.ts'
import type { World } from '../../platform/world/index.ts'
import { missingOf, type MissingChunk, type SizedBlob } from './fetch-chunks.ts'
import type { BlobState } from './lost-blobs.ts'
import { readGroup, type GroupScanContext } from './group-scan.ts'

/** Throttle: after each chunk, the scrubber sleeps this many times as long as the read took. */
const SLEEP_FACTOR = 9
const SCRUB_MS = 30 * 86_400_000
/** Keeps the replicas of a placement group from starting to read it together. */
const JITTER_FRACTION = 1 / 100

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
    const chunk = all[at]
    if (chunk === undefined) return done(missing, damaged)
    const beganMs = clock.monotonicMs()
    return readThrough(chunks, chunk, (reason) => {
      if (reason !== undefined) missing.push(chunk)
      if (reason !== undefined && reason.code !== 'not-found') damaged++
      clock.setTimer((clock.monotonicMs() - beganMs) * SLEEP_FACTOR, () => next(at + 1))
    })
  }
  next(0)
}

/** Reads a whole chunk to verify its checksums. `done` gets the read error, or undefined if the chunk is intact. */
function readThrough(
  chunks: ChunkStore,
  { chunk, from, to }: MissingChunk,
  done: (reason: Failure | undefined) => void,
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
  readonly check: (state: BlobState, done: () => void) => void
}

/** Scrubs placement groups in order. The wall clock gives the position in the cycle, so a restart resumes it. */
export function scrub(context: ScrubbingContext): Task {
  const { world, tasks, scrubMs = SCRUB_MS, check } = context
  const { clock, random } = world
  const everyMs = scrubMs / PLACEMENT_GROUPS
  const startMs = Math.max(0, clock.wallMs() - random.fraction() * JITTER_FRACTION * everyMs)
  const firstDelayMs = everyMs - (startMs % everyMs)
  let group = Math.floor(startMs / everyMs) % PLACEMENT_GROUPS
  let dueMs = clock.monotonicMs() + firstDelayMs
  const step = (done: StepDone): void =>
    readGroup(context, group, (read) => {
      if (!read.ok) return done(read)
      const blobs = read.value.isHere ? Array.from(read.value.blobs).filter(([, { sizeBytes }]) => sizeBytes > 0) : []
      const next = (at: number): void => {
        const [id, lossRecord] = blobs[at] ?? []
        if (id !== undefined && lossRecord !== undefined)
          return check({ blob: { group, id }, note: lossRecord, group: read.value.group }, () => next(at + 1))
        group = (group + 1) % PLACEMENT_GROUPS
        dueMs = Math.max(dueMs + everyMs, clock.monotonicMs())
        return done(ok(), Math.max(0, dueMs - clock.monotonicMs()))
      }
      return next(0)
    })
  return tasks.begin({ name: 'check-files', everyMs, firstDelayMs, step })
}
