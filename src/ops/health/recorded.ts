/** Finds the times of which no server has a record. They count neither as good nor as bad. */
import type { Past } from './past.ts'
import type { Story } from './story.ts'

export type Stretch = { readonly fromMs: number; readonly toMs: number }

export function unrecordedIn({ fromMs, toMs }: Past, { runs, outages }: Story): readonly Stretch[] {
  // While a server runs it remembers what happens. An outage is known although all servers may have been dead.
  const known = [...runs, ...outages].toSorted((one, other) => one.fromMs - other.fromMs)
  const found: Stretch[] = []
  let knownMs = fromMs
  for (const one of known) {
    if (one.fromMs >= toMs) break
    if (one.fromMs > knownMs) found.push({ fromMs: knownMs, toMs: one.fromMs })
    knownMs = Math.max(knownMs, one.toMs ?? toMs)
  }
  return knownMs < toMs ? [...found, { fromMs: knownMs, toMs }] : found
}
