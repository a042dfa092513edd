/**
 * Samples the server's metrics every five seconds for its metrics history, and also on each history request, so that
 * the response is current.
 */
import { ok, type HistogramReader } from '../platform/base/index.ts'
import type { Port } from '../api/listener/index.ts'
import type { Server } from '../cluster/spaces/index.ts'
import { HISTORY_METRIC_NAMES, HISTORY_STEPS, LATENCY_BOUNDS_MS, type ScalarMetric } from '../protocol/wire/index.ts'
import type { Vitals, World } from '../platform/world/index.ts'

const SAMPLE_MS = HISTORY_STEPS[0].stepMs
/** Minimum interval between samples: several consoles may ask at once. */
const MIN_INTERVAL_MS = 500

type SamplerContext = {
  readonly world: Pick<World, 'clock'>
  readonly server: Pick<Server, 'clock' | 'tasks' | 'sampleStats' | 'recordMetrics'>
  readonly ports: () => readonly Pick<Port, 'stats' | 'takeWork'>[]
  readonly vitals: () => Vitals | undefined
}

/** Starts sampling. Returns a function that takes a sample now. */
export function startMetricsSampler({ world, server, ports, vitals }: SamplerContext): () => void {
  const sentDelta = createDelta()
  const receivedDelta = createDelta()
  const peerBytesDelta = createDelta()
  const cpuDelta = createDelta()
  const maxSync = createRecentMax()
  const maxLoopDelay = createRecentMax()
  let lastMs = world.clock.monotonicMs()

  const sample = (): void => {
    const nowMs = world.clock.monotonicMs()
    const elapsedMs = nowMs - lastMs
    if (elapsedMs < MIN_INTERVAL_MS) return
    lastMs = nowMs
    const process = vitals()
    const memberMetrics = server.sampleStats()
    const openPorts = ports()
    const stats = openPorts.map((port) => port.stats())
    const work = openPorts.map((port) => port.takeWork())
    const writes = work.map((item) => item.writes)
    const reads = work.map((item) => item.reads)
    const scalars: Readonly<Record<ScalarMetric, number>> = {
      // Cap the observed time at one sampling interval: any excess means that the process was stalled.
      ranMs: Math.min(elapsedMs, SAMPLE_MS),
      writes: sumOf(writes, ({ done }) => done),
      writeMs: sumOf(writes, ({ ms }) => ms),
      writeLongestMs: Math.max(...writes.map(({ longestMs }) => longestMs)),
      slowWrites: sumOf(writes, ({ slow }) => slow),
      reads: sumOf(reads, ({ done }) => done),
      readMs: sumOf(reads, ({ ms }) => ms),
      readLongestMs: Math.max(...reads.map(({ longestMs }) => longestMs)),
      slowReads: sumOf(reads, ({ slow }) => slow),
      failed: sumOf([...writes, ...reads], ({ failed }) => failed),
      clients: sumOf(stats, ({ connections }) => connections),
      watches: memberMetrics.watches,
      inBytes: receivedDelta(sumOf(stats, ({ receivedBytes }) => receivedBytes)),
      outBytes: sentDelta(sumOf(stats, ({ sentBytes }) => sentBytes)),
      peerBytes: peerBytesDelta(memberMetrics.peerBytes),
      cpuMs: process === undefined ? Number.NaN : cpuDelta(process.cpuSeconds * 1_000),
      memoryBytes: process?.residentBytes ?? Number.NaN,
      dataBytes: memberMetrics.dataBytes,
      freeBytes: process?.diskFreeBytes ?? Number.NaN,
      lateMs: process === undefined ? Number.NaN : maxLoopDelay(process.loopDelaySeconds) * 1_000,
      syncMs: maxSync(memberMetrics.syncSeconds) * 1_000,
      queueWaitMs: memberMetrics.queueWaitMs,
      behindMs: memberMetrics.behindMs,
    }
    const buckets = [writes, reads].flatMap((calls) =>
      Array.from({ length: LATENCY_BOUNDS_MS.length + 1 }, (_, i) => sumOf(calls, (item) => item.buckets[i] ?? 0)),
    )
    server.recordMetrics(
      HISTORY_METRIC_NAMES.map((name) => scalars[name]),
      buckets,
    )
  }

  server.tasks.begin({
    name: 'keep-figures',
    everyMs: SAMPLE_MS,
    step(ended) {
      sample()
      // Schedule the next metrics sample for the end of the current time bucket, so that the bucket is complete at
      // once.
      return ended(ok(), SAMPLE_MS - (server.clock.wallMs() % SAMPLE_MS))
    },
  })
  return sample
}

function sumOf<T>(items: readonly T[], valueOf: (item: T) => number): number {
  return items.reduce((sum, item) => sum + valueOf(item), 0)
}

/** Returns a function that yields a counter's increase since the last call. */
function createDelta(): (value: number) => number {
  let last: number | undefined
  return (value) => {
    const increase = value - (last ?? value)
    last = value
    return Math.max(0, increase)
  }
}

/** Returns a function that yields a histogram's maximum since the last call, rounded up to a bucket bound. */
function createRecentMax(): (histogram: HistogramReader) => number {
  const previousCounts: number[] = []
  return (histogram) => {
    const { bounds } = histogram
    let longest = 0
    for (let i = 0; i <= bounds.length; i++) {
      const count = histogram.bucket(i)
      if (count > (previousCounts[i] ?? 0)) longest = bounds[i] ?? bounds.at(-1) ?? 0
      previousCounts[i] = count
    }
    return longest
  }
}
