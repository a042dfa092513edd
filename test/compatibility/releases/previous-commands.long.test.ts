/** Runs the previous release's CLI against current servers. Its backups are then restored by both it and the current CLI. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { fileURLToPath } from 'node:url'
import { text } from '../../../src/platform/base/index.ts'
import { type Client, codecs, Skein } from '../../../src/index.ts'
import { buildOlder, missing, PREVIOUS } from './older.testkit.ts'
import { type ServerProcesses, serverProcesses } from '../../support/processes.testkit.ts'

const CURRENT_CLI = fileURLToPath(new URL('../../../src/cli/main.js', import.meta.url))

type Ran = { readonly code: number; readonly stdout: string; readonly said: string }

/** Runs a command of the program. It never rejects, because some commands must fail. */
function run(program: string, ...words: readonly string[]): Promise<Ran> {
  return new Promise((resolve) =>
    execFile(process.execPath, [program, ...words], (error, stdout, stderr) =>
      resolve({
        code: error === null ? 0 : Number(error.code),
        stdout,
        said: `${words.join(' ')}: ${stdout}${stderr}`,
      }),
    ),
  )
}

/** The exit code of a command that had no effect because too few servers responded. */
const UNREACHABLE = 4
/** Some commands allow each server only one second, which a busy machine can miss, so they are retried. */
const ATTEMPTS = 20

async function works(program: string, ...words: readonly string[]): Promise<string> {
  for (let attempt = 1; ; attempt++) {
    const { code, stdout, said } = await run(program, ...words)
    if (code === 0) return stdout
    assert.ok(code === UNREACHABLE && attempt < ATTEMPTS, said)
  }
}

/** The doctor may warn, because a busy machine is a reason for that. */
async function findsNoError(program: string, ...words: readonly string[]): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    const { code, stdout, said } = await run(program, 'doctor', ...words)
    if (code <= 1 && !/^error/m.test(stdout)) return
    assert.ok(attempt < ATTEMPTS, said)
  }
}

async function startToday(t: TestContext, count: number): Promise<{ servers: ServerProcesses; client: Client }> {
  const servers = await serverProcesses(count)
  t.after(() => servers.close())
  for (let i = 0; i < count; i++) servers.start(i)
  for (let i = 0; i < count; i++) await servers.healthy(i)
  const client = Skein.connect({ endpoints: servers.endpoints, timeoutMs: 60_000 })
  t.after(() => client.close())
  return { servers, client }
}

/** Returns all keys with their values and revisions. */
async function contentsOf(client: Client): Promise<readonly string[]> {
  const found: string[] = []
  for await (const { key, value, createRevision, modRevision, lease } of client.scan({ prefix: '' }))
    found.push(`${text(key)}=${text(value)} ${createRevision} ${modRevision} ${lease > 0n}`)
  return found
}

/** Fills a store with every kind of record, including revision times, a queue index and a named lease. */
async function fill(client: Client): Promise<void> {
  await client.put('config/a', 'first')
  await client.put('config/a', 'second')
  const lease = await client.grantLease(1_000_000)
  await client.put('leased', 'x', { lease: lease.id })
  const mails = client.queue('mails', codecs.text)
  for (const job of ['a', 'b']) await mails.push(job)
  await (await mails.take()).complete()
}

/** Makes a server of a new cluster from the backup, and returns what it has. */
async function restored(t: TestContext, file: string, program: string): Promise<readonly string[]> {
  const servers = await serverProcesses(1)
  t.after(() => servers.close())
  const where = ['--data', join(servers.directory, 'S1'), '--name', 'S1', '--cluster', `S1=${servers.endpoints[0]}`]
  await works(program, 'restore', file, ...where, '--keep-revisions', '--no-pause-queues')
  servers.start(0)
  await servers.healthy(0)
  const client = Skein.connect({ endpoints: servers.endpoints, timeoutMs: 60_000 })
  t.after(() => client.close())
  const found = await contentsOf(client)
  const job = await client.queue('mails', codecs.text).take()
  assert.equal(job.value, 'b')
  // The program of the server is removed before anything else at the end of the test.
  await servers.close()
  return found
}

/** Each of these commands must do its work, in this order. */
const COMMANDS: readonly (readonly string[])[] = [
  ['status'],
  ['status', '--json'],
  ['member', 'list'],
  ['put', 'by/an/older/program', '1'],
  ['get', 'by/an/older/program'],
  ['get', 'config/', '--prefix'],
  ['del', 'by/an/older/program'],
  ['lease', 'list'],
  ['alarm', 'list'],
  ['lock', 'older', '--', process.execPath, '-v'],
  ['defrag'],
]
const WITH_SPACES: readonly (readonly string[])[] = [
  ['space', 'list'],
  ['space', 'users', 'carts'],
  ['put', 'order', '2', '--space', 'orders'],
  ['get', 'order', '--space', 'orders'],
  ['value', 'add', 'counter', 'visits', '1', '--space', 'carts'],
  ['user', 'list'],
  ['role', 'list'],
  ['auth', 'status'],
  ['queue', 'show', 'mails'],
]

/** One is stored inline, and one as a blob. */
const OBJECTS = { small: Buffer.from('a small object'), large: Buffer.alloc(3_000_000, 'a large object, ') }

async function usesSpaces(t: TestContext, older: string, servers: ServerProcesses, client: Client): Promise<void> {
  const to = ['--endpoints', servers.endpoints.join()]
  await client.spaces.create('orders')
  await client.spaces.create('carts', { kind: 'available' })
  await client.spaces.createSharded('users', { splits: ['m/'] })
  await client.space('users', { kind: 'sharded' }).put('z/ann', 'a user')
  await client.buckets.create('photos')
  for (const [key, body] of Object.entries(OBJECTS)) await client.bucket('photos').put(key, body)
  for (const words of WITH_SPACES) await works(older, ...words, ...to)

  const all = join(servers.directory, 'all')
  await works(older, 'backup', 'create', all, '--all', ...to)
  await works(CURRENT_CLI, 'backup', 'verify', all)

  for (const program of [older, CURRENT_CLI]) {
    const other = await startToday(t, 1)
    const into = ['--all-spaces', '--replicas', '1', '--endpoints', other.servers.endpoints.join()]
    await works(program, 'restore', all, ...into)
    assert.equal((await other.client.space('orders').get('order'))?.version, 1)
    assert.equal(await other.client.space('carts', { kind: 'available' }).counter('visits').get(), 1)
    for (const [key, body] of Object.entries(OBJECTS))
      assert.ok(body.equals((await (await other.client.bucket('photos').get(key))?.bytes()) ?? Buffer.of()), key)
    assert.equal((await other.client.space('users', { kind: 'sharded' }).get('z/ann'))?.value, 'a user')
  }
}

const { version, commit } = PREVIOUS

test(`the commands of ${version} work with servers of today`, { skip: missing(commit) }, async (t) => {
  const older = buildOlder(commit)
  const { servers, client } = await startToday(t, 3)
  const to = ['--endpoints', servers.endpoints.join()]
  await fill(client)
  for (const words of COMMANDS) {
    const at = words.indexOf('--')
    await works(older, ...words.toSpliced(at < 0 ? words.length : at, 0, ...to))
  }
  await findsNoError(older, ...to)
  const file = join(servers.directory, 'backup')
  const before = await contentsOf(client)
  await works(older, 'backup', 'create', file, ...to)
  await works(older, 'backup', 'verify', file)
  // The previous release's server refuses data of the current feature level.
  for (const restore of [older, CURRENT_CLI]) assert.deepEqual(await restored(t, file, restore), before)
  await usesSpaces(t, older, servers, client)
})
