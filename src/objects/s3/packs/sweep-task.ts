/**
 * Runs sweeps (`sweep.ts`): daily, during and after many deletions, after any on full disks, after a blob was found
 * damaged, and again after one that has emptied packs. A new leader resumes a long one.
 */
import { ok, type AnyFailure, type Done } from '../../../platform/base/index.ts'
import {
  type StepDone,
  type Task,
  type Tasks,
  FIRST_POLL_MS,
  openScanProgress,
  type Uptime,
  type UptimeTimers,
} from '../../../platform/tasks/index.ts'
import type { World } from '../../../platform/world/index.ts'
import type { RangeRequest } from '../../../protocol/etcd/index.ts'
import { decodeCreation, encodeCreation, LAST_SWEEP_KEY, LOST_BLOBS, putOp, range } from '../../metadata/index.ts'
import { classifyValues, readPacked, type PointerEntry } from './read-packed.ts'
import {
  createSweep,
  lossesFrom,
  type Sweep,
  type SweepAction,
  type SweepOutcome,
  type SweepResult,
  type SweepCheckpoint,
  type RewriteRoom,
} from './sweep.ts'
import { deadlineOf, moveToPack, type Content, type PackContext } from './write-pack.ts'

const POLL_MS = 60_000
/** Leaves the server's thread to requests between the pages of a scan. */
export const PAUSE_MS = 2
/** With the wait for the next sweep, the one after it and the grace period, that stays within 30 days. */
const MAX_AGE_SWEEPS = 28
/** A sweep reads all pointers, so it waits for deletions in proportion to them. */
const REMOVED_FRACTION = 1 / 10
const MIN_REMOVALS = 1_000
/** A sweep checks all loss markers, but those beyond this many new ones may start another. */
const MAX_NEW_LOSSES = 256
/** Packs that found no room wait until the grace period of those freed before is over. */
const RETRY_MS = 720_000
/** If no pack can be written, only a later sweep frees any. */
const MAX_REWRITE_FAILURES = 3

export type SweepContext = PackContext &
  Pick<World, 'diagnostics'> & {
    readonly tasks: Pick<Tasks, 'begin'>
    readonly uptime: Uptime
    readonly room: () => RewriteRoom
    readonly packBytes: number
    readonly pageRecords: number
    /** The longest time between two sweeps. */
    readonly sweepMs: number
    /** The content keys deleted or overwritten so far. */
    readonly removals: () => number
  }

