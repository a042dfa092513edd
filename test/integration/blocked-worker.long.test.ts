/** Tests a worker whose handlers block the real event loop, which the simulator cannot do between two timers. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { Skein } from '../../src/index.ts'

const JOBS = 16

test('handlers that wait and then compute, for twice the TTL in all, keep the lease', async (t) => {
  const dataDirectory = mkdtempSync(join(tmpdir(), 'skein-blocked-'))
  const server = await Skein.start({ dataDirectory, listen: '127.0.0.1:0', thread: true })
  t.after(async () => {
    await server.stop()
    rmSync(dataDirectory, { recursive: true })
  })
  await server.ready()
  const queue = server.client.queue('invoices')
  await queue.pushMany([...Array(JOBS).keys()], { attempts: 1 })
  const outcomes: string[] = []
  const started = new Set<string>()
  let worker: ReturnType<typeof queue.work> | undefined
  await new Promise<void>((resolve) => {
    const handle = async ({ id }: { readonly id: string }): Promise<void> => {
      started.add(id)
      do await sleep(10)
      while (started.size < JOBS)
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 750)
    }
    worker = queue.work(handle, {
      concurrency: JOBS,
      ttlSeconds: 6,
      onEvent({ type }) {
        if (type !== 'started' && outcomes.push(type) === JOBS) resolve()
      },
    })
  })
  await worker?.stop()
  assert.deepEqual(outcomes, Array(JOBS).fill('completed'))
  assert.deepEqual(await queue.counts(), { waiting: 0, active: 0, delayed: 0, dead: 0 })
})
