/**
 * The only code by which a server compacts history on its own. It gathers the facts of one space, asks
 * `compaction-policy.ts`, and proposes an ordinary compaction, one at a time. Backups read a snapshot, and are unaffected.
 */
import { invariant, type Failure } from '../../../platform/base/index.ts'
import { FIRST_POLL_MS, type Uptime } from '../../../platform/tasks/index.ts'
import type { Timer, World } from '../../../platform/world/index.ts'
import type { HistoryPin } from '../../../protocol/wire/index.ts'
import type { HistorySizes, OversizedSnapshot, Replica } from '../../../replication/replica/index.ts'
import { createChangeCounter } from './change-counter.ts'
import { decideCompaction, isMostlyGarbage, isPressed } from './compaction-policy.ts'
import type { Compaction, DiskFacts, HistoryFacts, QuotaFacts, SnapshotFacts } from './compaction-policy.ts'
import { LastMinute, periodicRetention, revisionRetention, type RetentionClock } from './history-ages.ts'

/** How much history is retained: a period, or a number of revisions. */
export type AutoCompaction =
  | { readonly mode: 'periodic'; readonly retentionMs: number }
  | { readonly mode: 'revision'; readonly revisions: number }

const POLL_MS = 5_000
const RETENTION_POLL_MS = 30_000
/** Minimum interval between the checks that writes trigger. */
const MIN_INTERVAL_MS = 100
const GARBAGE_RETENTION_MS = 3_600_000
/** A deletion supersedes one version, and adds a tombstone that is at most as large. */
const HISTORY_PER_SUPERSEDED_BYTE = 2

export type HistoryRules = {
  readonly retention: AutoCompaction | undefined
  /** Undefined if the retention is binding. */
  readonly limits: { readonly quotaBytes: number; readonly maxChanges?: number | undefined } | undefined
  readonly isShard: boolean
}

type Counter = 'revision' | 'compactedRevision' | 'addedBytes' | 'changeCount'
type Versions = Pick<Replica['store'], Counter | 'supersededBytes' | 'oldVersionsRemovedTo'>
export type HistoryScan = { readonly storedBytes: number; readonly sizes: Pick<HistorySizes, 'between'> }

export type CompactorHost = {
  readonly rules: HistoryRules
  readonly uptime: Uptime
  /** Fetched on each use, because a Raft snapshot or a restore replaces the store. */
  readonly store: () => Versions
  readonly leads: () => boolean
  readonly pin: () => HistoryPin | undefined
  /** The space's size with its history, or 0 if unknown. */
  readonly usedBytes: () => number
  /** An estimate from a sample, of a shard. */
  readonly liveBytes: () => number
  /** Whether a shard's split keeps compacted versions from being removed. */
  readonly isRemovalHeld: () => boolean
  /** False on a learner, whose deploy may yet be undone, and on a follower that is stuck. */
  readonly countsForDisk: () => boolean
  readonly oversizedSnapshots: () => readonly OversizedSnapshot[]
  readonly isVoter: (snapshot: OversizedSnapshot) => boolean
  /** Returns a function that cancels the scan. */
  readonly scan: (done: (scan: HistoryScan) => void) => () => void
  /** Also succeeds if the revision was already compacted. */
  readonly compact: (compaction: Compaction, done: (problem: Failure | undefined) => void) => void
  readonly whenRemoved: (revision: number, callback: () => void) => void
  /** Called after a compaction that a disk has forced, this server's or a follower's. */
  readonly onShortened: (revision: number) => void
  /** Called with undefined while no follower rejects snapshots. */
  readonly onSnapshotTooLarge: (snapshot: OversizedSnapshot | undefined) => void
  /** Called after each scan, which may have changed what the disk calls for. */
  readonly onScanned: () => void
}

type State =
  | { readonly type: 'idle' | 'proposing' | 'removing' | 'closed' }
  | { readonly type: 'scanning'; readonly cancel: () => void }

/** A scan, and the store's counters at its start. */
type DatedScan = HistoryScan &
  Pick<Versions, 'compactedRevision'> & { readonly store: object; readonly supersededBytes: number }
type Occasion = Pick<HistoryFacts, 'retention' | 'garbage' | 'disk' | 'snapshot'> & Partial<Pick<QuotaFacts, 'demand'>>

/** What a space adds to the history on its disk, without what a pin protects. */
type DiskShare = Pick<DiskFacts, 'measuredBytes' | 'unmeasuredBytes' | 'halfwayRevision'>

