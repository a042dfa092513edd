/** Notices that a disk no longer completes any operation. A leader with such a disk must hand over. */
import type { Clock } from '../../../platform/world/index.ts'

/** Follows operations of one kind, such as writes of the log. */
export interface DiskStalls {
  begin(): void
  end(): void
  readonly areUnderWay: boolean
  /** Tells whether operations are under way and none has ended for longer than the limit. */
  isStalled(): boolean
}

export function createDiskStalls(clock: Clock, limitMs: number): DiskStalls {
  let underWay = 0
  /** When an operation last ended, or the first one began. */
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
