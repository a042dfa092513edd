/** Allocation-free metrics of one gRPC method. */
import { exponentialBounds, Histogram } from '../../platform/base/index.ts'
import type { MethodStats } from './types.ts'

/** There is one counter for each gRPC status code. Any other code counts as unknown. */
const CODES = 17
const UNKNOWN = 2
/** Latency histogram buckets in seconds, from 0.25 ms (an in-memory read) to 8 s (near the default deadline). */
const BOUNDS = exponentialBounds(0.00025, 2, 16)

export class MethodCounters implements MethodStats {
  readonly path: string
  readonly type: MethodStats['type']
  readonly handled: Float64Array = new Float64Array(CODES)
  readonly seconds: Histogram = new Histogram(BOUNDS)
  started = 0
  received = 0
  sent = 0

  constructor(path: string, type: MethodStats['type']) {
    this.path = path
    this.type = type
  }

  ended(code: number): void {
    const at = code >= 0 && code < CODES ? code : UNKNOWN
    this.handled[at] = (this.handled[at] as number) + 1
  }
}
