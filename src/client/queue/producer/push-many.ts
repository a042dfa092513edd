/** Splits a list of pushes into transactions, and commits them one after the other, which keeps the jobs in order. */
import { MAX_SEGMENT_BYTES } from '../../../protocol/wire/index.ts'

/** The results of the pushes that were committed, and the error that stopped the rest. */
export type PushedInOrder<Outcome> = { readonly outcomes: readonly Outcome[]; readonly failure?: { error: unknown } }

/** Commits `pushes` in runs of at most `mostJobs`. Stops at the first error, so that no job overtakes a lost one. */
export async function pushInOrder<Push extends { readonly value: Uint8Array }, Outcome>(
  pushes: readonly Push[],
  mostJobs: number,
  commit: (run: readonly Push[]) => Promise<readonly Outcome[]>,
): Promise<PushedInOrder<Outcome>> {
  const outcomes: Outcome[] = []
  while (outcomes.length < pushes.length) {
    let sizeBytes = 0
    const next = pushes.slice(outcomes.length, outcomes.length + mostJobs)
    const run = next.filter(({ value }, i) => (sizeBytes += value.length) <= MAX_SEGMENT_BYTES || i === 0)
    try {
      outcomes.push(...(await commit(run)))
    } catch (error) {
      return { outcomes, failure: { error } }
    }
  }
  return { outcomes }
}
