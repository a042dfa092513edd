/** Restores whole clusters by running the commands that `skein restore` prints, through a shell and as printed. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { allReady, startCluster } from '../../../test/support/cluster.testkit.ts'
import { freePortRange, skein, startSkein, temporaryDirectory, untilTrue, type RunOptions } from '../cli.testkit.ts'
import { ROOT, withClient } from './backup-files.testkit.ts'
import { startFilledCluster } from './replicated-state.testkit.ts'

async function run(args: readonly string[], options?: RunOptions): Promise<string> {
  const { code, stdout, stderr } = await skein(args, options)
  assert.equal(code, 0, `${args.join(' ')}: ${stdout}${stderr}`)
  return stdout
}

/** The arguments that a shell makes of the command after this label. */
function advised(printed: string, label: string): readonly string[] {
  const line = new RegExp(`${label}: skein (.*)`).exec(printed)?.[1]
  assert.ok(line !== undefined, printed)
  return execFileSync('sh', ['-c', `printf '%s\\n' ${line}`], { encoding: 'utf8' })
    .trimEnd()
    .split('\n')
}

/** Paths that need quoting. The new data directory looks like a new volume. */
function pathsOf(t: TestContext): { readonly saved: string; readonly data: string; readonly root: string } {
  const directory = temporaryDirectory()
  t.after(async () => directory.remove())
  const data = join(directory.path, 'new disk')
  mkdirSync(join(data, 'lost+found'), { recursive: true })
  return { saved: join(directory.path, "ann's backup"), data, root: directory.path }
}

test('a cluster that is restored server by server has all replicated state of the old one', async (t) => {
  const { saved, data, root } = pathsOf(t)
  const { endpoint, read, before } = await startFilledCluster(t)
  const env = { SKEIN_USER: `${ROOT.username}:${ROOT.password}` }
  await run(['backup', saved, '--all-spaces', '--files', '--endpoints', endpoint, '--user', env.SKEIN_USER])

  const address = `127.0.0.1:${await freePortRange(1)}`
  const server = ['--data', data, '--name', 'S1', '--cluster', `S1=${address}`, '--cluster-token', 'a token']
  const printed = await run(['restore', saved, ...server], { env })
  const keyFile = join(root, 'cluster-key')
  writeFileSync(keyFile, '07'.repeat(32), { mode: 0o600 })
  startSkein([...advised(printed, 'start it with'), '--cluster-key-file', keyFile, '--zone', 'east'])
  await untilTrue('the server is ready', async () =>
    allReady([address]).then(
      () => true,
      () => false,
    ),
  )
  await run(advised(printed, 'restore the rest'), { env })
  assert.deepEqual(await read(address), before)
})

test('a directory of --all-spaces restores a cluster, and the advice raises an old level first', async (t) => {
  const { saved, data } = pathsOf(t)
  const old = await startCluster(1, { beginsAsOlder: true })
  t.after(async () => old.close())
  await withClient(old.endpoints, async (client) => {
    await client.spaces.create('orders')
    for (const value of ['1', '2']) await client.space('orders').put('a', value)
  })
  await run(['backup', saved, '--all-spaces', '--endpoints', old.endpoints.join(',')])
  assert.equal((await run(['backup', 'status', saved])).match(/is intact/g)?.length, 2)

  const port = await freePortRange(1)
  const printed = await run([
    'restore',
    saved,
    '--up-data',
    data,
    '--servers',
    '1',
    '--port',
    `${port}`,
    '--bump-revision',
    '1000',
  ])
  await startSkein(advised(printed, 'start it with')).line(/^ready/)
  await run(advised(printed, 'raise the level first'))
  assert.match(await run(advised(printed, 'restore the rest')), /orders has 1 key from .*, at revision 1003/)
  const restored = await withClient([`127.0.0.1:${port}`], async (client) => client.space('orders').get('a'))
  assert.equal(restored?.version, 2)
})

test('after a lost quorum, a survivor’s directory restores every space, and the last backup the objects', async (t) => {
  const { saved, root } = pathsOf(t)
  const old = await startCluster(3)
  t.after(async () => old.close())
  const rescued = join(root, 'rescued')
  const survivor = old.endpoints.slice(0, 1)
  await withClient(old.endpoints, async (client) => {
    await client.spaces.create('orders')
    await client.spaces.create('carts', { kind: 'available' })
    await client.space('carts', { kind: 'available' }).counter('views').add(3)
    await client.spaces.createSharded('users')
    await client.space('users', { kind: 'sharded' }).put('ann/name', 'Ann')
    await client.buckets.create('photos')
    await client.bucket('photos').put('cat', 'purr')
    await run(['backup', 'create', saved, '--all-spaces', '--files', '--endpoints', old.endpoints.join(',')])
    await client.space('orders').put('late', 'after the backup')
  })
  await untilTrue('the survivor has the late write', async () => {
    const read = await skein(['get', 'late', '--space', 'orders', '--serializable', '--endpoints', ...survivor])
    return read.code === 0
  })
  for (const { running } of old.servers.slice(1)) await new Promise<void>((resolve) => running.stop(resolve))
  const rescue = ['backup', 'create', rescued, '--all-spaces', '--serializable', '--timeout', '3s']
  assert.match((await skein([...rescue, '--endpoints', ...survivor])).stderr, /lacks the objects\. Add --files/)

  const fresh = await startCluster(3)
  t.after(async () => fresh.close())
  const at = ['--endpoints', fresh.endpoints.join(',')]
  assert.match(
    (await skein(['restore', rescued, '--whole-cluster', ...at])).stdout,
    /missing:\n {2}objects\n[^]*--whole-cluster --abandon/,
  )
  await run(['restore', saved, '--all-spaces', ...at])
  await withClient(fresh.endpoints, async (client) => {
    assert.deepEqual((await client.space('orders').get('late'))?.value, new TextEncoder().encode('after the backup'))
    assert.ok(await client.space('users', { kind: 'sharded' }).get('ann/name'))
    assert.equal(await (await client.bucket('photos').get('cat'))?.text(), 'purr')
    const views = client.space('carts', { kind: 'available' }).counter('views')
    await untilTrue('the counter is back', async () => (await views.get()) === 3)
  })
})
