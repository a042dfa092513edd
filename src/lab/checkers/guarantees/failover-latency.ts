/**
 * Checks request latency while the cluster has a stable leader: a client must fail over from a server that is
 * partitioned from the leader.
 */
import type { Evidence } from './evidence.ts'

/** One client request, successful or not. Times are in milliseconds, by a clock without skew. */
export type Wait = {
  readonly client: string
  readonly what: string
  readonly fromMs: number
  readonly untilMs: number
  /** True if one leader had a quorum throughout the request. */
  readonly isLed: boolean
  /** The error code, if the request failed. */
  readonly refusal?: string
}

/** The request latency limit for a client that knows every server's address. */
const MAX_LATENCY_MS = 2_000

/** Checks that calls completed soon enough while there was a leader. */
export function checkPatience(waits: readonly Wait[]): readonly Evidence<Wait>[] {
  return waits.flatMap((wait) => {
    const { client, what, fromMs, untilMs, isLed, refusal } = wait
    if (!isLed) return []
    const tookMs = Math.round(untilMs - fromMs)
    const about = `${what} of ${client} at ${Math.round(fromMs)} ms`
    if (tookMs > MAX_LATENCY_MS)
      return [
        { problem: `failover-latency: ${about} took ${tookMs} ms, although a quorum had a leader`, witness: [wait] },
      ]
    if (refusal === undefined) return []
    return [
      {
        problem: `failover-latency: ${about} was refused with ${refusal}, although a quorum had a leader`,
        witness: [wait],
      },
    ]
  })
}
