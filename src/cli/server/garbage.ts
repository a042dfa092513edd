/**
 * Makes V8 collect garbage less often. V8 counts network buffers against the small heap, and would run a full GC every
 * 20 MB. That costs as much CPU time as all other work for objects, and stalls other requests.
 */
import { setFlagsFromString } from 'node:v8'

/**
 * Heap growth, in percent, before the next full GC. V8's own choice is usually far lower. It still collects earlier
 * near the heap limit.
 */
const GROWTH = 300

/** Affects the whole process, so only a dedicated server process may call it. */
export function collectLessOften(): void {
  setFlagsFromString(`--heap-growing-percent=${GROWTH}`)
}
