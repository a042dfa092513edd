/** Occupies libuv's thread pool as a busy application would, but without CPU time or a race. */
import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'

/** Rejects if `action` needs the pool. */
export async function withoutThreadPool(directory: string, action: () => Promise<void>): Promise<void> {
  // Each read of an empty FIFO blocks one thread.
  execFileSync('mkfifo', [join(directory, 'fifo')])
  const fifo = fs.openSync(join(directory, 'fifo'), 'r+')
  const threads = Number(process.env['UV_THREADPOOL_SIZE'] ?? 4)
  const reads = Array.from({ length: threads }, async () => promisify(fs.read)(fifo, Buffer.alloc(1), 0, 1, null))
  let timer: NodeJS.Timeout | undefined
  const failure = new Promise<never>((_, reject) => {
    fs.stat(directory, () => reject(new Error('the thread pool is not blocked')))
    timer = setTimeout(() => reject(new Error('the action waits for the thread pool')), 30_000)
  })
  try {
    await Promise.race([action(), failure])
  } finally {
    clearTimeout(timer)
    fs.writeSync(fifo, Buffer.alloc(threads))
    await Promise.all(reads)
    fs.closeSync(fifo)
  }
}
