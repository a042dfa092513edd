/**
 * Rate limiting algorithms (fixed window, sliding window, token bucket) as pure functions of stored usage and time.
 */
import type { Step } from './cas-updates.ts'

/** How many calls a rate limiter allows, and by which algorithm. */
export type RateLimit = {
  /** The number of calls allowed per window, or the bucket's capacity. */
  readonly limit: number
  /** The window's length, or the time to refill an empty bucket. */
  readonly windowMs: number
  /**
   * - `fixed`: fixed windows, aligned to multiples of `windowMs`. Allows twice the limit across a boundary.
   * - `sliding` (default): no window of this length exceeds the limit. Above a limit of 16, calls are grouped and may
   *   count for up to 1/30 of a window longer.
   * - `bucket`: a token bucket with even refill. Allows a burst after a pause.
   */
  readonly kind?: 'fixed' | 'sliding' | 'bucket'
  /**
   * How subjects are grouped. `name` (default): each string is a subject. `address`: all IPv6 addresses in a /64 are
   * one subject, since one client controls them all.
   */
  readonly by?: 'name' | 'address'
}

/** A rate limiter's decision on one call. */
export type Allowance = {
  /** Whether the call is within the limit. */
  readonly allowed: boolean
  /** How many more calls would be allowed now. */
  readonly remaining: number
  /** How long to wait until a call of this cost can be allowed; 0 if it was allowed. */
  readonly retryAfterMs: number
}

/**
 * A subject's stored usage. `used` counts calls in the window starting at `atMs`.
 * For a token bucket, `used` is the number of tokens missing at `atMs`.
 */
export type Usage = {
  readonly atMs: number
  readonly used: number
  /** Call timestamps, oldest first (sliding window only). */
  readonly times?: readonly number[]
  /** The number of calls grouped under each timestamp in `times` (that of the group's latest call). Default: 1 each. */
  readonly counts?: readonly number[]
}
export type Rule = (use: Usage | undefined, nowMs: number, cost: number) => Step<Usage, Allowance>

/** For rate limits up to this many calls, the sliding window stores each call's timestamp. */
const MAX_EXACT_LIMIT = 16
/** Sliding windows with a large limit group calls into this many sub-windows, to keep the stored value small. */
const SUB_WINDOWS = 32
/** The maximum clock skew expected between application instances. */
const SKEW_MS = 60_000
const ROUNDING = 1e-6

export function ruleOf(rate: RateLimit): Rule {
  const { windowMs, kind = 'sliding' } = rate
  const rule = { fixed, sliding, bucket }[kind](rate)
  // Ignore usage that a fast clock recorded in the future, which would block callers until then.
  return (use, nowMs, cost) =>
    rule(use !== undefined && use.atMs > nowMs + skewOf(windowMs) ? undefined : use, nowMs, cost)
}

function skewOf(windowMs: number): number {
  return Math.min(windowMs, SKEW_MS)
}

function allow(use: Usage, remaining: number): Step<Usage, Allowance> {
  return { next: use, result: { allowed: true, remaining: Math.max(0, Math.floor(remaining)), retryAfterMs: 0 } }
}

function deny(remaining: number, retryAfterMs: number): Step<Usage, Allowance> {
  const allowanceOf = {
    allowed: false,
    remaining: Math.max(0, Math.floor(remaining)),
    retryAfterMs: Math.max(1, Math.ceil(retryAfterMs)),
  }
  return { next: undefined, result: allowanceOf }
}

/** The start of the current window. A client with a faster clock may already have started the next one. */
function windowOf(use: Usage | undefined, nowMs: number, windowMs: number): number {
  return Math.max(Math.floor(nowMs / windowMs) * windowMs, use?.atMs ?? 0)
}

