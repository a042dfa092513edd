/**
 * The daily lifecycle task: the leader of the object metadata space applies each bucket's rules and counts its usage,
 * by trusted cluster time. `q/BUCKET` records the last run. A new rule first applies at the next midnight UTC.
 */
import { latin1, ok, type Done } from '../../../platform/base/index.ts'
import {
  bucketExists,
  bucketNameOf,
  BUCKETS,
  decodeCreation,
  encodeCreation,
  putOp,
  range,
  prefixRange,
} from '../../metadata/index.ts'
import type { KeyValue, RequestOp } from '../../../protocol/etcd/index.ts'
import {
  type StepDone,
  type Task,
  type Tasks,
  FIRST_POLL_MS,
  openScanProgress,
  type Uptime,
  type UptimeTimers,
} from '../../../platform/tasks/index.ts'
import type { BucketCounts } from '../../../protocol/wire/index.ts'
import type { World } from '../../../platform/world/index.ts'
import type { S3Error } from '../errors.ts'
import type { OperationContext } from '../context.ts'
import { removeUploads } from '../multipart/cleanup.ts'
import { uploadPrefix } from '../multipart/records.ts'
import { countsKey, encodeCounts } from './bucket-usage.ts'
import { dayKey, DAYS, RULES } from './keys.ts'
import { abortDaysOf, expiryMs, storedRules, type LifecycleTime, type LifecycleRule } from './rules.ts'
import { scanBucket, type Cursor } from './bucket-scan.ts'
import { trustedTimeMs } from './trusted-time.ts'

const TIMEOUT_MS = 15_000
/** How many times per day the lifecycle task checks for buckets that are due for a scan. */
const POLLS_PER_DAY = 1_440

/** A bucket that is due. `version` changes if it is recreated, or gets other rules. */
type DueBucket = { readonly bucket: string; readonly stored: KeyValue | undefined; readonly version: string }
type ScanPosition = { readonly version: string; readonly nowMs: number; readonly cursor: Cursor }

const dayOf = (ms: number, dayMs: number): number => Math.floor(ms / dayMs) * dayMs

/** A put that records today as the bucket's last lifecycle run. */
export const recordRunDayOp = (bucket: string, { nowMs, dayMs }: LifecycleTime): RequestOp =>
  putOp(dayKey(bucket), encodeCreation({ createdMs: dayOf(nowMs, dayMs) }))

/** Decodes a bucket's creation time or last lifecycle run, rounded down to the day. */
function dayIn(value: Uint8Array, dayMs: number): number {
  const recorded = decodeCreation(value)
  return recorded.ok ? dayOf(recorded.value.createdMs, dayMs) : 0
}

export type LifecycleContext = {
  readonly world: Pick<World, 'clock'>
  readonly tasks: Tasks
  readonly uptime: Uptime
  readonly context: OperationContext
  readonly leads: () => boolean
}

