/** `Skein.open({ temporary: true })`. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { Skein } from '../../../src/index.ts'

const LIBRARY = new URL(`../../../src/index${import.meta.url.slice(-3)}`, import.meta.url).href

test('temporary stores are apart, and have all kinds of spaces', async (t) => {
  const [one, other] = [Skein.open({ temporary: true }), Skein.open({ temporary: true, thread: false })]
  t.after(async () => Promise.all([one.stop(), other.stop()]))
  // On a busy machine, a start can outlast a call's timeout.
  await Promise.all([one.start(), other.start()])
  await one.client.table('notes').insert({ text: 'a' })
  assert.deepEqual([await one.client.table('notes').count(), await other.client.table('notes').count()], [1, 0])
  await one.client.spaces.createSharded('app', { splits: ['~m/'] })
  const notes = one.client.space('app', { kind: 'sharded' }).table('notes', { perTenant: true })
  await Promise.all(['a', 'z'].map(async (tenant) => notes.of(tenant).insert({})))
  assert.equal(await notes.acrossTenants().count(), 2)
  await assert.rejects(one.server(), { code: 'invalid-request', message: /no port/ })
})

test('a temporary store opens no port, handles no signal, and leaves no file after its stop or the exit', (t) => {
  const root = mkdtempSync(join(tmpdir(), 'skein-temporary-'))
  t.after(() => rmSync(root, { recursive: true, force: true }))
  const program = `import { Skein } from '${LIBRARY}'
    import { readdirSync } from 'node:fs'
    import net from 'node:net'
    const { listen } = net.Server.prototype
    let ports = 0
    net.Server.prototype.listen = function (...given) {
      if (given[0].port !== undefined) ports++
      return listen.apply(this, given)
    }
    const files = () => readdirSync(process.env.TMPDIR).length
    const skein = Skein.open({ temporary: true, thread: false })
    await skein.start()
    await skein.client.put('a', '1')
    const seen = [ports, process.listenerCount('SIGTERM'), files()]
    await skein.stop()
    console.log(...seen, files())
    await Skein.open({ temporary: true, thread: false }).client.put('a', '1')`
  const env = { ...process.env, TMPDIR: root }
  const { stdout, stderr } = spawnSync(process.execPath, ['--input-type=module', '-e', program], { env })
  assert.deepEqual([String(stdout), String(stderr), readdirSync(root)], ['0 0 1 0\n', '', []])
})

test('temporary is refused beside options of a lasting store', () => {
  for (const more of [{ dataDirectory: 'data' }, { backup: { to: 'archive' } }, { join: ['a:1'] }, { temporary: 'no' }])
    assert.throws(() => Skein.open({ temporary: true, ...more } as never), { code: 'invalid-request' })
})
