/**
 * Auto-compaction. `periodic` retains `retentionMs` of history: it samples the revision ten times per interval, and
 * compacts every `retentionMs` or every hour if that is shorter. `revision` retains the last `revisions`, checked every
 * five minutes. Both count the space's uptime, so a wrong clock compacts nothing, and a restart delays nothing.
 *
 * Below the feature level of the stored uptime, a restart loses a server's samples. A follower then proposes a periodic
 * compaction that is overdue, or a leader that restarts more often than `retentionMs` would let the history grow for ever.
 * Source: etcd 3.4 `etcdserver/api/v3compactor` (periodic.go, revision.go).
 */
import type { Failure } from '../../../platform/base/index.ts'
import type { Timer, World } from '../../../platform/world/index.ts'
import { revisionOlderThan, sampleRevision, type Uptime, FIRST_POLL_MS } from '../../../platform/tasks/index.ts'

/** How much history is retained: a period, or a number of revisions. */
export type AutoCompaction =
  | { readonly mode: 'periodic'; readonly retentionMs: number }
  | { readonly mode: 'revision'; readonly revisions: number }

export type CompactorHost = {
  readonly uptime: Uptime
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
/** Samples are stored, so a retention of more than two days has fewer for each interval. */
const MAX_SAMPLES = 500
const POLL_MS = 30_000
const REVISION_CHECK_MS = 300_000

/** Compacts regularly until the returned function is called. */
export function startCompactor(world: World, options: AutoCompaction, host: CompactorHost): () => void {
  const policy = options.mode === 'periodic' ? periodic(options.retentionMs, host) : byRevision(options.revisions, host)
  let timer: Timer | undefined
  const scheduleNext = (pollMs: number): void => {
    timer = world.clock.setTimer(Math.min(policy.everyMs, pollMs), () => {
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
      scheduleNext(POLL_MS)
    })
  }
  scheduleNext(FIRST_POLL_MS)
  return () => timer?.cancel()
}

type CompactionPolicy = {
  readonly everyMs: number
  /** Calls `compact` if a compaction is due. `compact` calls `done` on success. */
  readonly compactIfDue: (compact: (revision: number, done: () => void) => void) => void
}

function periodic(retentionMs: number, host: CompactorHost): CompactionPolicy {
  const { uptime, leads, revision, compactedRevision, arePinsEnforced } = host
  const intervalMs = Math.min(retentionMs, HOUR_MS)
  const everyMs = Math.max(intervalMs / SAMPLES_PER_INTERVAL, retentionMs / MAX_SAMPLES)
  /** A leader that compacts on time leaves no history of this age. */
  const overdueMs = retentionMs + intervalMs + 2 * everyMs
  /** A poll that comes slightly early must not postpone a sample or a compaction until the next one. */
  const slackMs = Math.min(everyMs, POLL_MS) / 2
  return {
    everyMs,
    compactIfDue(compact) {
      const samples = uptime.timers('retention')
      const pacing = uptime.timers('compaction')
      if (samples === undefined || pacing === undefined) return
      // An empty space is at revision 1.
      const oldestKept = Math.max(1, compactedRevision())
      if (revision() > oldestKept)
        sampleRevision(samples, revision(), { everyMs: everyMs - slackMs, maxAgeMs: overdueMs })
      const target = revisionOlderThan(samples, retentionMs)
      const isDue = target > oldestKept && (pacing.ageMs('periodic') ?? Infinity) >= intervalMs - slackMs
      const isOverdue = revisionOlderThan(samples, overdueMs) > oldestKept && arePinsEnforced()
      if (!isDue || !(leads() || isOverdue)) return
      compact(target, () => pacing.start('periodic', intervalMs))
    },
  }
}

function byRevision(retainedRevisions: number, host: CompactorHost): CompactionPolicy {
  const { uptime, leads, revision, compactedRevision } = host
  return {
    everyMs: REVISION_CHECK_MS,
    compactIfDue(compact) {
      const pacing = uptime.timers('compaction')
      if (pacing === undefined || pacing.wait('revision', REVISION_CHECK_MS) < REVISION_CHECK_MS) return
      const target = revision() - retainedRevisions
      if (!leads() || target <= Math.max(0, compactedRevision())) return
      compact(target, () => pacing.start('revision', REVISION_CHECK_MS))
    },
  }
}
