/** Backs up and restores a whole real cluster with the command. */
import assert from 'node:assert/strict'
import { existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { text, utf8 } from '../../platform/base/index.ts'
import { connectClient } from '../../client/index.ts'
import { openNodeWorld } from '../../platform/world/node/index.ts'
import { freePortRange, skein, startCluster, temporaryDirectory } from '../cli.testkit.ts'

const KEYS = 700
const LEASE = 77n

type Dump = {
  readonly revision: number
  readonly lines: readonly string[]
  readonly old: string
  readonly leases: readonly bigint[]
}

async function withClient<T>(
  endpoints: readonly string[],
  use: (client: ReturnType<typeof connectClient>) => Promise<T>,
): Promise<T> {
  const world = openNodeWorld({
    onFail: (violation) => {
      throw violation
    },
  })
  const client = connectClient(world, { endpoints })
  try {
    return await use(client)
  } finally {
    client.close()
    world.stop()
  }
}

/** Reads everything that a client can see: every pair with its revisions and lease, an old value, and the leases. */
async function dump(endpoints: readonly string[]): Promise<Dump> {
  return withClient(endpoints, async (client) => {
    const range = await client.range({ key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) })
    const past = await client.range({ key: 'key1', revision: 3 })
    const leases = await client.leases()
    return {
      revision: range.header?.revision ?? 0,
      lines: range.kvs.map(
        (kv) => `${text(kv.key)}=${text(kv.value)} ${kv.createRevision} ${kv.modRevision} ${kv.version} ${kv.lease}`,
      ),
      old: past.kvs.map((kv) => text(kv.value)).join(),
      leases,
    }
  })
}

test('a live cluster is backed up and restored with every key, revision and lease', async (t) => {
  const directory = temporaryDirectory()
  t.after(() => directory.remove())
  const firstPort = await freePortRange(3)
  const file = join(directory.path, 'backup.skein')
  const running = await startCluster([
    '--servers',
    '3',
    '--port',
    String(firstPort),
    '--data',
    join(directory.path, 'one'),
  ])
  const endpoints = running.ready.servers.map(({ address }) => address)
  await withClient(endpoints, async (client) => {
    await client.grantLease(3_600, { id: LEASE })
    await client.put('key1', 'first')
    await client.put('key1', 'second', { lease: LEASE })
    for (let i = 0; i < KEYS; i += 50) {
      await Promise.all(Array.from({ length: 50 }, (_, k) => client.put(`key${i + k}`, 'x'.repeat((i + k) % 300))))
    }
    await client.deleteRange({ key: 'key5' })
    await client.put(`big`, 'y'.repeat(1_000_000))
  })
  const before = await dump(endpoints)
  const ran = await skein([
    'backup',
    'create',
    file,
    '--space',
    'default',
    '--json',
    '--endpoints',
    endpoints.join(','),
  ])
  assert.equal(ran.code, 0, ran.stderr)
  const told = JSON.parse(ran.stdout) as { revision: number; records: number }
  assert.equal(told.revision, before.revision)
  assert.ok(told.records > 2 * KEYS)
  assert.ok(!existsSync(`${file}.unfinished`))
  // This write comes after the backup, so it must be missing after the restore.
  await withClient(endpoints, (client) => client.put('later', '1'))
  running.child.kill('SIGTERM')
  await running.ended()

  const status = await skein(['backup', 'verify', file, '--json'])
  assert.deepEqual(JSON.parse(status.stdout), { ...JSON.parse(ran.stdout), file })

  const data = join(directory.path, 'two')
  const secondPort = await freePortRange(3)
  const made = await skein([
    'restore',
    file,
    '--up-data',
    data,
    '--keep-revisions',
    '--servers',
    '3',
    '--port',
    String(secondPort),
  ])
  assert.equal(made.code, 0, made.stderr)
  assert.match(made.stdout, /start it with: /)
  const again = await startCluster(['--data', data])
  t.after(() => again.child.kill('SIGKILL'))
  for (const { address } of again.ready.servers) assert.deepEqual(await dump([address]), before, address)
  // The restored cluster takes writes, and a restored lease deletes its key when it is revoked.
  const fresh = again.ready.servers.map(({ address }) => address)
  await withClient(fresh, async (client) => {
    const { header } = await client.put('new', '1')
    assert.equal(header?.revision, before.revision + 1)
    await client.revokeLease(LEASE)
  })
  again.child.kill('SIGTERM')
  await again.ended()

  const twice = await skein(['restore', file, '--up-data', data])
  assert.equal(twice.code, 1)
  assert.match(twice.stderr, /already holds a cluster/)
})

