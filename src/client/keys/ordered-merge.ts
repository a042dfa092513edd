/** A k-way merge of sorted sources that are read page by page, such as the values of a `oneOf`. */
import { invariant } from '../../platform/base/index.ts'

/** Items are ordered by the code units of `position`, which is byte order for Latin-1. */
export type Positioned = { readonly position: string }

/** Reads the items after a position, in the direction of the merge. With `more`, it returns at least one. */
export type PagedSource<Item> = (
  after: string | undefined,
  limit: number,
) => Promise<{ readonly items: readonly Item[]; readonly more: boolean }>

export type MergeOptions<Item> = {
  readonly after: string | undefined
  readonly reverse: boolean
  /** How many items the caller expects to take. It only sizes the first pages. */
  readonly expected: number
  readonly maxPageItems: number
  /** Without it, the merge buffers a page of every source. */
  readonly budget?: MergeBudget<Item>
}

/**
 * The merge ends with the first item that follows `maxBytes` of others. It drops later items as they arrive, so it holds
 * that much and the pages in flight, however many sources it has. No two sources may have the same position.
 */
export type MergeBudget<Item> = { readonly maxBytes: number; readonly sizeOf: (item: Item) => number }

type Input<Item> = {
  readonly read: PagedSource<Item>
  /** Read, but not yet yielded. */
  buffer: readonly Item[]
  last: string | undefined
  more: boolean
  limit: number
}

const MAX_IN_FLIGHT = 16
const PAGE_GROWTH = 4

/**
 * Yields the items of all sources in order, in runs. Of items at one position, it yields that of the first source. By then
 * every source has been read up to that position, and none is read again before the caller asks for the next run.
 */
export async function* mergeOrdered<Item extends Positioned>(
  sources: readonly PagedSource<Item>[],
  { after, reverse, expected, maxPageItems, budget }: MergeOptions<Item>,
): AsyncGenerator<readonly Item[]> {
  const compare = comparePositions(reverse)
  // Twice a fair share, so that evenly spread items take one round.
  const limit = Math.min(maxPageItems, expected, Math.ceil((2 * expected) / sources.length) + 2)
  const inputs = sources.map((read): Input<Item> => ({ read, buffer: [], last: after, more: true, limit }))
  let [yieldedBytes, bufferedBytes] = [0, 0]
  const bytesOf = (items: readonly Item[]): number => items.reduce((sum, item) => sum + (budget?.sizeOf(item) ?? 0), 0)
  const refill = async (input: Input<Item>): Promise<void> => {
    const { items, more } = await input.read(input.last, input.limit)
    invariant(items.length > 0 || !more, 'merged-source-advances')
    input.buffer = items
    input.last = items.at(-1)?.position
    input.more = more
    input.limit = Math.min(maxPageItems, input.limit * PAGE_GROWTH)
    bufferedBytes += bytesOf(items)
    if (budget === undefined || yieldedBytes + bufferedBytes < budget.maxBytes) return
    dropBeyond(inputs, { ...budget, maxBytes: budget.maxBytes - yieldedBytes }, compare)
    bufferedBytes = inputs.reduce((sum, { buffer }) => sum + bytesOf(buffer), 0)
  }
  while (inputs.some(({ more }) => more)) {
    const drained = inputs.filter(({ buffer, more }) => more && buffer.length === 0)
    await forEachConcurrently(drained, refill)
    // Beyond the horizon, a source may have items that have not been read.
    const [horizon] = inputs.flatMap(({ more, last }) => (more && last !== undefined ? last : [])).toSorted(compare)
    const run = inputs
      .flatMap((input) => takeThrough(input, (position) => horizon === undefined || compare(position, horizon) <= 0))
      .toSorted((a, b) => compare(a.position, b.position))
    const runBytes = bytesOf(run)
    bufferedBytes -= runBytes
    yieldedBytes += runBytes
    yield run.filter((item, i) => item.position !== run[i - 1]?.position)
    if (budget !== undefined && yieldedBytes - bytesOf(run.slice(-1)) >= budget.maxBytes && run.length > 0) return
  }
}

/** Unread items can only make the merge end earlier, so nothing that is dropped is read again. */
function dropBeyond<Item extends Positioned>(
  inputs: readonly Input<Item>[],
  { maxBytes, sizeOf }: MergeBudget<Item>,
  compare: (a: string, b: string) => number,
): void {
  const buffered = inputs.flatMap(({ buffer }) => buffer).toSorted((a, b) => compare(a.position, b.position))
  let earlierBytes = 0
  const last = buffered.find((item) => {
    const isLast = earlierBytes >= maxBytes
    earlierBytes += sizeOf(item)
    return isLast
  })
  if (last === undefined) return
  for (const input of inputs) {
    if (input.last === undefined || compare(input.last, last.position) < 0) continue
    input.buffer = input.buffer.filter(({ position }) => compare(position, last.position) <= 0)
    input.more = false
  }
}

export const comparePositions =
  (reverse: boolean) =>
  (a: string, b: string): number =>
    a === b ? 0 : a < b === reverse ? 1 : -1

function takeThrough<Item extends Positioned>(
  input: Input<Item>,
  isReached: (position: string) => boolean,
): readonly Item[] {
  const { buffer } = input
  const end = buffer.findIndex(({ position }) => !isReached(position))
  if (end === 0) return []
  input.buffer = end < 0 ? [] : buffer.slice(end)
  return end < 0 ? buffer : buffer.slice(0, end)
}

/** Bounds the requests in flight, and starts no more after a failure. */
export async function forEachConcurrently<Item>(
  items: readonly Item[],
  visit: (item: Item) => Promise<void>,
): Promise<void> {
  let next = 0
  const work = async (): Promise<void> => {
    try {
      while (next < items.length) await visit(items[next++] as Item)
    } finally {
      next = items.length
    }
  }
  await Promise.all(Array.from({ length: Math.min(MAX_IN_FLIGHT, items.length) }, work))
}
