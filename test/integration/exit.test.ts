/** Tests that a process exits cleanly with connections and worker threads in awkward states. */
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'

// Node.js 20 would spin forever at exit after this.
const SCRIPT = `
const { openNodeWorld } = await import(process.argv[1])
const world = openNodeWorld({ onFail: (violation) => { throw violation } })
const quiet = { onData() {}, onDrain() {}, onClose() {} }
world.network.listen('127.0.0.1:0', {}, () => quiet, (listening) => {
  world.network.dial(listening.value.address, { timeoutMs: 60_000 }, (dialled) => {
    setImmediate(() => {
      dialled.value.write(new Uint8Array(10))
      dialled.value.close()
      dialled.value.reset()
      setImmediate(() => world.stop())
    })
    return quiet
  })
})
`

test('a connection that is closed and then reset does not keep the process from ending', async () => {
  const world = new URL('../../src/platform/world/node/index.js', import.meta.url).href
  const child = spawn(process.execPath, ['--input-type=module', '-e', SCRIPT, world], { stdio: 'inherit' })
  const limit = setTimeout(() => child.kill('SIGKILL'), 120_000)
  const [code, signal] = await new Promise<[number | null, string | null]>((resolve) => {
    child.once('exit', (...ended) => resolve(ended))
  })
  clearTimeout(limit)
  assert.deepEqual([code, signal], [0, null])
})

/** Stands for a call into lmdb: it cannot return before the main thread has begun to end the worker. */
const BUSY_WORKER = `
import { writeSync } from 'node:fs'
const { insideThread } = await import(process.env.WORLD)
const host = insideThread()
host.onMessage(() => {})
host.send('in the call')
Atomics.wait(host.data, 0, 0)
Atomics.wait(host.data, 0, 1, 200)
writeSync(1, 'the call returned')
`

for (const ending of ['process.exit(0)', 'thread.end()'])
  test(`${ending} lets a worker that uses an addon finish its turn`, (t) => {
    const directory = mkdtempSync(join(tmpdir(), 'skein-exit-'))
    t.after(() => rmSync(directory, { recursive: true }))
    writeFileSync(join(directory, 'worker.mjs'), BUSY_WORKER)
    writeFileSync(
      join(directory, 'main.mjs'),
      `const { startThread } = await import(process.env.WORLD)
      const flag = new Int32Array(new SharedArrayBuffer(4))
      const onMessage = () => {
        Atomics.store(flag, 0, 1)
        Atomics.notify(flag, 0)
        ${ending}
      }
      const thread = startThread(new URL('worker.mjs', import.meta.url), flag, { onMessage, onEnd() {} }, { usesAddon: true })`,
    )
    const env = { ...process.env, WORLD: new URL('../../src/platform/world/node/threads.js', import.meta.url).href }
    const { status, stdout } = spawnSync(process.execPath, [join(directory, 'main.mjs')], { env, encoding: 'utf8' })
    assert.deepEqual([status, stdout], [0, 'the call returned'])
  })
