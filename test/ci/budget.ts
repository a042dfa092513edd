/** Runs work in order until its time is used up. */

export type Budget = { readonly concurrency: number; readonly hasTime: () => boolean }

export type Spent = { readonly failed: readonly string[]; readonly left: readonly string[] }

/** What has started runs to its end, so that the clock never decides a result. */
export async function runWithin(
  { concurrency, hasTime }: Budget,
  names: readonly string[],
  run: (name: string) => Promise<boolean>,
): Promise<Spent> {
  const failed: string[] = []
  const left: string[] = []
  // The workers share one iterator, so each name comes up once.
  const pending = names.values()
  const work = async (): Promise<void> => {
    for (const name of pending) {
      if (!hasTime()) left.push(name)
      else if (!(await run(name))) failed.push(name)
    }
  }
  await Promise.all(Array.from({ length: concurrency }, work))
  return { failed, left }
}
