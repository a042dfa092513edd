/**
 * Checks a rate limiter: no window admits more than the limit, and no call is denied below it. A call that spans
 * windows may count in any of them.
 */
export type LimitKind = 'fixed' | 'sliding' | 'bucket'

/** One observed call of a rate limiter. */
export type LimitedCall = {
  readonly by: string
  /** When the call began and ended, by a clock that all callers share. */
  readonly beganMs: number
  readonly endedMs: number
  /** Whether the rate limiter admitted the call; undefined if the outcome is unknown. */
  readonly allowed: boolean | undefined
}

/** A rate limit to check. */
export type Limit = { readonly kind: LimitKind; readonly limit: number; readonly windowMs: number }

/**
 * Checks that a rate limiter admitted no more calls than its limit allows. A client's reading of the servers' clock may
 * be off by `clockErrorMs`, so a call may count that much earlier or later.
 */
export function checkLimit(limit: Limit, calls: readonly LimitedCall[], clockErrorMs: number = 0): readonly string[] {
  const widened = calls.map((call) => ({
    ...call,
    beganMs: call.beganMs - clockErrorMs,
    endedMs: call.endedMs + clockErrorMs,
  }))
  return limit.kind === 'bucket' ? checkTokenBucket(limit, widened) : checkWindows(limit, widened)
}

function checkWindows({ kind, limit, windowMs }: Limit, calls: readonly LimitedCall[]): readonly string[] {
  const problems: string[] = []
  const windowOf = (atMs: number): number => Math.floor(atMs / windowMs)
  const allowed = new Map<number, number>()
  for (const call of calls) {
    const window = windowOf(call.beganMs)
    if (windowOf(call.endedMs) !== window) continue
    if (call.allowed === true) allowed.set(window, (allowed.get(window) ?? 0) + 1)
    if (call.allowed !== false) continue
    // A sliding window also covers part of the previous fixed window.
    const firstMs = (kind === 'sliding' ? window - 1 : window) * windowMs
    const possible = countBetween(calls, firstMs, call.endedMs)
    if (possible < limit)
      problems.push(`limit-early: ${describe(kind, call)} when at most ${possible} had been admitted`)
  }
  if (kind === 'sliding') problems.push(...checkSlidingWindow({ kind, limit, windowMs }, calls))
  for (const [window, count] of allowed)
    if (count > limit)
      problems.push(`limit-over: ${count} calls were admitted in window ${window} of ${kind}, and ${limit} are allowed`)
  return problems
}

/**
 * Tolerated clock skew, as a fraction of the rate limit's window: callers' clocks agree only to within the response
 * latency.
 */
const CLOCK_TOLERANCE = 0.1

/** Checks that no window-length interval, wherever it starts, admits more calls than the limit. */
function checkSlidingWindow({ limit, windowMs }: Limit, calls: readonly LimitedCall[]): readonly string[] {
  const allowed = calls.filter((call) => call.allowed === true)
  for (const { beganMs } of allowed) {
    const endMs = beganMs + windowMs * (1 - CLOCK_TOLERANCE)
    const count = allowed.filter((call) => call.beganMs >= beganMs && call.endedMs < endMs).length
    if (count > limit)
      return [`limit-over: ${count} calls were admitted in less than a sliding window, and ${limit} are allowed`]
  }
  return []
}

/** Checks a token bucket: in any period it admits at most its capacity plus the refill. */
function checkTokenBucket({ kind, limit, windowMs }: Limit, calls: readonly LimitedCall[]): readonly string[] {
  const problems: string[] = []
  const allowed = calls.filter((call) => call.allowed === true).sort((a, b) => a.endedMs - b.endedMs)
  for (const { beganMs } of allowed) {
    let count = 0
    for (const call of allowed) {
      if (call.beganMs < beganMs) continue
      count++
      const most = limit + ((call.endedMs - beganMs) * limit) / windowMs
      // The epsilon allows for floating-point error in the bucket's fractional tokens.
      if (count > most + 1e-6) {
        problems.push(`limit-over: ${count} calls were admitted in ${call.endedMs - beganMs} ms of ${kind}`)
        break
      }
    }
  }
  for (const call of calls) {
    if (call.allowed !== false) continue
    const possible = countBetween(calls, call.beganMs - windowMs, call.endedMs)
    if (possible < limit)
      problems.push(`limit-early: ${describe(kind, call)} when at most ${possible} had been admitted`)
  }
  return problems
}

/** An upper bound on the calls that the rate limiter admitted between `fromMs` and `toMs`. */
const countBetween = (calls: readonly LimitedCall[], fromMs: number, toMs: number): number =>
  calls.filter((call) => call.allowed !== false && call.endedMs >= fromMs && call.beganMs <= toMs).length

const describe = (kind: LimitKind, { by, beganMs }: LimitedCall): string =>
  `${by} was refused by ${kind} at ${Math.round(beganMs)} ms`
