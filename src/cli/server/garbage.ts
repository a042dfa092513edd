/**
 * Makes V8 collect garbage less often. It counts network buffers against the small JavaScript heap, and would run a
 * full GC every 20 MB. That doubles the CPU time of S3 transfers, and stalls other requests.
 */
import { setFlagsFromString } from 'node:v8'

/**
 * Heap growth, in percent, before the next full GC. V8's own choice is usually far lower. It still collects earlier
 * near the heap limit.
 */
const GROWTH = 300
/**
 * V8 frees dead buffers in a cheap scavenge once they fill four times this many megabytes, and starts a full GC once they
 * fill 64. Node.js 24 raised this from 8 to 32, so that the full GC always comes first. The young generation keeps the
 * size that it got at startup.
 */
const SCAVENGER_CAPACITY_MB = 8
/** The V8 version of Node.js 24. Others complain about flags that they lack. */
const LATE_SCAVENGING_V8 = '13.6.'

/**
 * Changes V8's heap growth for the whole process, so call it only in `skein server`, never in an embedding application.
 */
export function collectLessOften(): void {
  setFlagsFromString(`--heap-growing-percent=${GROWTH}`)
  freeBuffersEarly()
}

/** Also for the whole process. */
export function freeBuffersEarly(): void {
  if (process.versions.v8.startsWith(LATE_SCAVENGING_V8))
    setFlagsFromString(`--scavenger-max-new-space-capacity-mb=${SCAVENGER_CAPACITY_MB}`)
}