test('one server, with the revision bumped: what was before is compacted', async (t) => {
  const directory = temporaryDirectory()
  t.after(() => directory.remove())
  const port = await freePortRange(2)
  const file = join(directory.path, 'b')
  const one = await startCluster(['--servers', '1', '--port', String(port), '--data', join(directory.path, 'one')])
  const endpoint = [`127.0.0.1:${port}`]
  await withClient(endpoint, (client) => client.put('key1', '1'))
  const ran = await skein(['backup', 'create', file, '--space', 'default', '--json', '--endpoints', endpoint.join()])
  assert.equal(ran.code, 0, ran.stderr)
  one.child.kill('SIGTERM')
  await one.ended()
  const { revision } = JSON.parse(ran.stdout) as { revision: number }

  const key = join(directory.path, 'cluster-key')
  assert.equal((await skein(['keygen', key])).code, 0)
  const data = join(directory.path, 'S1')
  const cluster = ['--cluster', `S1=127.0.0.1:${port + 1}`, '--cluster-token', 'again']
  const arguments_ = ['restore', file, '--data', data, '--name', 'S1', ...cluster]
  const made = await skein([...arguments_, '--json'])
  assert.equal(made.code, 0, made.stderr)
  const skipped = (JSON.parse(made.stdout) as { revision: number }).revision
  assert.ok(skipped >= revision + 1_000_000_000)
  assert.match((await skein(arguments_)).stderr, /is not empty/)
  const second = await skein(['restore', file, '--data', join(directory.path, 'again'), '--name', 'S1', ...cluster])
  assert.match(second.stdout, /start it with: .*server --name S1 --data .*again --cluster \S+ --cluster-token again$/m)

  const { startSkein } = await import('../cli.testkit.ts')
  const server = startSkein(['server', '--name', 'S1', '--data', data, '--cluster-key-file', key, ...cluster])
  t.after(() => server.child.kill('SIGKILL'))
  await server.line(/^serving/)
  await withClient([`127.0.0.1:${port + 1}`], async (client) => {
    const found = await client.get('key1')
    assert.equal(found === undefined ? '' : text(found.value), '1')
    await assert.rejects(client.range({ key: 'key1', revision }), { code: 'compacted' })
    const { header } = await client.put('key1', '2')
    assert.equal(header?.revision, skipped + 1)
  })
  server.child.kill('SIGTERM')
  await server.ended()
})

test('a partitioned server is backed up only with --serializable', async (t) => {
  const directory = temporaryDirectory()
  t.after(() => directory.remove())
  const port = await freePortRange(2)
  const cluster = await startCluster(['--servers', '2', '--port', String(port), '--data', join(directory.path, 'two')])
  t.after(() => cluster.child.kill('SIGKILL'))
  const [one, other] = cluster.ready.servers as [(typeof cluster.ready.servers)[0], (typeof cluster.ready.servers)[0]]
  await withClient([one.address], (client) => client.put('key1', '1'))
  process.kill(other.pid, 'SIGKILL')
  const file = join(directory.path, 'b')
  const asked = ['backup', 'create', file, '--space', 'default', '--endpoints', one.address]
  const refused = await skein(asked)
  assert.equal(refused.code, 4, refused.stderr)
  assert.match(refused.stderr, /add --serializable to save what this server has/)
  assert.ok(!existsSync(file) && !existsSync(`${file}.unfinished`))
  // Writes to /dev/full fail as on a full disk.
  if (existsSync('/dev/full')) {
    symlinkSync('/dev/full', `${file}.unfinished`)
    const full = await skein([...asked, '--serializable'])
    assert.deepEqual([full.code, existsSync(`${file}.unfinished`)], [1, false], full.stderr)
    assert.match(full.stderr, /the disk is full/)
  }
  assert.match(
    (await skein(['backup', 'create', join(directory.path, 'none', 'b'), ...asked.slice(3), '--serializable'])).stderr,
    /no such directory/,
  )
  const saved = await skein([...asked, '--serializable'])
  assert.equal(saved.code, 0, saved.stderr)
  assert.ok(existsSync(file))

  // An existing file is not replaced, because it may be the last backup that there is.
  writeFileSync(file, 'precious')
  const kept = await skein([...asked, '--serializable'])
  assert.deepEqual([kept.code, readFileSync(file, 'utf8')], [1, 'precious'])
  assert.match(kept.stderr, /exists already\n.*--force\.\n.*already-exists/)
  assert.equal((await skein([...asked, '--serializable', '--force'])).code, 0)
  assert.equal((await skein(['backup', 'verify', file])).code, 0)
  const inTheWay = await skein(['backup', 'create', directory.path, ...asked.slice(3), '--serializable', '--force'])
  assert.match(inTheWay.stderr, /cannot be written: .*directory/)
  cluster.child.kill('SIGTERM')
  await cluster.ended()
})

test('a damaged backup is rejected with the position of the damage', async (t) => {
  const directory = temporaryDirectory()
  t.after(() => directory.remove())
  const port = await freePortRange(1)
  const file = join(directory.path, 'b')
  const one = await startCluster(['--servers', '1', '--port', String(port), '--data', join(directory.path, 'one')])
  await withClient([`127.0.0.1:${port}`], (client) => client.put('key1', 'v'.repeat(1_000)))
  assert.equal(
    (await skein(['backup', 'create', file, '--space', 'default', '--endpoints', `127.0.0.1:${port}`])).code,
    0,
  )
  one.child.kill('SIGTERM')
  await one.ended()

  const bytes = readFileSync(file)
  const data = join(directory.path, 'new')
  const tried = async (content: Uint8Array): Promise<string> => {
    writeFileSync(`${file}2`, content)
    const { code, stderr } = await skein(['restore', `${file}2`, '--up-data', data, '--servers', '1'])
    assert.equal(code, 1, stderr)
    assert.ok(!existsSync(join(data, 'cluster.json')) && !existsSync(join(data, 'S1')))
    return stderr
  }
  assert.match(
    await tried(bytes.subarray(0, bytes.length - 60)),
    /byte \d+: it is truncated here.*\n.*\n.*backup-damaged/,
  )
  const flipped = Buffer.from(bytes)
  flipped[500] = (flipped[500] as number) ^ 1
  assert.match(await tried(flipped), /damaged at byte 70: a block's checksum is wrong/)
  assert.match(await tried(utf8('no backup at all')), /does not begin as a backup/)
  mkdirSync(data, { recursive: true })
  writeFileSync(join(data, 'precious'), '1')
  const { code, stderr } = await skein(['restore', file, '--up-data', data, '--servers', '1'])
  assert.equal(code, 1)
  assert.match(stderr, /not empty/)
})
