/**
 * Tells how old a space's revisions are. Retentions count the space's uptime, so a wrong clock compacts nothing, and a
 * restart delays nothing. Source: etcd 3.4 `etcdserver/api/v3compactor` (periodic.go, revision.go).
 */
import { revisionOlderThan, sampleRevision, type Uptime } from '../../../platform/tasks/index.ts'
import type { AgeFacts } from './compaction-policy.ts'

const HOUR_MS = 3_600_000
/** How often a periodic retention samples the current revision within one compaction interval. */
const SAMPLES_PER_INTERVAL = 10
/** Samples are stored, so a retention of more than two days has fewer for each interval. */
const MAX_SAMPLES = 500
const REVISION_CHECK_MS = 300_000
const MINUTE_MS = 60_000

type Revisions = { readonly revision: number; readonly compactedRevision: number }

export type RetentionClock = {
  /** The longest useful interval between two polls. */
  readonly everyMs: number
  /** Call it every `pollMs`. Undefined if another server keeps the timers. */
  readonly poll: (store: Revisions, pollMs: number) => AgeFacts | undefined
  readonly onCompacted: () => void
}

/** Keeps `retentionMs` of history, and compacts at that interval, or hourly if that is shorter. */
export function periodicRetention(uptime: Uptime, retentionMs: number): RetentionClock {
  const intervalMs = Math.min(retentionMs, HOUR_MS)
  const everyMs = Math.max(intervalMs / SAMPLES_PER_INTERVAL, retentionMs / MAX_SAMPLES)
  const overdueMs = retentionMs + intervalMs + 2 * everyMs
  return {
    everyMs,
    poll({ revision, compactedRevision }, pollMs) {
      const samples = uptime.timers('retention')
      const pacing = uptime.timers('compaction')
      if (samples === undefined || pacing === undefined) return undefined
      // A poll that comes slightly early must not postpone a sample or a compaction until the next one.
      const slackMs = pollMs / 2
      if (revision > Math.max(1, compactedRevision))
        sampleRevision(samples, revision, { everyMs: everyMs - slackMs, maxAgeMs: overdueMs })
      return {
        expiredRevision: revisionOlderThan(samples, retentionMs),
        overdueRevision: revisionOlderThan(samples, overdueMs),
        isIntervalOver: (pacing.ageMs('periodic') ?? Infinity) >= intervalMs - slackMs,
      }
    },
    onCompacted: () => uptime.timers('compaction')?.start('periodic', intervalMs),
  }
}

/** Keeps the last `revisions`, and compacts every five minutes. */
export function revisionRetention(uptime: Uptime, revisions: number): RetentionClock {
  return {
    everyMs: REVISION_CHECK_MS,
    poll({ revision }) {
      const waitedMs = uptime.timers('compaction')?.wait('revision', REVISION_CHECK_MS)
      if (waitedMs === undefined) return undefined
      return {
        expiredRevision: revision - revisions,
        overdueRevision: 0,
        isIntervalOver: waitedMs >= REVISION_CHECK_MS,
      }
    },
    onCompacted: () => uptime.timers('compaction')?.start('revision', REVISION_CHECK_MS),
  }
}

/** Finds the revision of a minute ago, from this process's own samples. */
export class LastMinute {
  /** Oldest first, back to the newest one that is a minute old. */
  readonly #samples: { readonly revision: number; readonly atMs: number }[] = []

  sample(revision: number, atMs: number): void {
    const samples = this.#samples
    samples.push({ revision, atMs })
    while (samples.length > 1 && atMs - (samples[1]?.atMs ?? atMs) >= MINUTE_MS) samples.shift()
  }

  /** 0 during the first minute. */
  revisionBefore(nowMs: number): number {
    const [first] = this.#samples
    return first !== undefined && nowMs - first.atMs >= MINUTE_MS ? first.revision : 0
  }
}
