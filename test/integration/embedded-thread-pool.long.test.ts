/** An embedded server shares libuv's thread pool with its application. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { codecs, Skein } from '../../src/index.ts'
import { withoutThreadPool } from '../../src/platform/world/node/thread-pool.testkit.ts'

for (const thread of [false, true])
  test(`writes and jobs commit while the application blocks the thread pool, with thread: ${thread}`, async (t) => {
    const directory = mkdtempSync(join(tmpdir(), 'skein-pool-'))
    t.after(() => rmSync(directory, { recursive: true }))
    await using server = await Skein.start({ dataDirectory: join(directory, 'data'), listen: '127.0.0.1:0', thread })
    await server.ready()
    await server.client.put('first', '')
    const mails = server.client.queue('mails', codecs.text)
    await withoutThreadPool(directory, async () => {
      for (let i = 0; i < 50; i++) {
        await server.client.put('large', new Uint8Array(50_000))
        await mails.push(`${i}`)
        const job = await mails.take()
        assert.equal(job.value, `${i}`)
        await job.complete()
      }
    })
  })