function retentionClockOf({ rules, uptime }: CompactorHost): RetentionClock | undefined {
  const { retention, isShard, limits } = rules
  if (retention?.mode === 'periodic') return periodicRetention(uptime, retention.retentionMs)
  if (retention?.mode === 'revision') return revisionRetention(uptime, retention.revisions)
  return isShard && limits !== undefined ? periodicRetention(uptime, GARBAGE_RETENTION_MS) : undefined
}

export class Compactor {
  readonly #world: Pick<World, 'clock' | 'diagnostics'>
  readonly #host: CompactorHost
  /** Of the retention, or else of a shard's garbage. */
  readonly #ages: RetentionClock | undefined
  readonly #lastMinute = new LastMinute()
  readonly #changes = createChangeCounter()
  readonly #handledSnapshots = new WeakSet<OversizedSnapshot>()
  #state: State = { type: 'idle' }
  #timer: Timer | undefined
  #lastScan: DatedScan | undefined
  #garbageFoundAtRevision = 0
  #pressedSinceMs: number | undefined
  /** The store's counters when the quota last took all that it could. */
  #exhaustedAt: Pick<Versions, 'revision' | 'addedBytes'> | undefined
  #checkedMs = Number.NEGATIVE_INFINITY

  constructor(world: Pick<World, 'clock' | 'diagnostics'>, host: CompactorHost) {
    this.#world = world
    this.#host = host
    this.#ages = retentionClockOf(host)
    const hasLimits = host.rules.limits !== undefined
    if (!hasLimits && this.#ages === undefined) return
    const pollMs = Math.min(hasLimits ? POLL_MS : RETENTION_POLL_MS, this.#ages?.everyMs ?? Infinity)
    this.#sample()
    this.#pollAfter(hasLimits ? pollMs : Math.min(pollMs, FIRST_POLL_MS), pollMs)
  }

  /**
   * Compacts the histories of all spaces on one disk into its budget, one scan or compaction at a time. Any replica
   * proposes that, so the smallest disk decides. Returns whether one is running.
   */
  static fitIntoDisk(all: readonly Compactor[], budgetBytes: number): boolean {
    const spaces = all.filter((space) => space.yieldsToDisk() && !space.#host.isRemovalHeld())
    const isRunning = (): boolean => spaces.some((space) => space.#isBusy())
    if (budgetBytes === Number.POSITIVE_INFINITY || isRunning()) return isRunning()
    // The budget is too low until the last compaction has freed its pages.
    const removing = spaces.find((space) => space.#hasUnremovedVersions())
    if (removing !== undefined) {
      removing.#awaitRemoval(removing.#host.store().compactedRevision, () => undefined)
      return isRunning()
    }
    const shares = spaces.map((space) => space.#diskShare())
    const sum = (field: keyof DiskShare): number => shares.reduce((total, share) => total + share[field], 0)
    const most = (field: keyof DiskShare): number =>
      shares.reduce((best, share, i) => (share[field] > (shares[best]?.[field] ?? 0) ? i : best), 0)
    const totals = { budgetBytes, measuredBytes: sum('measuredBytes'), unmeasuredBytes: sum('unmeasuredBytes') }
    const [largest, leastKnown] = [most('measuredBytes'), most('unmeasuredBytes')]
    for (const i of new Set([largest, leastKnown])) {
      const [space, share] = [spaces[i], shares[i]]
      const rank = { isLargest: i === largest, isLeastKnown: i === leastKnown }
      if (space !== undefined && share !== undefined) space.#check({ disk: { ...share, ...totals, ...rank } })
    }
    return isRunning()
  }

  /** Whether this server's disk may shorten the history. */
  yieldsToDisk(): boolean {
    return this.#host.rules.limits !== undefined && this.#host.countsForDisk()
  }

  pin(): HistoryPin | undefined {
    return this.#host.pin()
  }

  supersededBytes(): number {
    return this.#host.store().supersededBytes()
  }

  /** Call it when the space has grown. */
  compactIfDue(): void {
    const nowMs = this.#world.clock.monotonicMs()
    if (nowMs - this.#checkedMs < MIN_INTERVAL_MS) return
    this.#checkedMs = nowMs
    this.#check({})
  }

  /** Compacts for writes that wait for the quota, and returns whether that is running. `isFull`: they would be rejected. */
  makeRoom(isFull: boolean = false): boolean {
    return this.#check({ demand: isFull ? 'full' : 'waiting' })
  }

  /** Call it every few seconds. */
  checkSnapshots(): void {
    if (this.#host.oversizedSnapshots().length === 0) this.#host.onSnapshotTooLarge(undefined)
    else this.#checkSnapshot(undefined)
  }

  close(): void {
    if (this.#state.type === 'scanning') this.#state.cancel()
    this.#state = { type: 'closed' }
    this.#timer?.cancel()
  }

  #isBusy(): boolean {
    return this.#state.type !== 'idle' && this.#state.type !== 'closed'
  }

  #hasUnremovedVersions(): boolean {
    const store = this.#host.store()
    return store.oldVersionsRemovedTo() < store.compactedRevision
  }

  #pollAfter(delayMs: number, pollMs: number): void {
    this.#timer = this.#world.clock.setTimer(delayMs, () => {
      this.#pollAfter(pollMs, pollMs)
      this.#sample()
      const age = this.#ages?.poll(this.#host.store(), pollMs)
      this.#check(
        this.#host.rules.retention === undefined ? { garbage: age && this.#withGarbage(age) } : { retention: age },
      )
    })
  }

  #sample(): void {
    const store = this.#host.store()
    this.#lastMinute.sample(store.revision, this.#world.clock.monotonicMs())
    if (this.#host.rules.limits?.maxChanges !== undefined) this.#changes.sample(store)
  }

  #withGarbage(age: NonNullable<HistoryFacts['retention']>): HistoryFacts['garbage'] {
    const { rules, usedBytes, liveBytes } = this.#host
    const { revision, compactedRevision } = this.#host.store()
    const mayCompact = age.isIntervalOver && age.expiredRevision > Math.max(1, compactedRevision)
    if (mayCompact && isMostlyGarbage(rules.limits?.quotaBytes ?? Infinity, usedBytes(), liveBytes))
      this.#garbageFoundAtRevision = revision
    return { ...age, foundAtRevision: this.#garbageFoundAtRevision }
  }

  #quotaFacts(demand: QuotaFacts['demand']): QuotaFacts | undefined {
    const { limits } = this.#host.rules
    if (limits === undefined) return undefined
    const { revision, compactedRevision, addedBytes } = this.#host.store()
    const nowMs = this.#world.clock.monotonicMs()
    const minuteOldRevision = this.#lastMinute.revisionBefore(nowMs)
    const hasTooManyChanges =
      this.#changes.between(compactedRevision, minuteOldRevision) >= (limits.maxChanges ?? Infinity)
    const use = { limitBytes: limits.quotaBytes, usedBytes: this.#host.usedBytes(), demand, hasTooManyChanges }
    this.#pressedSinceMs = isPressed(use) ? (this.#pressedSinceMs ?? nowMs) : undefined
    const exhausted = this.#exhaustedAt
    // Lower counters are those of a store that a Raft snapshot has brought.
    const isSameStore = exhausted !== undefined && exhausted.revision <= revision && exhausted.addedBytes <= addedBytes
    return {
      ...use,
      minuteOldRevision,
      pressedForMs: nowMs - (this.#pressedSinceMs ?? nowMs),
      writtenSinceExhaustedBytes: isSameStore ? addedBytes - exhausted.addedBytes : Infinity,
    }
  }

  #diskShare(): DiskShare {
    const store = this.#host.store()
    const scan = this.#lastScan
    if (scan?.store !== store) return { measuredBytes: 0, unmeasuredBytes: Infinity, halfwayRevision: 0 }
    const { sizeBytes, halfway } = scan.sizes.between(store.compactedRevision, this.pin()?.revision ?? store.revision)
    const unmeasuredBytes = (store.supersededBytes() - scan.supersededBytes) * HISTORY_PER_SUPERSEDED_BYTE
    return { measuredBytes: sizeBytes, unmeasuredBytes, halfwayRevision: halfway }
  }

  /** Only a scan that has just finished knows the snapshot's size. */
  #checkSnapshot(scan: SnapshotFacts['scan']): void {
    // The first attempt may meet a follower that has just started, and has yet to truncate its WAL.
    const snapshot = this.#host
      .oversizedSnapshots()
      .find((each) => each.isRepeated && !this.#handledSnapshots.has(each))
    if (snapshot === undefined || this.#state.type !== 'idle') return
    const facts = { roomBytes: snapshot.roomBytes, isForVoter: this.#host.isVoter(snapshot), scan }
    const { compaction, needsScan, isSnapshotTooLarge } = decideCompaction(this.#factsOn({ snapshot: facts }))
    // A scan would count versions that are about to be removed as live data.
    if (needsScan) return this.#host.isRemovalHeld() || this.#hasUnremovedVersions() ? undefined : this.#scan()
    this.#handledSnapshots.add(snapshot)
    if (isSnapshotTooLarge) this.#host.onSnapshotTooLarge(snapshot)
    if (compaction !== undefined) this.#compact(compaction, () => this.#handledSnapshots.delete(snapshot))
  }

  #factsOn({ demand = 'none', ...occasion }: Occasion): HistoryFacts {
    const host = this.#host
    const { revision, compactedRevision } = host.store()
    return {
      revision,
      compactedRevision,
      pinnedRevision: host.pin()?.revision,
      leads: host.leads(),
      isShard: host.rules.isShard,
      isRetentionBinding: host.rules.limits === undefined,
      quota: this.#quotaFacts(demand),
      ...occasion,
    }
  }

  /** Starts what the policy calls for. Returns whether a compaction is running, or has just run. */
  #check(occasion: Occasion): boolean {
    const { type } = this.#state
    if (type !== 'idle' && type !== 'scanning') return type !== 'closed'
    const { compaction, needsScan } = decideCompaction(this.#factsOn(occasion))
    if (compaction !== undefined) this.#compact(compaction)
    else if (needsScan && type === 'idle') this.#scan()
    return compaction !== undefined
  }

  #scan(): void {
    invariant(this.#state.type === 'idle', 'history-scan-begins-idle')
    const store = this.#host.store()
    const start = { store, supersededBytes: store.supersededBytes(), compactedRevision: store.compactedRevision }
    const cancel = this.#host.scan((scan) => {
      this.#state = { type: 'idle' }
      this.#lastScan = { ...start, ...scan }
      const isCurrent = this.#host.store() === store && store.compactedRevision === start.compactedRevision
      if (isCurrent) this.#checkSnapshot(scan)
      this.#host.onScanned()
    })
    this.#state = { type: 'scanning', cancel }
  }

  #compact(compaction: Compaction, onFailed?: () => void): void {
    const { revision, reason } = compaction
    invariant(this.#state.type === 'idle' || this.#state.type === 'scanning', 'one-compaction-at-a-time')
    invariant(this.#host.rules.limits !== undefined || reason === 'retention', 'retention-is-binding', reason)
    const { diagnostics } = this.#world
    const store = this.#host.store()
    const before = { from: Math.max(1, store.compactedRevision), usedBytes: this.#host.usedBytes() }
    const isByAge = reason === 'retention' || reason === 'garbage'
    if (reason === 'quota')
      this.#exhaustedAt =
        compaction.isExhaustive === true ? { revision: store.revision, addedBytes: store.addedBytes } : undefined
    // A write that waits cannot wait for a scan too.
    if (this.#state.type === 'scanning') this.#state.cancel()
    this.#state = { type: 'proposing' }
    this.#host.compact(compaction, (problem) => {
      if (this.#state.type === 'closed') return undefined
      this.#state = { type: 'idle' }
      if (problem !== undefined) {
        const { code, message } = problem
        this.#exhaustedAt = undefined
        onFailed?.()
        if (isByAge) return diagnostics.log('warn', 'auto-compaction', { revision, code, message })
        return diagnostics.log('warn', 'history-not-cleared', { to: revision, code, message })
      }
      if (isByAge) {
        this.#ages?.onCompacted()
        return diagnostics.log('info', 'auto-compaction', { revision })
      }
      const isForDisk = reason === 'disk' || reason === 'snapshot'
      if (isForDisk) this.#host.onShortened(revision)
      return this.#awaitRemoval(revision, () => {
        const after = { usedAfterBytes: this.#host.usedBytes(), limitBytes: this.#host.rules.limits?.quotaBytes ?? 0 }
        if (!isForDisk) diagnostics.log('info', 'history-cleared', { ...before, to: revision, ...after })
        this.#pressedSinceMs = undefined
        this.#check({})
      })
    })
  }

  #awaitRemoval(revision: number, then: () => void): void {
    this.#state = { type: 'removing' }
    this.#host.whenRemoved(revision, () => {
      if (this.#state.type === 'closed') return
      this.#state = { type: 'idle' }
      then()
    })
  }
}
