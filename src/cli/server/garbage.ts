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
 * Changes V8's heap growth for the whole process, so call it only in `skein server`, never in an embedding application.
 */
export function collectLessOften(): void {
  setFlagsFromString(`--heap-growing-percent=${GROWTH}`)
}
