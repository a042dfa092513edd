/** Measures a thread's run-queue wait (CPU starvation) from Linux's schedstat. It is 0 on other systems. */
import { readFileSync, readlinkSync } from 'node:fs'

/** A worker thread's first message to its parent: the path of its schedstat file in /proc. */
export type Started = { readonly schedule: string | undefined }

/** Returns the path of the calling thread's schedstat file, if there is one. */
export function ownSchedule(): string | undefined {
  try {
    return `/proc/${readlinkSync('/proc/thread-self')}/schedstat`
  } catch {
    return undefined
  }
}

/** Returns a thread's total wait for a CPU, given its schedstat path. Callable from any thread of the process. */
export function starvedMs(schedule: string | undefined): number {
  if (schedule === undefined) return 0
  try {
    // The schedstat fields are CPU time (ns), run-queue wait (ns) and the number of time slices.
    return Number(readFileSync(schedule, 'latin1').split(' ')[1]) / 1e6 || 0
  } catch {
    return 0
  }
}
