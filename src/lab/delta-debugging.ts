/**
 * Delta debugging: minimizes a failing list by removing ever smaller chunks.
 *
 * Source: Zeller and Hildebrandt, "Simplifying and isolating failure-inducing input" (2002). Like most later tools,
 * this skips testing each chunk alone, since one chunk is rarely the whole cause.
 */

/** Returns whether the test still fails with only these items of its input. */
export type Fails<Item> = (items: readonly Item[]) => Promise<boolean>

/**
 * Returns a sublist that still fails, in order. Repeat until it is unchanged to get a 1-minimal list. `onProgress` gets
 * the fraction completed.
 */
export async function reduce<Item>(
  items: readonly Item[],
  fails: Fails<Item>,
  onProgress: (share: number) => void,
): Promise<readonly Item[]> {
  if (items.length === 0 || (await fails([]))) return []
  let left = items
  const levels = Math.ceil(Math.log2(items.length))
  for (let level = 1; level <= levels; level++) {
    const size = Math.max(1, Math.ceil(items.length / 2 ** level))
    // Remove later chunks first: they are more often effects than causes.
    for (let end = left.length; end > 0; end -= size) {
      onProgress((level - end / left.length) / levels)
      const without = [...left.slice(0, Math.max(0, end - size)), ...left.slice(end)]
      if (without.length < left.length && without.length > 0 && (await fails(without))) left = without
    }
  }
  return left
}
