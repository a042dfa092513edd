/** Bounded concurrency for requests to many servers, which would otherwise exhaust file descriptors and time out. */

const CONCURRENCY = 64

/** Like `Promise.all(items.map(ask))`, with at most `limit` in flight. */
export async function fanOut<Item, Answer>(
  items: readonly Item[],
  request: (item: Item) => Promise<Answer>,
  limit: number = CONCURRENCY,
): Promise<Answer[]> {
  const results: Answer[] = []
  const pending = items.entries()
  const worker = async (): Promise<void> => {
    for (const [index, item] of pending) results[index] = await request(item)
  }
  await Promise.all(Array.from({ length: Math.min(limit, items.length) }, worker))
  return results
}
