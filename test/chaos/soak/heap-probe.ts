/**
 * Preloaded into each thread of the process that is never killed: collects garbage at intervals, and writes the size of
 * the live heap to `PID/THREAD` under the `directory` of this module's URL. Left alone, V8 lets the old generation grow
 * to three times the live heap.
 */
import { mkdirSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { threadId } from 'node:worker_threads'

const INTERVAL_MS = 10_000
/** Later threads hash passwords. They are terminated when idle, and their last readings would add up like a leak. */
const SERVER_THREAD = 1

const directory = new URL(import.meta.url).searchParams.get('directory')
if (directory === null) throw new Error('the heap probe needs ?directory=')
const own = join(directory, String(process.pid))
const [file, staged] = [join(own, String(threadId)), `${own}-${threadId}.tmp`]

function probe(): void {
  const { gc } = globalThis
  if (gc === undefined) throw new Error('the heap probe needs --expose-gc')
  // The second collection waits for the first to free its buffers.
  gc()
  gc()
  const { heapUsed, external } = process.memoryUsage()
  writeFileSync(staged, String(heapUsed + external))
  renameSync(staged, file)
}

if (threadId <= SERVER_THREAD) {
  mkdirSync(own, { recursive: true })
  setInterval(probe, INTERVAL_MS).unref()
}
