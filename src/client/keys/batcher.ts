/** Request batching: calls made while a request is in flight share the next one. A lone call is not delayed. */

/** Batches calls to `run`, which returns one result per item, in order. If it rejects, so does the whole batch. */
export function createBatcher<Item, Output>(
  run: (items: readonly Item[]) => Promise<readonly Output[]>,
  maxItems: number,
): (item: Item) => Promise<Output> {
  type Call = {
    readonly item: Item
    readonly resolve: (result: Output) => void
    readonly reject: (error: unknown) => void
  }
  const waiting: Call[] = []
  let isRunning = false

  const runAll = async (): Promise<void> => {
    if (isRunning) return
    isRunning = true
    // Wait a microtask, so that calls from the same tick share a batch.
    await Promise.resolve()
    while (waiting.length > 0) {
      const calls = waiting.splice(0, maxItems)
      try {
        const results = await run(calls.map(({ item }) => item))
        for (const [i, { resolve }] of calls.entries()) resolve(results[i] as Output)
      } catch (error) {
        for (const { reject } of calls) reject(error)
      }
    }
    isRunning = false
  }

  return async (item) =>
    new Promise<Output>((resolve, reject) => {
      waiting.push({ item, resolve, reject })
      void runAll()
    })
}
