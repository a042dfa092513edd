/** Who may use a real server that has no users: its own user, and holders of a key. */
import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import fs, { chmodSync, chownSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { freePortRange, untilTrue } from '../../src/cli/cli.testkit.ts'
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

test('root needs the key of another user’s server, which a command finds in --data', { skip }, async (t) => {
  const [data, address] = [join(directory, 'theirs'), `127.0.0.1:${await freePortRange(1)}`]
  mkdirSync(data)
  chownSync(data, NOBODY.uid, NOBODY.gid)
  const words = [MAIN, 'server', '--name', 'S1', '--cluster', `S1=${address}`, '--data', data]
  const server = spawn(process.execPath, words, { ...NOBODY, cwd: '/', env: {}, stdio: 'ignore' })
  const exited = once(server, 'exit')
  t.after(async () => (server.kill('SIGKILL'), exited))
  await untilTrue('the server is ready', async () =>
    fetch(`http://${address}/readyz`).then(
      ({ ok }) => ok,
      () => false,
    ),
  )
  await node([MAIN, 'put', 'a', 'private', '--endpoints', address], NOBODY)
  const get = [MAIN, 'get', 'a', '--endpoints', address]
  assert.match(await node(get), /only its owner.*--data DIR/s)
  assert.match(await node([...get, '--data', data]), /^(?!.*warning).*private/s)
})

test('a call through the owner’s proxy needs the key, over HTTP and gRPC', async (t) => {
  const dataDirectory = join(directory, 'proxied')
  const server = await Skein.start({ dataDirectory, listen: '127.0.0.1:0', thread: false })
  t.after(async () => server.stop())
  await server.ready()
  const { address } = server
  const FORWARDED = { 'x-forwarded-for': '203.0.113.7' }
  const statusWith = async (headers: Record<string, string>): Promise<number> => {
    const request = { method: 'POST', body: '{"key":"YQ=="}', headers: { ...headers, connection: 'close' } }
    return (await fetch(`http://${address}/v3/kv/range`, request)).status
  }
  assert.deepEqual(
    [await statusWith({}), await statusWith(FORWARDED), await statusWith({ via: '1.1 edge' })],
    [200, 401, 401],
  )

  const stranger = Skein.connect({ endpoints: [address], metadata: FORWARDED })
  t.after(() => stranger.close())
  await assert.rejects(stranger.get('a'), /only its owner/)
  const key = await node([MAIN, 'auth', 'key', '--data', dataDirectory])
  const holder = Skein.connect({ endpoints: [address], metadata: FORWARDED, key })
  t.after(() => holder.close())
  assert.equal(await holder.get('a'), undefined)
})

test('without the table of sockets, an application needs no option, and others need the key', async (t) => {
  const { readFile } = fs.promises
  t.mock.method(fs.promises, 'readFile', async (...given: Parameters<typeof readFile>) =>
    typeof given[0] === 'string' && given[0].startsWith('/proc/self/net/') ? '' : readFile(...given),
  )
  const listen = `127.0.0.1:${await freePortRange(1)}`
  for (const singleProcess of [false, true]) {
    const dataDirectory = join(directory, 'sandboxed')
    await using skein = Skein.open({ dataDirectory, listen, singleProcess, thread: false, handleSignals: false })
    await skein.start()
    await skein.client.put('a', 'private')
    const get = [MAIN, 'get', 'a', '--endpoints', listen]
    if (process.platform === 'linux') assert.match(await node(get), /only its owner/)
    assert.match(await node([...get, '--data', dataDirectory]), /private/)
  }
})
