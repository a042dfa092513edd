// A watchdog that kills a test process if a test hangs or leaks a handle, and names the test; Node.js 24 would wait
// forever. It runs in its own thread, because a busy loop blocks the test thread's timers.
import { writeSync } from 'node:fs'
import { afterEach, beforeEach } from 'node:test'
import { Worker, isMainThread, parentPort, workerData } from 'node:worker_threads'
import { placeOf } from './place.mjs'

const WATCHES = 'watches tests'
const MINUTE_MS = 60_000
/** Child processes and worker threads of tests also load this module, and are not watched. */
const [, file = ''] = process.argv
const isWatched =
  isMainThread && process.env.NODE_TEST_CONTEXT !== undefined && /\.test\.js$|\/groups-[^/]+\//.test(file)

if (isWatched) {
  const given = Number(process.env.SKEIN_TEST_LIMIT_MS ?? Infinity)
  // The groups of short tests get a shorter limit.
  const longestMs = Math.min(given, (file.includes('/shared-') ? 4 : 15) * MINUTE_MS)
  const watcher = new Worker(new URL(import.meta.url), { workerData: WATCHES, execArgv: [] })
  watcher.unref()
  /** Tests that increased the number of open handles, until that number falls again. */
  const leaving = []
  beforeEach(({ name }) => watcher.postMessage({ what: 'this test did not end', name, longestMs }))
  afterEach(({ name }) => {
    const open = process.getActiveResourcesInfo().filter((kind) => /^(?:Timeout|TCP|Pipe|Process)/.test(kind)).length
    while (leaving.length > 0 && leaving.at(-1).open > open) leaving.pop()
    if (open > (leaving.at(-1)?.open ?? 0)) leaving.push({ name, open })
    watcher.postMessage({
      what: 'something stayed open, probably after this test',
      name: leaving.at(-1)?.name ?? name,
      longestMs: Math.min(given, 3 * MINUTE_MS),
    })
  })
} else if (workerData === WATCHES) {
  let timer
  parentPort.on('message', ({ what, name, longestMs }) => {
    clearTimeout(timer)
    timer = setTimeout(() => {
      writeSync(2, `${what}: ${name} (${placeOf(name) ?? '?'})\n`)
      process.kill(process.pid, 'SIGKILL')
    }, longestMs)
  })
}
