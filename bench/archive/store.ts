/** What the benchmark needs of a store with continuous backup, and the records that each gets. */
import { randomBytes } from 'node:crypto'
import { memoryMib } from '../operations/row.ts'

const SAMPLE_MS = 50

export interface Store {
  /** Commits the records from `first` on in one transaction, with fsync. */
  write(first: number, count: number, valueBytes: number): Promise<void>
  /** That of the store and its backup so far. */
  cpuMs(): number
  /** Resolves once the bucket has all writes. */
  archived(): Promise<void>
  /** Kills the processes, and deletes their files. */
  loseDisk(): Promise<void>
  /** Restores onto an empty disk, until the last record has been read. */
  restore(): Promise<Restore>
}

export type Restore = {
  /** The number of the last record, plus one. */
  readonly records: number
  readonly wallMs: number
  readonly cpuMs: number
  readonly peakMib: number
}

export const valueOf = (bytes: number): string => randomBytes((bytes * 3) / 4).toString('base64')

/** Samples the anonymous memory of a process. The result ends that, and returns the peak. */
export function watchMemory(pid: number): () => number {
  let peakMib = 0
  const timer = setInterval(() => {
    try {
      peakMib = Math.max(peakMib, memoryMib(pid, 'RssAnon') || 0)
    } catch {
      // It has exited.
    }
  }, SAMPLE_MS)
  return () => {
    clearInterval(timer)
    return peakMib
  }
}
