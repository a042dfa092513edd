/**
 * Auto-compaction. `periodic` retains `retentionMs` of history: it samples the revision ten times per interval, and
 * compacts every `retentionMs` or every hour if that is shorter. `revision` retains the last `revisions`, checked every
 * five minutes. It uses the monotonic clock, so wall clock jumps compact nothing.
 *
 * All servers sample, and the leader proposes. A restart loses the samples, so a follower proposes a periodic compaction
 * that is overdue: otherwise a leader that restarts more often than `retentionMs` would let the history grow for ever.
 * Source: etcd 3.4 `etcdserver/api/v3compactor` (periodic.go, revision.go).
 */
import type { Failure } from '../../../platform/base/index.ts'
import type { Timer, World } from '../../../platform/world/index.ts'

/** How much history is retained: a period, or a number of revisions. */
export type AutoCompaction =
  | { readonly mode: 'periodic'; readonly retentionMs: number }
  | { readonly mode: 'revision'; readonly revisions: number }

export type CompactorHost = {
  readonly leads: () => boolean
  readonly revision: () => number
  readonly compactedRevision: () => number
  /** The oldest revision that a history pin protects, if any. */
  readonly pinned?: () => number | undefined
  /** Whether replicas check the pins when they apply a compaction. A follower's own view of them may be stale. */
  readonly arePinsEnforced: () => boolean
  /** Can put off a compaction that is due. */
  readonly isWanted?: (revision: number) => boolean
  /** Compacts history before `revision`. Also succeeds if it was already compacted. */
  readonly compact: (revision: number, done: (problem: Failure | undefined) => void) => void
}

const HOUR_MS = 3_600_000
/** How often periodic compaction samples the current revision within one compaction interval. */
const SAMPLES_PER_INTERVAL = 10
/** A leader that compacts on time is never this many samples behind the retention. */
const OVERDUE_SAMPLES = SAMPLES_PER_INTERVAL + 2
const REVISION_CHECK_MS = 300_000

/** Compacts regularly until the returned function is called. */
export function startCompactor(world: World, options: AutoCompaction, host: CompactorHost): () => void {
  const policy =
    options.mode === 'periodic' ? periodic(world, options.retentionMs, host) : byRevision(options.revisions, host)
  let timer: Timer | undefined
  const scheduleNext = (): void => {
    timer = world.clock.setTimer(policy.everyMs, () => {
      policy.compactIfDue((revision, kept) => {
        // The compaction stays due, and so follows soon after the pin's release.
        if (revision > (host.pinned?.() ?? revision)) return
        if (host.isWanted?.(revision) === false) return
        host.compact(revision, (problem) => {
          const errorFields = problem === undefined ? {} : { code: problem.code, message: problem.message }
          world.diagnostics.log(problem === undefined ? 'info' : 'warn', 'auto-compaction', {
            revision,
            ...errorFields,
          })
          if (problem === undefined) kept()
        })
      })
      scheduleNext()
    })
  }
  scheduleNext()
  return () => timer?.cancel()
}

type CompactionPolicy = {
  readonly everyMs: number
  /** Calls `compact` if a compaction is due. `compact` calls `done` on success. */
  readonly compactIfDue: (compact: (revision: number, done: () => void) => void) => void
}

function periodic(world: World, retentionMs: number, host: CompactorHost): CompactionPolicy {
  const { leads, revision, compactedRevision, arePinsEnforced } = host
  const intervalMs = Math.min(retentionMs, HOUR_MS)
  const everyMs = intervalMs / SAMPLES_PER_INTERVAL
  /** Number of revision samples that span `retentionMs`. */
  const kept = Math.floor(retentionMs / everyMs) + 1
  let revisions: number[] = [revision()]
  let lastMs = world.clock.monotonicMs()
  /** The first compaction waits for a full retention period. */
  let waitMs = retentionMs
  return {
    everyMs,
    compactIfDue(compact) {
      const target = revisions.at(-kept) ?? revisions[0] ?? 0
      const overdue = revisions.at(-kept - OVERDUE_SAMPLES)
      const isOverdue = overdue !== undefined && compactedRevision() < overdue && arePinsEnforced()
      const nowMs = world.clock.monotonicMs()
      // Allow half a sampling period of slack, so that a timer firing slightly early does not postpone the compaction.
      const isDue = nowMs - lastMs >= waitMs - everyMs / 2
      revisions = [...revisions, revision()].slice(-kept - OVERDUE_SAMPLES)
      if (!isDue || !(leads() || isOverdue)) return
      compact(target, () => {
        lastMs = nowMs
        waitMs = intervalMs
      })
    },
  }
}

function byRevision(retainedRevisions: number, { leads, revision }: CompactorHost): CompactionPolicy {
  let lastCompacted = 0
  return {
    everyMs: REVISION_CHECK_MS,
    compactIfDue(compact) {
      const target = revision() - retainedRevisions
      if (!leads() || target <= 0 || target === lastCompacted) return
      compact(target, () => {
        lastCompacted = target
      })
    },
  }
}
