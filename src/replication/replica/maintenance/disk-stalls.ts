/** Detects a stalled disk, so that a Raft leader running on it can transfer leadership. */
import type { Clock } from '../../../platform/world/index.ts'

/** Tracks in-flight disk operations of one kind, such as WAL writes. */
export interface DiskStalls {
  begin(): void
  end(): void
  readonly areInFlight: boolean
  /** Whether disk operations are in flight and none has completed within `limitMs`. */
  isStalled(): boolean
}

export function createDiskStalls(clock: Clock, limitMs: number): DiskStalls {
  let inFlight = 0
  /** When a disk operation last completed, or one started on an idle disk. */
  let progressMs = 0
  return {
    begin() {
      if (inFlight++ === 0) progressMs = clock.monotonicMs()
    },
    end() {
      inFlight--
      progressMs = clock.monotonicMs()
    },
    get areInFlight() {
      return inFlight > 0
    },
    isStalled: () => inFlight > 0 && clock.monotonicMs() - progressMs > limitMs,
  }
}
