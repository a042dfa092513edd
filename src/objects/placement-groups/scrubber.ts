/** Scrubbing: reads every chunk once a month, or on demand, to find latent corruption, and repairs it from other replicas. */
import { ok, type Failure, type Done } from '../../platform/base/index.ts'
import { PLACEMENT_GROUPS, type ChunkStore } from '../../storage/blobs/index.ts'
import { type StepDone, type Task, type Tasks, UNTIL_WOKEN } from '../../platform/tasks/index.ts'
import type { World } from '../../platform/world/index.ts'
import { missingOf, type MissingChunk, type SizedBlob } from './fetch-chunks.ts'
import type { BlobState } from './lost-blobs.ts'
import { readGroup, type GroupScanContext } from './group-scan.ts'
import { NOTHING_SCRUBBED, type ServerScrub } from '../../protocol/wire/index.ts'
import type { ScrubFile, ScrubProgress } from './scrub-progress.ts'

/** Throttle: after each chunk, the scrubber sleeps this many times as long as the read took. */
const SLEEP_FACTOR = 9
/** A blob that is being written, deleted or repaired looks damaged for a moment. */
const RECHECK_MS = 2_000
/** Concurrent requests share a scrub. */
const MAX_REQUEST_IDS = 16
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

/** `busy`: another check of the blob is running. */
export type BlobVerdict = 'intact' | 'repaired' | 'unrepaired' | 'busy'

export type ScrubbingContext = GroupScanContext & {
  readonly world: Pick<World, 'clock' | 'random'>
  readonly tasks: Tasks
  readonly scrubFile: ScrubFile
  /** The duration of one full scrub cycle. */
  readonly scrubMs?: number
  /** Verifies one blob, and repairs it if it is corrupt. */
  readonly check: (state: BlobState, done: (verdict: BlobVerdict) => void) => void
}

export interface Scrubber {
  /** See `ScrubRequest`. */
  request(id: string): ServerScrub
  readonly end: () => void
}

export function startScrubber(context: ScrubbingContext): Scrubber {
  let running: { readonly cycle: Task; readonly onDemand: Scrubber } | undefined
  let hasEnded = false
  context.scrubFile.load((progress) => {
    if (!hasEnded) running = { cycle: scrubMonthly(context, progress), onDemand: scrubOnDemand(context, progress) }
  })
  return {
    request: (id) =>
      running?.onDemand.request(id) ?? { ...NOTHING_SCRUBBED, memberId: context.self, error: 'it is starting' },
    end() {
      hasEnded = true
      running?.cycle.end()
      running?.onDemand.end()
    },
  }
}

/**
 * Gives each placement group its turn by the wall clock, which is safe because a scrub deletes nothing. After a restart it
 * completes the interrupted turn, and makes up for those that it missed.
 */
function scrubMonthly(context: ScrubbingContext, progress: ScrubProgress): Task {
  const { world, tasks, scrubFile, scrubMs = SCRUB_MS } = context
  const { clock, random } = world
  const everyMs = scrubMs / PLACEMENT_GROUPS
  const startMs = Math.max(0, clock.wallMs() - random.fraction() * JITTER_FRACTION * everyMs)
  const currentTurn = Math.floor(startMs / everyMs)
  const stored = progress.cycle ?? { turn: currentTurn, after: '' }
  // After a long stop, or a step of the clock, the same placement group is next, but at most one cycle behind.
  const skippedCycles = Math.floor((currentTurn + 1 - stored.turn) / PLACEMENT_GROUPS)
  let position = { ...stored, turn: stored.turn + skippedCycles * PLACEMENT_GROUPS }
  const epochMs = clock.monotonicMs() - startMs
  const delayMs = (): number => Math.max(0, epochMs + (position.turn + 1) * everyMs - clock.monotonicMs())
  const moveTo = (turn: number, after: string): void => {
    progress.cycle = position = { turn, after }
    scrubFile.save(progress)
  }
  const step = (done: StepDone): void => {
    const { turn, after } = position
    if (progress.cycle === undefined) moveTo(turn, after)
    const from = { group: (turn + PLACEMENT_GROUPS) % PLACEMENT_GROUPS, after }
    const onBlob = ({ blob }: BlobState): void => moveTo(turn, blob.id)
    scrubGroup(context, from, onBlob, (scrubbed) => {
      if (scrubbed.ok) moveTo(turn + 1, '')
      done(scrubbed, delayMs())
    })
  }
  return tasks.begin({ name: 'check-files', everyMs, firstDelayMs: delayMs(), step })
}

