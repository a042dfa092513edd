/** Detects a stalled disk, so that a Raft leader running on it can transfer leadership. */
import type { Clock } from '../../../platform/world/index.ts'

/** Tracks in-flight disk operations of one kind, such as WAL writes. */
export interface DiskStalls {
  begin(): void
  end(): void
  readonly areUnderWay: boolean
  /** Whether disk operations are in flight and none has completed within `limitMs`. */
  isStalled(): boolean
}

export function createDiskStalls(clock: Clock, limitMs: number): DiskStalls {
  let underWay = 0
  /** When a disk operation last completed, or one started on an idle disk. */
  let movedMs = 0
  return {
    begin() {
      if (underWay++ === 0) movedMs = clock.monotonicMs()
    },
    end() {
      underWay--
      movedMs = clock.monotonicMs()
    },
    get areUnderWay() {
      return underWay > 0
    },
    isStalled: () => underWay > 0 && clock.monotonicMs() - movedMs > limitMs,
  }
}
