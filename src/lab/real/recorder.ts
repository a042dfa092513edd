/**
 * Streams the history to a file as JSON lines: Jepsen's event fields plus `time` in milliseconds. As in Jepsen, a
 * client gets a new process number after an unknown outcome. Only chart data stays in memory.
 */
import { closeSync, openSync, writeSync } from 'node:fs'

export type Bucket = { ok: number; failed: number; unknown: number; readonly latencies: Uint32Array; maxMs: number }

export type Ending = { readonly type: 'ok' | 'fail' | 'info'; readonly value: unknown }

export interface Recorder {
  readonly buckets: readonly Bucket[]
  readonly bucketMs: number
  readonly counts: { ok: number; fail: number; info: number }
  /** True once the history has `MAX_OPERATIONS`. No further operation may start. */
  readonly isFull: boolean
  nowMs(): number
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

export function createRecorder(file: string, durationMs: number, clients: number): Recorder {
  const fd = openSync(file, 'w')
  const began = performance.now()
  const bucketMs = Math.max(100, durationMs / 400)
  const buckets: Bucket[] = []
  const processes = Array.from({ length: clients }, (_, i) => i)
  const counts = { ok: 0, fail: 0, info: 0 }
  let lines: string[] = []
  let operations = 0
  let isOpen = true
  const flush = (): void => {
    if (lines.length > 0) writeSync(fd, `${lines.join('\n')}\n`)
    lines = []
  }
  const nowMs = (): number => performance.now() - began
  const bucketAt = (ms: number): Bucket => {
    const at = Math.floor(ms / bucketMs)
    while (buckets.length <= at)
      buckets.push({ ok: 0, failed: 0, unknown: 0, latencies: new Uint32Array(BINS), maxMs: 0 })
    return buckets[at] as Bucket
  }
  const write = (event: Record<string, unknown>): void => {
    lines.push(JSON.stringify(event))
    if (lines.length >= BUFFERED_LINES) flush()
  }
  return {
    buckets,
    bucketMs,
    counts,
    get isFull() {
      return operations >= MAX_OPERATIONS
    },
    nowMs,
    invoke(client, f, key, value) {
      const process = processes[client] as number
      const beganMs = nowMs()
      operations++
      write({ process, type: 'invoke', f, key, value, time: Math.round(beganMs) })
      return ({ type, value: said }) => {
        if (!isOpen) return
        const endMs = nowMs()
        counts[type]++
        write({ process, type, f, key, value: said, time: Math.round(endMs) })
        if (type === 'info') processes[client] = process + clients
        const bucket = bucketAt(endMs)
        bucket[type === 'ok' ? 'ok' : type === 'fail' ? 'failed' : 'unknown']++
        if (type !== 'ok') return
        const ms = endMs - beganMs
        const bin = binOf(ms)
        bucket.latencies[bin] = (bucket.latencies[bin] as number) + 1
        bucket.maxMs = Math.max(bucket.maxMs, ms)
      }
    },
    close() {
      isOpen = false
      flush()
      closeSync(fd)
    },
  }
}