export function runLifecycle({ world: { clock }, tasks, uptime, context, leads }: LifecycleContext): Task {
  const { store, dayMs } = context
  const scans = (): UptimeTimers | undefined => uptime.timers('lifecycle-scans')

  const walk = ({ bucket, stored, version }: DueBucket, trustedMs: number, done: Done<void, S3Error>): void => {
    const progress = openScanProgress<ScanPosition>(clock, scans, bucket)
    const saved = progress.saved()
    const resumed = saved?.version === version && saved.nowMs <= trustedMs ? saved : undefined
    const time: LifecycleTime = { nowMs: resumed?.nowMs ?? trustedMs, dayMs }
    const rules = stored === undefined ? [] : storedRules(stored.value)
    let areRulesCurrent = true
    const shouldContinue = (): boolean => areRulesCurrent && leads()
    // A scan can take hours, so changing or deleting a lifecycle rule stops it at the next page.
    const checkRules = (then: () => void): void => {
      if (stored === undefined) return then()
      return store.read([range(stored.key)], clock.monotonicMs() + TIMEOUT_MS, (responses) => {
        if (!responses.ok) return done(responses)
        areRulesCurrent = responses.value[0]?.kvs[0]?.modRevision === stored.modRevision
        return then()
      })
    }
    const pause = (ms: number, then: () => void, reached: Cursor): void => {
      // The newer versions may be deleted before the scan resumes. Counting none only keeps more.
      progress.advance(() => ({ version, nowMs: time.nowMs, cursor: { ...reached, newer: 0 } }))
      clock.setTimer(ms, () => checkRules(then))
    }
    const finish: Done<BucketCounts, S3Error> = (walked) => {
      if (!walked.ok || !shouldContinue()) return done(walked.ok ? ok() : walked)
      return abortUploadsBy(bucket, rules, time, (ended) => {
        if (!ended.ok) return done(ended)
        const counts = putOp(countsKey(bucket), encodeCounts({ ...walked.value, countedMs: time.nowMs }))
        // Record the lifecycle run only if the bucket still exists: it may have been deleted during the scan.
        const request = {
          compare: [bucketExists(bucket)],
          success: [recordRunDayOp(bucket, time), counts],
          failure: [],
        }
        return store.commit(request, { untilMs: clock.monotonicMs() + TIMEOUT_MS, frees: true }, (recorded) => {
          if (recorded.ok) progress.complete()
          done(recorded.ok ? ok() : recorded)
        })
      })
    }
    checkRules(() => scanBucket({ context, bucket, rules, time, shouldContinue, pause }, finish, resumed?.cursor))
  }

  const abortUploadsBy = (
    bucket: string,
    [rule, ...others]: readonly LifecycleRule[],
    time: LifecycleTime,
    done: Done<void, S3Error>,
  ): void => {
    if (rule === undefined) return done(ok())
    const uploadDays = abortDaysOf(rule)
    if (uploadDays === undefined) return abortUploadsBy(bucket, others, time, done)
    const which = {
      prefix: uploadPrefix(bucket) + rule.prefix,
      isOver: ({ createdMs, etag }: { readonly createdMs: number; readonly etag: string }) =>
        etag === '' && time.nowMs >= expiryMs(createdMs, uploadDays, dayMs),
      untilMs: () => clock.monotonicMs() + TIMEOUT_MS,
    }
    return removeUploads(store, which, (ended) => (ended.ok ? abortUploadsBy(bucket, others, time, done) : done(ended)))
  }

  /** Applies the lifecycle rules of the due buckets, one bucket at a time. */
  const walkAll = ([due, ...others]: readonly DueBucket[], ended: StepDone): void => {
    const nowMs = trustedTimeMs(uptime, clock.wallMs(), dayMs)
    if (due === undefined || nowMs === undefined || !leads()) return ended()
    return walk(due, nowMs, (walked) => (walked.ok ? walkAll(others, ended) : ended(walked)))
  }

  const step = (ended: StepDone): void => {
    const nowMs = trustedTimeMs(uptime, clock.wallMs(), dayMs)
    if (nowMs === undefined || !leads()) return ended()
    return store.read(
      [prefixRange(BUCKETS), prefixRange(RULES), prefixRange(DAYS)],
      clock.monotonicMs() + TIMEOUT_MS,
      (responses) => {
        if (!responses.ok) return ended(responses)
        const [buckets, rules, recorded] = responses.value.map(({ kvs }) => kvs)
        // A bucket created today is first scanned tomorrow.
        const days = new Map([
          ...(buckets ?? []).map(({ key, value }) => [bucketNameOf(key), dayIn(value, dayMs)] as const),
          ...(recorded ?? []).map(({ key, value }) => [latin1(key).slice(DAYS.length), dayIn(value, dayMs)] as const),
        ])
        const byBucket = new Map((rules ?? []).map((stored) => [latin1(stored.key).slice(RULES.length), stored]))
        const due = (buckets ?? [])
          .map(({ key, createRevision }) => {
            const bucket = bucketNameOf(key)
            const stored = byBucket.get(bucket)
            const version = `${createRevision}.${stored?.modRevision ?? 0}`
            return { bucket, stored, version, lastRunMs: days.get(bucket) ?? 0 }
          })
          .filter(({ lastRunMs }) => lastRunMs + dayMs <= nowMs)
          // Or restarts could keep the last buckets from ever having their turn.
          .toSorted((a, b) => a.lastRunMs - b.lastRunMs)
        scans()?.keepOnly(due.map(({ bucket }) => bucket))
        return walkAll(due, ended)
      },
    )
  }
  const everyMs = dayMs / POLLS_PER_DAY
  return tasks.begin({ name: 'apply-file-rules', everyMs, firstDelayMs: Math.min(everyMs, FIRST_POLL_MS), step })
}
