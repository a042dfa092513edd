/** Memory that the threads of a process share, and the sequentially consistent operations on its words. */
export interface SharedMemory {
  /** Zeroed. Only touched pages take memory. */
  allocate(sizeBytes: number): ArrayBufferLike
  load(words: Int32Array, at: number): number
  store(words: Int32Array, at: number, value: number): void
  add(words: Int32Array, at: number, value: number): void
  /** Returns the previous value. */
  exchange(words: Int32Array, at: number, value: number): number
}