export function startSweeping(context: SweepContext): Task {
  const { clock, store, diagnostics, tasks, packBytes, pageRecords, sweepMs, removals } = context
  const everyMs = Math.min(POLL_MS, sweepMs / 2)
  const timers = (): UptimeTimers | undefined => context.uptime.timers('sweep')
  const progress = openScanProgress<SweepCheckpoint>(clock, timers, 'scan')
  let sweep: Sweep | undefined
  let isFollowUp = false
  let removalsAtStart = 0
  let removalsAtPoll = 0
  /** Whether deletions started the last sweep. It may have seen only a part of them. */
  let isInBurst = false
  /** A sweep has begun with the loss markers up to this revision. */
  let lossRevision = 0
  let last: SweepOutcome | undefined
  let failures = 0
  /** Whether this leader's last sweep was one for full disks. */
  let wasFull = false

  const newLosses = (): RangeRequest => ({
    ...lossesFrom(LOST_BLOBS, MAX_NEW_LOSSES),
    minCreateRevision: lossRevision + 1,
  })
  const beginIfDue = (done: StepDone): void =>
    store.read([range(LAST_SWEEP_KEY), newLosses(), lossesFrom(LOST_BLOBS, 1)], deadlineOf(context), (read) => {
      if (!read.ok) return done(read)
      const stored = read.value[0]?.kvs[0]
      const record = stored && decodeCreation(stored.value)
      const nowMs = clock.wallMs()
      // Steady deletions make every sweep follow another, so the check of the packs' ages has its own timer.
      const sinceAgeCheckMs = timers()?.ageMs('age-check')
      const isAgeCheckDue = sinceAgeCheckMs !== undefined && sinceAgeCheckMs >= sweepMs
      const resumeFrom = progress.saved()
      const isStale = record?.ok !== true || Math.abs(nowMs - record.value.createdMs) >= sweepMs
      const room = context.room()
      const mayFreeRoom = room.isFull && (!wasFull || removals() > removalsAtStart)
      const isRetryDue = (timers()?.ageMs('retry') ?? 0) >= RETRY_MS
      const isOverdue = isStale || mayFreeRoom || isRetryDue || isAgeCheckDue || resumeFrom !== undefined
      const manyRemovals = Math.max(MIN_REMOVALS, (last?.pointers ?? 0) * REMOVED_FRACTION)
      const unswept = removals() - removalsAtStart
      const isQuiet = removals() - removalsAtPoll < MIN_REMOVALS
      removalsAtPoll = removals()
      const hasBurstEnded = isInBurst && isQuiet && unswept > 0
      if (isQuiet) isInBurst = false
      const losses = read.value[1]?.kvs.map(({ createRevision }) => createRevision) ?? []
      const hasNewLoss = losses.length > 0
      const hasLosses = read.value[2]?.kvs.length === 1
      if (!isOverdue && !hasBurstEnded && !hasNewLoss && unswept < manyRemovals) return done()
      lossRevision = Math.max(lossRevision, ...losses)
      isInBurst ||= unswept >= manyRemovals
      removalsAtStart = removals()
      wasFull = room.isFull
      // In an old store every deletion makes a pack due, so a sweep that only follows up would never be the last.
      isFollowUp =
        record?.ok === true && record.value.createdMs === 0 && sinceAgeCheckMs !== undefined && !isAgeCheckDue
      const maxAgeMs = isFollowUp ? Infinity : MAX_AGE_SWEEPS * sweepMs
      sweep = createSweep({ packBytes, pageRecords, nowMs, maxAgeMs, hasLosses, room, resumeFrom })
      return done(ok(), 0)
    })

  /** The time is stored, or a leader that changes daily would never sweep. Zero makes the next sweep due at once. */
  const complete = (outcome: SweepOutcome, done: StepDone): void => {
    const createdMs = outcome.movedObjects > 0 ? 0 : Math.max(0, Math.floor(clock.wallMs()))
    const success = [putOp(LAST_SWEEP_KEY, encodeCreation({ createdMs }))]
    store.commit({ compare: [], success, failure: [] }, { untilMs: deadlineOf(context), frees: true }, (response) => {
      if (!response.ok) return done(response)
      progress.complete()
      const hasPostponedPacks = sweep?.hasPostponedPacks() === true
      if (hasPostponedPacks || failures >= MAX_REWRITE_FAILURES) timers()?.start('retry', RETRY_MS)
      else timers()?.stop('retry')
      if (!isFollowUp) {
        const mayFollowUp = outcome.movedObjects > 0 && !hasPostponedPacks
        if (mayFollowUp) timers()?.start('age-check', sweepMs)
        else timers()?.stop('age-check')
      }
      sweep = undefined
      last = outcome
      diagnostics.log('info', 'packs-swept', outcome)
      return done()
    })
  }

  const step = (done: StepDone): void => {
    const running = sweep
    if (running === undefined) return beginIfDue(done)
    const action = running.next()
    if (action.type === 'done') return complete(action.outcome, done)
    return perform(context, action, (result) => {
      failures = result.ok ? 0 : failures + 1
      if (result.ok) running.step(result.value)
      else if (failures >= MAX_REWRITE_FAILURES) running.abandonRewriting()
      progress.advance(() => running.checkpoint())
      done(result, PAUSE_MS)
    })
  }
  return tasks.begin({ name: 'sweep-packs', everyMs, firstDelayMs: Math.min(everyMs, FIRST_POLL_MS), step })
}

export function perform(
  context: PackContext,
  action: Exclude<SweepAction, { type: 'done' }>,
  done: Done<SweepResult, AnyFailure>,
): void {
  const { store } = context
  const untilMs = deadlineOf(context)
  switch (action.type) {
    case 'read':
      return store.read([action.page], untilMs, (read) =>
        done(read.ok ? ok({ type: 'read', page: read.value[0]?.kvs ?? [] }) : read),
      )
    case 'commit':
      return store.commit(
        { compare: [], success: action.operations, failure: [] },
        { untilMs, frees: true },
        (response) => done(response.ok ? ok({ type: 'commit' }) : response),
      )
    case 'load':
      return load(context, action.entries, (contents) =>
        done(contents.ok ? ok({ type: 'load', contents: contents.value }) : contents),
      )
    case 'pack':
      // Survivors that have not moved are left to the next sweep.
      return moveToPack({ ...context, isRewriting: true }, action.contents, (moved) =>
        done(moved.ok ? ok({ type: 'pack' }) : moved),
      )
    default:
      action satisfies never
  }
}

/** What cannot be read stays in its old pack, which may yet be repaired, and holds up no other object. */
function load(
  context: PackContext,
  entries: readonly PointerEntry[],
  done: Done<readonly Content[], AnyFailure>,
): void {
  classifyValues(context, entries, (kinds) => {
    if (!kinds.ok) return done(kinds)
    const confirmed = entries.filter((_, at) => kinds.value[at] === 'pointer')
    const pointers = confirmed.map(({ pointer }) => pointer)
    return readPacked(context, pointers, (read) => {
      const contents = confirmed.flatMap(({ key, revision, pointer }): Content[] => {
        const bytes = read.get(pointer)
        return bytes instanceof Uint8Array && bytes.length === pointer.length ? [{ key, revision, bytes }] : []
      })
      done(ok(contents))
    })
  })
}
