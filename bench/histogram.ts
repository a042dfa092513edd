/** Measures the cost of one histogram observation, minus loop overhead, and checks that it does not allocate. */
import { exponentialBounds, Histogram } from '../src/platform/base/index.ts'

const COUNT = 50_000_000
const BOUNDS = exponentialBounds(0.00025, 2, 16)

export function benchHistogram(): void {
  // The values are distributed like latencies: most are in a few buckets, and some are far above.
  const values = Float64Array.from({ length: 4_096 }, (_, i) => 0.0004 * 1.001 ** (i % 700) * (i % 97 === 0 ? 50 : 1))
  const histogram = new Histogram(BOUNDS)
  const observe = (): number => {
    const began = process.hrtime.bigint()
    for (let i = 0; i < COUNT; i++) histogram.observe(values[i & 4_095] as number)
    return Number(process.hrtime.bigint() - began) / COUNT
  }
  const add = (): number => {
    const began = process.hrtime.bigint()
    let sum = 0
    for (let i = 0; i < COUNT; i++) sum += values[i & 4_095] as number
    return sum > 0 ? Number(process.hrtime.bigint() - began) / COUNT : 0
  }
  observe()
  add()
  const before = process.memoryUsage().heapUsed
  const observed = observe()
  const grewBytes = process.memoryUsage().heapUsed - before
  const empty = add()
  console.log(`an observation among ${BOUNDS.length} bounds: ${(observed - empty).toFixed(1)} ns`)
  console.log(`${histogram.count} observations; the heap grew by ${(grewBytes / COUNT).toFixed(3)} bytes for each`)
}
