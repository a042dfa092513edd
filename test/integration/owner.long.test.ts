/** Who may use a real server that has no users: its own user, root, and holders of a key. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { chmodSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { Skein } from '../../src/index.ts'

const MAIN = fileURLToPath(new URL('../../src/cli/main.js', import.meta.url))
const NOBODY = { uid: 65_534, gid: 65_534 }
const skip =
  process.platform === 'linux' && process.getuid?.() === 0 ? false : 'only root on Linux can act as another user'

const directory = mkdtempSync(join(tmpdir(), 'skein-owner-'))
chmodSync(directory, 0o755)
after(() => rmSync(directory, { recursive: true, force: true }))

async function node(args: readonly string[], user = {}, env = {}): Promise<string> {
  return new Promise((resolve) =>
    execFile(process.execPath, args, { ...user, cwd: '/', env }, (_error, out, err) => resolve((out + err).trim())),
  )
}

/** Deletes a key through the JSON gateway, from a socket of this family, and prints the status line. */
const deleteFrom = (host: string, port: string, then = ''): readonly string[] => [
  '-e',
  `const socket = require('node:net').connect({ host: '${host}', port: ${port} }, () => {
     socket.write('POST /v3/kv/deleterange HTTP/1.1\\r\\nhost: localhost\\r\\ncontent-length: 14\\r\\n\\r\\n{"key":"YQ=="}', () => { ${then} })
   })
   socket.on('data', (bytes) => (console.log(String(bytes).split('\\r')[0]), socket.destroy()))`,
]

test('another user of the machine needs the key', { skip }, async (t) => {
  const data = join(directory, 'data')
  const server = await Skein.start({ dataDirectory: data, listen: '127.0.0.1:0' })
  t.after(async () => server.stop())
  await server.client.put('a', 'private')
  const get = [MAIN, 'get', 'a', '--endpoints', server.address]
  assert.match(await node(get), /private/)
  assert.match(await node(get, NOBODY), /only its owner.*--key-file/s)

  const port = server.address.split(':')[1] ?? ''
  for (const host of ['127.0.0.1', '::ffff:127.0.0.1']) {
    assert.match(await node(deleteFrom(host, port), NOBODY), / 401 /)
    // The row of a closed socket shows the user 0.
    for (const close of ['socket.destroy()', 'socket.resetAndDestroy()'])
      await node(deleteFrom(host, port, close), NOBODY)
  }
  assert.match(await node(get), /private/)

  const key = await node([MAIN, 'auth', 'key', '--data', data])
  const clusterKey = readFileSync(join(data, 'cluster-key'), 'utf8')
  assert.equal(key.includes(clusterKey.trim()), false)
  const file = join(directory, 'key')
  writeFileSync(file, `\uFEFF${key}\r\n`)
  assert.match(await node([...get, '--key-file', file], NOBODY), /private/)
  for (const SKEIN_KEY of [key, clusterKey]) assert.match(await node(get, NOBODY, { SKEIN_KEY }), /private/)
  assert.match(await node(get, NOBODY, { SKEIN_KEY: key.slice(0, -1) }), /neither a client key nor a cluster key/)
  assert.match(await node(deleteFrom('::ffff:127.0.0.1', port)), / 200 /)
})

test('many connections of the owner are admitted at once', async (t) => {
  const server = await Skein.start({ dataDirectory: join(directory, 'many'), listen: '127.0.0.1:0', thread: false })
  t.after(async () => server.stop())
  await server.ready()
  const read = async (): Promise<number> => {
    const response = await fetch(`http://${server.address}/v3/kv/range`, {
      method: 'POST',
      body: '{"key":"YQ=="}',
      headers: { connection: 'close' },
    })
    await response.arrayBuffer()
    return response.status
  }
  const rounds = Array.from({ length: 100 }, async () => [await read(), await read(), await read()])
  assert.deepEqual(new Set((await Promise.all(rounds)).flat()), new Set([200]))
})
