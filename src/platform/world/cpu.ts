/** The World's view of the thread that a server runs on. */

/** Means over a period. */
export type CpuSample = {
  /** The fraction of the time in which the event loop was not idle. */
  readonly busyShare: number
  /** Event loop delay: how long ready work waited for the thread. */
  readonly waitMs: number
  /** Whether other processes take the machine's remaining cores, so that more servers on it would not help. */
  readonly isMachineFull: boolean
}

/** A client call that is served or forwarded, or a log entry that is applied. */
export type CpuWork = 'read' | 'write' | 'relay' | 'apply'

export interface Cpu {
  /** Measures the period since the previous call. The first call starts measuring. */
  sample(): CpuSample
  /** Makes the current turn take longer. Only in the simulator, where code runs in no time. */
  readonly charge?: (work: CpuWork, count: number) => void
}
