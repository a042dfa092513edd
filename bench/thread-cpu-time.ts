/** Reads thread CPU time, so that other load on the machine does not affect single-threaded benchmarks. */
import { readFileSync } from 'node:fs'

/** The main thread's CPU time, or wall time if the OS does not report it. */
export function processorMs(): number {
  try {
    return Number(readFileSync(`/proc/self/task/${process.pid}/schedstat`, 'latin1').split(' ')[0]) / 1e6
  } catch {
    return performance.now()
  }
}
