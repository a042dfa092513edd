/**
 * Skein takes the place of Debian's etcd, with the commands that people type, while programs write there. The follower
 * and the new cluster's server are killed on the way. `etcdctl watch` must see every change once and in order, and a
 * lock must be kept.
 */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { after, test } from 'node:test'
import { missing, startEtcd } from '../../../test/compatibility/etcd/etcd.testkit.ts'
import { etcdctl } from '../../../test/compatibility/etcd/etcdctl.testkit.ts'
import { Skein } from '../../index.ts'
import { freePortRange, skein, startSkein, temporaryDirectory, untilTrue } from '../cli.testkit.ts'
import { checkLoad, startLoad, WATCHED } from './load.testkit.ts'

const PATIENCE_MS = 120_000
const A_SECOND = 500
const skip = missing('etcd') || missing('etcdctl')

const temporary = temporaryDirectory()
after(() => temporary.remove())

/** Runs etcdctl, and returns what it prints. */
async function ctl(endpoint: string, line: string, input = ''): Promise<string> {
  const { status, stdout, stderr } = await etcdctl([endpoint], line, input)
  assert.equal(status, 0, `${line}: ${stderr}`)
  return stdout
}

/** Makes a cluster of one server that is to follow an etcd, and returns a function that starts it. */
async function makeFollower(
  etcd: string,
  name: string,
  own: string,
  user = '',
): Promise<(...extra: readonly string[]) => Promise<ReturnType<typeof startSkein>>> {
  const [file, data] = [join(temporary.path, `${name}.db`), join(temporary.path, name)]
  await ctl(etcd, `${user} snapshot save ${file}`)
  const words = ['--data', data, '--name', 'S1', '--cluster', `S1=${own}`]
  const made = await skein(['restore', file, ...words, '--follow'])
  assert.equal(made.code, 0, made.stderr)
  return async (...extra) => {
    const server = startSkein(['server', ...words, ...extra])
    await server.line(/^serving/)
    return server
  }
}

async function end(running: ReturnType<typeof startSkein>, signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
  running.child.kill(signal)
  await running.ended()
}

test('skein follow migrates from a live etcd', { skip }, async (t) => {
  const etcd = await startEtcd(1)
  t.after(() => etcd.close())
  const [old] = etcd.endpoints as readonly [string]
  const own = `127.0.0.1:${await freePortRange(1)}`
  await ctl(old, 'put settings one')
  const serve = await makeFollower(old, 'new', own)
  // The etcd still has its address. The server listens there as soon as it has stopped.
  const atOld = ['--listen-space', `default=${old}`]
  let server = await serve(...atOld)
  const to = ['--endpoints', own]
  assert.match((await skein(['put', 'a', 'b', ...to])).stderr, /follows an etcd, and answers no clients yet/)
  const nowhere = await skein(['follow', 'run', `127.0.0.1:${await freePortRange(1)}`, ...to])
  assert.match(nowhere.stderr, /the etcd cannot be reached[^]*--etcd-ca/)

  // Starts a client that knows only the etcd's address.
  const begin = (...words: readonly string[]): ChildProcess => {
    const env = { ...process.env, ETCDCTL_API: '3' }
    const child = spawn('etcdctl', [`--endpoints=${old}`, ...words], { env, stdio: ['ignore', 'pipe', 'ignore'] })
    t.after(() => child.kill('SIGKILL'))
    return child
  }
  let seen = ''
  begin('watch', WATCHED)
    .stdout?.setEncoding('utf8')
    .on('data', (text: string) => (seen += text))
  const lock = begin('lock', 'deploy', '--ttl', '60')
  const [locked] = (await once(lock.stdout as NodeJS.ReadableStream, 'data')) as [Buffer]
  await using client = Skein.connect({ endpoints: [old], timeoutMs: PATIENCE_MS })
  const load = startLoad(client, A_SECOND)

  for (const isKilled of [false, true]) {
    const follower = startSkein(['follow', 'run', old, ...to])
    await follower.line(/^at revision \d+/)
    if (isKilled) {
      await end(server, 'SIGKILL')
      server = await serve(...atOld)
    }
    await pause(300)
    await end(follower, 'SIGKILL')
  }
  assert.match((await skein(['follow', 'finish', old, '--yes', ...to])).stderr, /clients still reach the etcd at 127/)

  load.takePauseMs()
  const finished = await skein(['follow', 'finish', old, '--stop-writes', '--yes', ...to])
  assert.match(
    finished.stdout,
    /^equal at revision \d+: all keys \(checksum \d+\), \d+ leases, 0 users\n/,
    finished.stderr,
  )
  await etcd.kill(0)
  const [before = 0] = load.written
  await untilTrue('clients write to the new cluster', () => (load.written[0] ?? 0) > before + 20)
  t.diagnostic(`clients waited for ${Math.round(load.takePauseMs())} ms`)
  await load.end()
  assert.match((await skein(['follow', 'cancel', ...to])).stderr, /already serves clients/)

  await checkLoad(client, load.written)
  const [count = 0] = load.written
  await untilTrue('the last number was seen', () => seen.includes(`\n${count}\n`))
  const numbers = seen.split('\n').filter((line) => /^\d+$/.test(line))
  assert.deepEqual(
    [...new Set(numbers)],
    Array.from({ length: count }, (_, i) => `${i + 1}`),
  )
  assert.notEqual(await client.get(locked.toString().trim()), undefined, 'the lock is kept')
  await end(server)
})

test('skein follow finish re-enables the etcd’s writes if the users differ', { skip }, async (t) => {
  const data = ['--data-dir', join(temporary.path, 'etcd')]
  let etcd = await startEtcd(1, data)
  t.after(() => etcd.close())
  let [old] = etcd.endpoints as readonly [string]
  const own = `127.0.0.1:${await freePortRange(1)}`
  for (const user of ['root:secret', 'ann:one']) await ctl(old, `user add ${user}`)
  await ctl(old, 'user grant-role root root')
  await ctl(old, 'auth enable')
  const user = '--user root:secret'
  const root = user.split(' ')
  const server = await (await makeFollower(old, 'first', own, user))()
  await ctl(old, `${user} put a c`)
  const to = ['--yes', '--endpoints', own]
  assert.notEqual((await skein(['follow', 'finish', old, '--stop-writes', ...to])).code, 0, 'only root may do this')
  for (const change of ['passwd ann --interactive=false', 'delete ann']) {
    await ctl(old, `${user} user ${change}`, 'two\n')
    const different = await skein(['follow', 'finish', old, '--stop-writes', ...to, ...root])
    assert.match(different.stderr, /the users and roles are not equal[^]*The etcd accepts writes again/)
    await ctl(old, `${user} put a d`)
  }
  assert.match((await skein(['get', 'a', ...root, '--endpoints', own])).stderr, /follows an etcd/)
  await end(server)

  // A new snapshot has the users as they are now. This time the etcd leaves the address that its clients know.
  const next = await (await makeFollower(old, 'second', own, user))()
  await ctl(old, `${user} put a e`)
  const advertised = ['--advertise-client-urls', `http://${old}`]
  await etcd.close()
  etcd = await startEtcd(1, [...data, ...advertised])
  ;[old] = etcd.endpoints as readonly [string]
  const finished = await skein(['follow', 'finish', old, ...to, ...root])
  assert.match(finished.stdout, /, 0 leases, 1 users\n/, finished.stderr)
  assert.equal((await skein(['get', 'a', '--value-only', ...root, '--endpoints', own])).stdout, 'e')
  await end(next)
})
