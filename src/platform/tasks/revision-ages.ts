/** Dates a space's revisions by its uptime. Each sample is a timer, whose key is a revision that existed at its start. */
import type { UptimeTimers } from './uptime.ts'

export type Sampling = {
  /** The least time between two samples. */
  readonly everyMs: number
  /** The greatest age that will be asked for. */
  readonly maxAgeMs: number
}

/** Notes that a revision exists now, and drops the samples that are no longer needed. */
export function sampleRevision(samples: UptimeTimers, revision: number, { everyMs, maxAgeMs }: Sampling): void {
  const oldestNeeded = revisionOlderThan(samples, maxAgeMs)
  let newest = 0
  for (const key of samples.keys()) {
    if (Number(key) < oldestNeeded) samples.stop(key)
    newest = Math.max(newest, Number(key))
  }
  const isDue = newest === 0 || samples.wait(String(newest), maxAgeMs) >= everyMs
  if (isDue && revision > newest) samples.start(String(revision), maxAgeMs)
}

/** The newest revision that is known to have existed for this long, or 0. */
export function revisionOlderThan(samples: UptimeTimers, ageMs: number): number {
  const old = samples.keys().filter((key) => (samples.ageMs(key) ?? 0) >= ageMs)
  return Math.max(0, ...old.map(Number))
}
