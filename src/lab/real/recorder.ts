/**
 * Streams the history to a file as JSON lines: Jepsen's event fields plus `time` in milliseconds. As in Jepsen, a
 * client gets a new process number after an unknown outcome. Only chart data stays in memory.
 */
import { closeSync, openSync, writeSync } from 'node:fs'

export type Bucket = { ok: number; failed: number; unknown: number; readonly latencies: Uint32Array; maxMs: number }

export type Ending = { readonly type: 'ok' | 'fail' | 'info'; readonly value: unknown }

/** The outcomes and latencies of a run's operations over time, for its chart. */
export interface Timeline {
  readonly buckets: readonly Bucket[]
  readonly bucketMs: number
  readonly counts: { ok: number; fail: number; info: number }
  nowMs(): number
  /** Records an operation that completes now. */
  record(type: Ending['type'], beganMs: number): void
}

export interface Recorder extends Timeline {
  /** True once the history has `MAX_OPERATIONS`. No further operation may start. */
  readonly isFull: boolean
  invoke(client: number, f: string, key: string, value: unknown): (ending: Ending) => void
  close(): void
}

/**
 * Limit on operations in a chaos run's history, which is checked in memory as a whole. An event takes about 100 bytes.
 */
export const MAX_OPERATIONS = 500_000
const BUFFERED_LINES = 500
const BINS = 64
/** A latency bin's upper bound: 0.1 ms for the first, doubling every four bins. */
export function msOfBin(bin: number): number {
  return 0.1 * 2 ** (bin / 4)
}
function binOf(ms: number): number {
  return Math.max(0, Math.min(BINS - 1, Math.ceil(Math.log2(Math.max(ms, 0.1) / 0.1) * 4)))
}

export function createTimeline(durationMs: number): Timeline {
  const began = performance.now()
  const bucketMs = Math.max(100, durationMs / 400)
  const buckets: Bucket[] = []
  const counts = { ok: 0, fail: 0, info: 0 }
  const nowMs = (): number => performance.now() - began
  return {
    buckets,
    bucketMs,
    counts,
    nowMs,
    record(type, beganMs) {
      const endMs = nowMs()
      const at = Math.floor(endMs / bucketMs)
      while (buckets.length <= at)
        buckets.push({ ok: 0, failed: 0, unknown: 0, latencies: new Uint32Array(BINS), maxMs: 0 })
      const bucket = buckets[at] as Bucket
      counts[type]++
      bucket[type === 'ok' ? 'ok' : type === 'fail' ? 'failed' : 'unknown']++
      if (type !== 'ok') return
      const ms = endMs - beganMs
      const bin = binOf(ms)
      bucket.latencies[bin] = (bucket.latencies[bin] as number) + 1
      bucket.maxMs = Math.max(bucket.maxMs, ms)
    },
  }
}

export function createRecorder(file: string, durationMs: number, clients: number): Recorder {
  const fd = openSync(file, 'w')
  const timeline = createTimeline(durationMs)
  const processes = Array.from({ length: clients }, (_, i) => i)
  let lines: string[] = []
  let operations = 0
  let isOpen = true
  const flush = (): void => {
    if (lines.length > 0) writeSync(fd, `${lines.join('\n')}\n`)
    lines = []
  }
  const write = (event: Record<string, unknown>): void => {
    lines.push(JSON.stringify(event))
    if (lines.length >= BUFFERED_LINES) flush()
  }
  return {
    ...timeline,
    get isFull() {
      return operations >= MAX_OPERATIONS
    },
    invoke(client, f, key, value) {
      const process = processes[client] as number
      const beganMs = timeline.nowMs()
      operations++
      write({ process, type: 'invoke', f, key, value, time: Math.round(beganMs) })
      return ({ type, value: result }) => {
        if (!isOpen) return
        write({ process, type, f, key, value: result, time: Math.round(timeline.nowMs()) })
        if (type === 'info') processes[client] = process + clients
        timeline.record(type, beganMs)
      }
    },
    close() {
      isOpen = false
      flush()
      closeSync(fd)
    },
  }
}
