/** Shared memory by `SharedArrayBuffer` and `Atomics`. */
import type { SharedMemory } from '../index.ts'

export const nodeSharedMemory: SharedMemory = {
  allocate: (sizeBytes) => new SharedArrayBuffer(sizeBytes),
  load: Atomics.load,
  store: Atomics.store,
  add: Atomics.add,
  exchange: Atomics.exchange,
}
