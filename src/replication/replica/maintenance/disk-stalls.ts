/** Detects a stalled disk, so that its leader can transfer leadership. */
import type { Clock } from '../../../platform/world/index.ts'

/** Tracks in-flight disk operations of one kind, such as WAL writes. */
export interface DiskStalls {
  begin(): void
  end(): void
  readonly areUnderWay: boolean
  /** Whether operations are in flight and none has completed within the limit. */
  isStalled(): boolean
}

export function createDiskStalls(clock: Clock, limitMs: number): DiskStalls {
  let underWay = 0
  /** When an operation last completed, or the first one started. */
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
