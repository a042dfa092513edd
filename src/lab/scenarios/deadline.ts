/**
 * A deadline in simulated time: returns a function that tells whether `ms` have elapsed. Summing sleeps instead would
 * ignore call latency, so the run could time out before reporting the problem.
 */
export function deadlineAfter(ms: number, sleep: (ms: number) => Promise<void>): () => boolean {
  let isLate = false
  void sleep(ms).then(() => (isLate = true))
  return () => isLate
}
