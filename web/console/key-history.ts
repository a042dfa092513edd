/**
 * Reads the latest changes under a prefix, newest first. The history API streams oldest first from a start time, and an
 * hour may hold millions of changes, so this searches for a start time that yields just enough.
 */
import type { Client, PastChange } from '../../src/client/index.ts'

export type KeyHistory = {
  readonly changes: readonly PastChange[]
  /** True if older changes exist. */
  readonly hasMore: boolean
  /** True if older changes were compacted. */
  readonly isCut: boolean
}

export type KeyHistoryRequest = { readonly prefix: Uint8Array; readonly isKey: boolean; readonly most: number }

const FIRST_MS = 2_000
/** The factor by which the lookback window grows when it held too few changes. */
const WINDOW_GROWTH = 30
/** Beyond this lookback window, the search reads the whole history. */
const MAX_WINDOW_MS = 30 * 24 * 3_600_000
/** Sentinel lookback window for the whole history. */
const EVER_MS = 100 * MAX_WINDOW_MS
/** The search narrows the window if it holds more than this multiple of the requested changes. */
const TOO_MANY = 10
/** Allows for request latency: servers measure the lookback window from when the request arrives. */
const MARGIN_MS = 1_000
const MAX_BYTES = 8 * 1024 * 1024
const READ_MS = 5_000

export async function readKeyHistory(
  client: Client,
  request: KeyHistoryRequest,
  signal: AbortSignal,
): Promise<KeyHistory> {
  const beganMs = performance.now()
  /** Search bounds: a window of `shortMs` held too few changes, and one of `longMs` too many. */
  let [shortMs, longMs] = [0, Infinity]
  for (let ageMs = FIRST_MS; ;) {
    // The bounds have converged, so accept the next result whatever its size.
    const isLast = longMs < shortMs * 1.01 + 100
    const isAll = (isLast ? longMs : ageMs) === EVER_MS
    // The window is relative to now, so add the time that the search has taken.
    const withinMs = (isLast ? longMs + MARGIN_MS : ageMs) + performance.now() - beganMs
    const found = await readSince(client, request, { withinMs, isAll, isLast }, signal)
    if (found === undefined) longMs = ageMs
    else if (found.hasMore || isAll) return found
    // If even the final attempt found too few, its request was delayed until the changes had left the window.
    else [shortMs, longMs] = isLast ? [longMs, Infinity] : [ageMs, longMs]
    const furtherMs = Math.max(FIRST_MS, shortMs * WINDOW_GROWTH)
    if (longMs < Infinity) ageMs = Math.sqrt(Math.max(shortMs, 1) * longMs)
    else ageMs = furtherMs > MAX_WINDOW_MS ? EVER_MS : furtherMs
  }
}

type Attempt = {
  readonly withinMs: number
  readonly isAll: boolean
  /** Return the changes even if there are too many. */
  readonly isLast: boolean
}

/** Returns undefined if the window holds far more changes than requested. */
async function readSince(
  client: Client,
  { prefix, isKey, most }: KeyHistoryRequest,
  { withinMs, isAll, isLast }: Attempt,
  signal: AbortSignal,
): Promise<KeyHistory | undefined> {
  const keys = isKey ? { key: prefix } : { prefix }
  const history = client.history({ ...keys, withinMs: isAll ? 0 : Math.ceil(withinMs), timeoutMs: READ_MS, signal })
  const changes: PastChange[] = []
  let bytes = 0
  let dropped = 0
  for await (const change of history) {
    changes.push(change)
    bytes += bytesOf(change)
    // Changes arrive oldest first, and only the newest are kept.
    while (changes.length > 1 && (changes.length > most || bytes > MAX_BYTES)) {
      dropped++
      const gone = changes.shift()
      if (gone !== undefined) bytes -= bytesOf(gone)
    }
    if (dropped > most * TOO_MANY && !isLast) return undefined
  }
  const hasMore = dropped > 0
  return { changes: changes.toReversed(), hasMore, isCut: isAll && !hasMore && history.isCut === true }
}

function bytesOf({ kv }: PastChange): number {
  return kv.key.length + kv.value.length
}
