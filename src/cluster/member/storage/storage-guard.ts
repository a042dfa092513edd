/**
 * Keeps a server within its disk without an operator. As the disk fills, it trims the WAL, compacts history, warns,
 * rejects writes that add data, and at last releases the reserve file. Each of these ends by itself once there is room.
 */
import { failure, fullFailure, ok, PHRASE, type Done, type Failure } from '../../../platform/base/index.ts'
import { UNTIL_WOKEN, type StepDone, type Task, type Tasks } from '../../../platform/tasks/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { describePin } from '../../../protocol/wire/index.ts'
import { Compactor } from './compactor.ts'
import { Defragmenter } from './defragmenter.ts'
import { DeletionGate } from './deletion-gate.ts'
import {
  availableBytes,
  fitOnDisk,
  historyBudgetBytes,
  historyBudgetWhileRejecting,
  reserveBytes,
  wantsReserveFile,
  warningBytes,
  type DiskUsage,
  type WriteClass,
} from './disk-budget.ts'
import { createWaitingWrites, type Admitted, type Fit, type WaitingWrites } from './quota-wait-queue.ts'
import type { Storage } from './storage.ts'
import { createWarnings, mebibytes, type StorageWarnings, type WarningHost } from './warnings.ts'

const POLL_MS = 5_000
/** Less than this is not worth a checkpoint for a write that waits for room. */
const MIN_FLUSHED_BYTES = 1_048_576
/** The measurement of the free disk is exact again once it has been sampled this long after the last write. */
const SETTLE_MS = 1_200
/** A checkpoint that takes this long means a hung disk, not load. */
const STUCK_MS = 10_000
/** A rejected write shortens the history for this long. */
const REJECTING_MS = 2 * POLL_MS
/** A warning can come again after the available space has been this many times its threshold. */
const HYSTERESIS_FACTOR = 5 / 4

export type GuardedSpace = {
  readonly compactor: Compactor
  /** Called every few seconds. */
  readonly check: () => void
}

export class StorageGuard {
  readonly defragmenter: Defragmenter
  readonly deletions: DeletionGate
  readonly #world: World
  readonly #storage: Storage
  readonly #spaces = new Set<GuardedSpace>()
  readonly #warnings: StorageWarnings
  /** A write must not wait behind one that needs more room. */
  readonly #waiting: Readonly<Record<WriteClass, WaitingWrites>>
  readonly #reserving: Task
  readonly #stopListening: () => void
  #waitingCount = 0
  #isCompacting = false
  #inFlightBytes = 0
  #ordinaryInFlight = 0
  #lastWriteMs = Number.NEGATIVE_INFINITY
  /** Since when the engine has kept every replica from applying entries. */
  #pressureSinceMs: number | undefined
  /** The last rejected write, until such a write fits. */
  #rejected: { readonly costBytes: number; readonly atMs: number; readonly supersededBytes: number } | undefined

  constructor(host: WarningHost & { readonly storage: Storage }, tasks: Tasks) {
    const { world, storage } = host
    this.#world = world
    this.#storage = storage
    this.#warnings = createWarnings(host)
    this.defragmenter = new Defragmenter(world, storage)
    const createQueue = (writeClass: WriteClass): WaitingWrites =>
      createWaitingWrites(world, {
        checkFit: (costBytes, done) => done(this.#fit(costBytes, writeClass)),
        makeRoom: (isFull) => this.compactForDisk() || this.#awaitsStorage(isFull),
        flush: (done) => this.#flush(done),
        refuse: (costBytes, done) => done(this.#refuse(costBytes)),
        busy: failure('disk-full', 'the write does not fit on the disk of this server yet'),
      })
    this.#waiting = {
      ordinary: createQueue('ordinary'),
      claimed: createQueue('claimed'),
      shrinking: createQueue('shrinking'),
    }
    this.deletions = new DeletionGate(world, {
      storage,
      inFlightBytes: () => this.#inFlightBytes,
      makeRoom: () => this.compactForDisk() || this.#awaitsStorage(false),
      flush: (done) => this.#flush(done),
    })
    this.#reserving = tasks.begin({
      name: 'reserve-disk',
      everyMs: UNTIL_WOKEN,
      step: (ended) => this.#adjustReserve(ended),
    })
    tasks.begin({ name: 'check-storage', everyMs: POLL_MS, step: (ended) => this.#poll(ended) })
    const check = (): void => this.#checkDisk()
    const onEnginePressure = (isUnderPressure: boolean): void => {
      this.#pressureSinceMs = isUnderPressure ? world.clock.monotonicMs() : undefined
      check()
    }
    this.#stopListening = storage.listen({ onLogFull: check, onEnginePressure, onEngineDurable: check })
  }

  /** Guards a space until the returned function is called. */
  add(space: GuardedSpace): () => void {
    this.#spaces.add(space)
    return () => void this.#spaces.delete(space)
  }

  /** Admission check for a write that adds `costBytes`. It may wait for a compaction or a checkpoint. */
  admit(costBytes: number, done: Admitted, writeClass: WriteClass = 'ordinary'): void {
    if (costBytes === 0) return done(undefined)
    if (writeClass === 'ordinary') return this.admitInOrder(costBytes, done)
    // These are how room is made, so they are not throttled while it is tight.
    return this.isFullFor(costBytes, writeClass) ? this.#waiting[writeClass].add(costBytes, done) : done(undefined)
  }

  isFullFor(costBytes: number, writeClass: WriteClass): boolean {
    return this.#fit(costBytes, writeClass) === 'full'
  }

  /** Whether even the smallest ordinary write is throttled or rejected. */
  isTight(): boolean {
    return this.#fit(1) !== 'well'
  }

  /** The same, but a write that adds nothing does not overtake the waiting ones either. It is never rejected. */
  admitInOrder(costBytes: number, done: Admitted): void {
    if (this.#waitingCount === 0 && this.#fit(costBytes) === 'well') return done(undefined)
    this.#waitingCount++
    return this.#waiting.ordinary.add(costBytes, (refusal) => {
      this.#waitingCount--
      done(costBytes === 0 ? undefined : refusal)
    })
  }

