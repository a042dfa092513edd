/**
 * Preloaded into the server that is never killed: collects garbage at intervals, and writes the size of the live heap
 * beside the data directory. Left alone, V8 lets the old generation grow to three times the live heap.
 */
import { renameSync, writeFileSync } from 'node:fs'
import { isMainThread } from 'node:worker_threads'

const INTERVAL_MS = 10_000

const file = `${process.argv[process.argv.indexOf('--data') + 1]}.heap`

function probe(): void {
  const { gc } = globalThis
  if (gc === undefined) throw new Error('the heap probe needs --expose-gc')
  // The second collection waits for the first to free its buffers.
  gc()
  gc()
  const { heapUsed, external } = process.memoryUsage()
  writeFileSync(`${file}.tmp`, String(heapUsed + external))
  renameSync(`${file}.tmp`, file)
}

if (isMainThread) {
  probe()
  setInterval(probe, INTERVAL_MS).unref()
}