function scrubOnDemand(context: ScrubbingContext, progress: ScrubProgress): Scrubber {
  let run = progress.requested ?? { ids: [], after: '', counts: { ...NOTHING_SCRUBBED, isComplete: true } }
  let error = ''
  const update = (change: Partial<typeof run>): void => {
    progress.requested = run = { ...run, ...change }
    context.scrubFile.save(progress)
  }
  const onBlob = ({ blob, note }: BlobState, verdict: BlobVerdict): void => {
    const counts = { ...run.counts, blobs: run.counts.blobs + 1, bytes: run.counts.bytes + note.sizeBytes }
    if (verdict === 'repaired' || verdict === 'unrepaired') counts[verdict]++
    error = ''
    update({ after: blob.id, counts })
  }
  const step = (done: StepDone): void => {
    if (run.counts.isComplete) return done()
    return scrubGroup(context, { group: run.counts.groups, after: run.after }, onBlob, (scrubbed) => {
      error = scrubbed.ok ? '' : scrubbed.error.message
      const groups = run.counts.groups + 1
      if (scrubbed.ok) update({ after: '', counts: { ...run.counts, groups, isComplete: groups === PLACEMENT_GROUPS } })
      done(scrubbed, 0)
    })
  }
  const task = context.tasks.begin({ name: 'scrub-on-demand', everyMs: UNTIL_WOKEN, step })
  if (!run.counts.isComplete) task.wake()
  return {
    request(id) {
      if (!run.ids.includes(id)) {
        const ids = [...run.ids, id].slice(-MAX_REQUEST_IDS)
        update(run.counts.isComplete ? { ids, after: '', counts: NOTHING_SCRUBBED } : { ids })
        task.wake()
      }
      return { ...run.counts, memberId: context.self, error }
    },
    end: task.end,
  }
}

/** Checks the local blobs of a placement group with ids above `after`, in order. `suspect` has failed one check. */
function scrubGroup(
  context: ScrubbingContext,
  { group, after, suspect }: { readonly group: number; readonly after: string; readonly suspect?: string },
  onBlob: (state: BlobState, verdict: BlobVerdict) => void,
  done: Done<void>,
): void {
  readGroup(context, group, (read) => {
    // The placement groups are created with the first blob.
    if (!read.ok) return done(read.error.code === 'not-found' ? ok() : read)
    const local = read.value.isHere ? Array.from(read.value.blobs) : []
    const blobs = local.filter(([id, { sizeBytes }]) => id > after && sizeBytes > 0)
    const next = (at: number): void => {
      const [id, note] = blobs[at] ?? []
      if (id === undefined || note === undefined) return done(ok())
      const state = { blob: { group, id }, note, group: read.value.group }
      return context.check(state, (verdict) => {
        const isUnconfirmed = verdict === 'unrepaired' && id !== suspect && note.lost === undefined
        if (verdict === 'busy' || isUnconfirmed) {
          const again = { group, after: blobs[at - 1]?.[0] ?? after, suspect: id }
          return void context.world.clock.setTimer(RECHECK_MS, () => scrubGroup(context, again, onBlob, done))
        }
        onBlob(state, verdict)
        return next(at + 1)
      })
    }
    return next(0)
  })
}