  /** Counts an admitted write until it calls the returned callback, so that a burst cannot overrun the reserve. */
  track<T>(costBytes: number, done: Done<T>, writeClass: WriteClass = 'ordinary'): Done<T> {
    if (costBytes === 0) return done
    // Workers keep writing to a full disk. If rejections waited for them to settle, none would come.
    const isOrdinary = writeClass === 'ordinary'
    this.#inFlightBytes += costBytes
    if (isOrdinary) this.#ordinaryInFlight++
    return (result) => {
      this.#inFlightBytes -= costBytes
      if (isOrdinary) {
        this.#ordinaryInFlight--
        this.#lastWriteMs = this.#world.clock.monotonicMs()
      }
      done(result)
    }
  }

  /** Why no replica of this server can apply entries, and so answer a read after a write. Undefined if they can. */
  whyApplyingIsStuck(): string | undefined {
    if (this.#pressureSinceMs === undefined) return undefined
    if (this.#storage.engine.isDiskFull()) return 'cannot apply writes: the disk is full'
    const isHung = this.#world.clock.monotonicMs() - this.#pressureSinceMs >= STUCK_MS
    return isHung ? 'cannot apply writes: a checkpoint of the database does not finish' : undefined
  }

  isFilling(): boolean {
    const usage = this.#storage.diskUsage()
    return usage !== undefined && Number.isFinite(historyBudgetBytes(usage))
  }

  /** Starts a scan or a compaction if the history exceeds its share of the disk. Returns whether one is running. */
  compactForDisk(): boolean {
    const budgetBytes = this.#historyBudgetBytes()
    // Every checkpoint asks, and most disks have room.
    if (budgetBytes === Number.POSITIVE_INFINITY && !this.#isCompacting) return false
    this.#isCompacting = Compactor.fitIntoDisk(
      Array.from(this.#spaces, ({ compactor }) => compactor),
      budgetBytes,
    )
    return this.#isCompacting
  }

  /** Reports a compaction that a disk has forced. */
  onCompacted(name: string, revision: number): void {
    this.#world.diagnostics.log('info', 'history-cleared', { space: name, to: revision, why: 'disk' })
    const what = `history is compacted early to fit the disk, first in the space ${name} up to revision ${revision}`
    this.#warnings.raise('history-shortened', `${what}. Undo and watches reach less far back than with a larger disk.`)
  }

  close(): void {
    this.#stopListening()
    this.deletions.close()
    for (const queue of Object.values(this.#waiting)) queue.close()
  }

  #fit(costBytes: number, writeClass: WriteClass = 'ordinary'): Fit {
    if (costBytes === 0) return 'well'
    const usage = this.#storage.diskUsage()
    this.defragmenter.onMeasured()
    // A write counts twice, for the WAL and the database. A delete's cost is only in the database.
    const inFlightBytes = this.#inFlightBytes + this.deletions.inFlightBytes / 2
    return usage === undefined ? 'well' : fitOnDisk(usage, costBytes, inFlightBytes, writeClass)
  }

  /** Whether earlier writes may still take room that a checkpoint and a truncation of the WAL will give back. */
  #awaitsStorage(isFull: boolean): boolean {
    const { engine, log } = this.#storage
    if (engine.dirtyBytes() > MIN_FLUSHED_BYTES) return true
    if (!isFull) return false
    const isSettled = this.#ordinaryInFlight === 0 && this.#world.clock.monotonicMs() >= this.#lastWriteMs + SETTLE_MS
    return !isSettled || log.sizeBytes() > log.budgetBytes()
  }

  #flush(done: () => void): void {
    // A checkpoint without dirty bytes does neither.
    this.#storage.trimLog()
    this.#checkDisk()
    this.#storage.engine.checkpoint(() => done())
  }

  #historyBudgetBytes(): number {
    const usage = this.defragmenter.isMeasurementStale() ? undefined : this.#storage.diskUsage()
    if (usage === undefined) return Number.POSITIVE_INFINITY
    const budgetBytes = Math.min(historyBudgetBytes(usage), this.#budgetWhileRejecting(usage))
    if (this.#storage.engine.sizeBytes() < budgetBytes) return Number.POSITIVE_INFINITY
    // A snapshot's second copy goes soon, and must cost no history.
    return this.#storage.engine.stats().hasTransientData === true ? Number.POSITIVE_INFINITY : budgetBytes
  }

  #budgetWhileRejecting(usage: DiskUsage): number {
    const rejected = this.#rejected
    // Under a snapshot, a compaction frees nothing.
    if (rejected === undefined || usage.arePagesPinned) return Number.POSITIVE_INFINITY
    if (this.#world.clock.monotonicMs() >= rejected.atMs + REJECTING_MS) return Number.POSITIVE_INFINITY
    // The history of a later mistake has rejected no write, and an undo needs it.
    if (this.#supersededBytes() > rejected.supersededBytes + reserveBytes(usage) / 2) return Number.POSITIVE_INFINITY
    return historyBudgetWhileRejecting(usage)
  }

  #poll(ended: StepDone): void {
    // Without writes there is no checkpoint, while other programs may still fill the disk.
    this.#storage.trimLog()
    this.#checkDisk()
    this.defragmenter.runIfNeeded()
    for (const { check } of this.#spaces) check()
    ended()
  }

  #checkDisk(): void {
    const usage = this.#storage.diskUsage()
    if (this.#rejected !== undefined && this.#fit(this.#rejected.costBytes) !== 'full') this.#rejected = undefined
    if (usage !== undefined) this.#warnIfFilling(usage)
    if (this.#storage.isFull()) this.#warnOfFullDisk()
    if (this.#wantedReserveBytes() > 0 !== this.#storage.reserve.sizeBytes > 0) this.#reserving.wake()
    this.compactForDisk()
  }

  #wantedReserveBytes(): number {
    const usage = this.#storage.diskUsage()
    return usage !== undefined && !this.#storage.isFull() && wantsReserveFile(usage) ? reserveBytes(usage) : 0
  }

  #adjustReserve(ended: StepDone): void {
    const { reserve } = this.#storage
    const wantedBytes = this.#wantedReserveBytes()
    if (wantedBytes > 0 && reserve.sizeBytes === 0) reserve.create(wantedBytes, ended)
    else if (wantedBytes === 0 && reserve.sizeBytes > 0) reserve.release(ended)
    else ended(ok())
  }

  #warnIfFilling(usage: DiskUsage): void {
    const leftBytes = availableBytes(usage)
    if (leftBytes < warningBytes(usage)) {
      const left = `${mebibytes(leftBytes)} of ${mebibytes(usage.sizeBytes)} are left`
      const advice = 'Enlarge it, delete data, or shorten the retention of history if you have set one.'
      this.#warnings.raise('disk-filling', `the disk of the data directory is filling: ${left}. ${advice}`)
    } else if (leftBytes > warningBytes(usage) * HYSTERESIS_FACTOR && !this.#storage.isFull()) {
      this.#warnings.clear('disk-filling')
      if (this.#rejected === undefined) this.#warnings.clear('disk-full')
    }
  }

  #warnOfFullDisk(): void {
    this.#warnings.raise(
      'disk-full',
      'the disk of the data directory is full: this server rejects writes until there is room',
    )
  }

  #refuse(costBytes: number): Failure {
    this.#rejected = { costBytes, atMs: this.#world.clock.monotonicMs(), supersededBytes: this.#supersededBytes() }
    this.#checkDisk()
    this.#warnOfFullDisk()
    const [pin] = this.#compactableSpaces().flatMap((space) => space.pin() ?? [])
    const reasons = [
      `cannot write: the disk of this server is full, ${PHRASE.diskReserve}`,
      ...(pin === undefined ? [] : [describePin(pin)]),
      ...(this.#storage.diskUsage()?.arePagesPinned === true ? ['a backup or snapshot holds its free pages'] : []),
    ]
    return fullFailure('disk-reserve', reasons.join('; '))
  }

  #compactableSpaces(): readonly Compactor[] {
    return Array.from(this.#spaces, ({ compactor }) => compactor).filter((space) => space.yieldsToDisk())
  }

  #supersededBytes(): number {
    return this.#compactableSpaces().reduce((sum, space) => sum + space.supersededBytes(), 0)
  }
}
