/** The pause before a transfer is retried whose receiver had no room to stage it (`EngineRestore.checkRoom`). */

const BACKOFF_MS = { least: 4_000, most: 200_000 } as const
/** Futile transfers then take about a tenth of the time. */
const BACKOFF_FACTOR = 8

/** `jitter` is in [0, 1). It separates transfers that would fit one after the other. */
export function stagingBackoffMs(transferMs: number, jitter: number): number {
  const baseMs = Math.min(BACKOFF_MS.most, Math.max(BACKOFF_MS.least, transferMs * BACKOFF_FACTOR))
  return baseMs * (1 + jitter)
}