function fixed({ limit, windowMs }: RateLimit): Rule {
  return (use, nowMs, cost) => {
    const atMs = windowOf(use, nowMs, windowMs)
    const used = use?.atMs === atMs ? use.used : 0
    if (used + cost <= limit) return allow({ atMs, used: used + cost }, limit - used - cost)
    return deny(limit - used, atMs + windowMs - nowMs)
  }
}

/** A group of calls in the sliding window log, recorded under one timestamp. */
type UsageRecord = { readonly ms: number; readonly count: number }

/** Sliding window log: counts the calls of the last `windowMs`. */
function sliding({ limit, windowMs }: RateLimit): Rule {
  return (use, nowMs, cost) => {
    const latestMs = nowMs + skewOf(windowMs)
    const recent = recordsOf(use, nowMs, windowMs).filter(({ ms }) => ms > nowMs - windowMs && ms <= latestMs)
    const left = limit - sum(recent)
    if (cost > left) {
      let free = left
      for (const { ms, count } of recent) {
        free += count
        if (free >= cost) return deny(left, ms + windowMs - nowMs)
      }
      return deny(left, windowMs)
    }
    const records = withCalls(recent, Math.floor(nowMs), cost, limit <= MAX_EXACT_LIMIT ? 0 : windowMs / SUB_WINDOWS)
    const atMs = Math.floor(nowMs / windowMs) * windowMs
    const used = sum(records.filter(({ ms }) => ms >= atMs))
    const times = records.map(({ ms }) => ms)
    if (limit <= MAX_EXACT_LIMIT) return allow({ atMs, used, times }, left - cost)
    return allow({ atMs, used, times, counts: records.map(({ count }) => count) }, left - cost)
  }
}

const sum = (records: readonly UsageRecord[]): number => records.reduce((all, { count }) => all + count, 0)

/** Adds calls to the sliding window log, grouped by sub-window of length `partMs`, or individually if that is 0. */
function withCalls(
  records: readonly UsageRecord[],
  ms: number,
  cost: number,
  subWindowMs: number,
): readonly UsageRecord[] {
  const subWindowOf = (record: UsageRecord): number => Math.floor(record.ms / subWindowMs)
  const same =
    subWindowMs === 0 ? undefined : records.find((record) => subWindowOf(record) === Math.floor(ms / subWindowMs))
  const added =
    subWindowMs === 0
      ? Array.from({ length: cost }, () => ({ ms, count: 1 }))
      : [{ ms: Math.max(ms, same?.ms ?? 0), count: cost + (same?.count ?? 0) }]
  return [...records.filter((record) => record !== same), ...added].toSorted((a, b) => a.ms - b.ms)
}

/** Reads the sliding window log. A fixed window stores only a count, so its calls are assumed to be evenly spread. */
function recordsOf(use: Usage | undefined, nowMs: number, windowMs: number): readonly UsageRecord[] {
  if (use === undefined) return []
  const { atMs, used, times, counts } = use
  if (times !== undefined) return times.map((ms, i) => ({ ms, count: counts?.[i] ?? 1 }))
  const spanMs = Math.min(Math.max(0, nowMs - atMs), windowMs)
  const subWindows = Math.min(used, SUB_WINDOWS)
  return Array.from({ length: subWindows }, (_, i) => ({
    ms: atMs + (spanMs * (i + 1)) / (subWindows + 1),
    count: Math.floor(((i + 1) * used) / subWindows) - Math.floor((i * used) / subWindows),
  }))
}

function bucket({ limit, windowMs }: RateLimit): Rule {
  return (use, nowMs, cost) => {
    const atMs = Math.max(nowMs, use?.atMs ?? 0)
    const missing = use === undefined ? 0 : Math.max(0, use.used - ((atMs - use.atMs) * limit) / windowMs)
    // `ROUNDING` keeps floating-point error from hiding a refilled token.
    const left = limit - missing + ROUNDING
    if (cost <= left) return allow({ atMs, used: missing + cost }, left - cost)
    return deny(left, ((cost - left) * windowMs) / limit)
  }
}
