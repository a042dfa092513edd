/** A simulated process has one thread, so its shared memory is plain memory. */
import type { SharedMemory } from '../../platform/world/index.ts'

export const SIM_SHARED_MEMORY: SharedMemory = {
  allocate: (sizeBytes) => new ArrayBuffer(sizeBytes),
  load: (words, at) => words[at] as number,
  store: (words, at, value) => void (words[at] = value),
  add: (words, at, value) => void (words[at] = (words[at] as number) + value),
  exchange(words, at, value) {
    const previous = words[at] as number
    words[at] = value
    return previous
  },
}
