/**
 * Moves a store between Debian's etcd and Skein by snapshot files. Everything visible to clients must be preserved:
 * pairs and revisions, uncompacted history, leases with their keys, and users with their passwords.
 */
import assert from 'node:assert/strict'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { freePortRange, skein, startCluster, temporaryDirectory } from '../../../src/cli/cli.testkit.ts'
import { withWorld } from '../../../src/cli/client-session.ts'
import { missing, startEtcd, type EtcdCluster } from './etcd.testkit.ts'
import { etcdctl } from './etcdctl.testkit.ts'

const skip = missing('etcdctl') || missing('etcd')
const COMPACTED = 12
const LEASE = 77n

async function ctl(endpoint: string, line: string, input = ''): Promise<string> {
  const { status, stdout, stderr } = await etcdctl([endpoint], line, input)
  assert.equal(status, 0, `${line}: ${stderr}`)
  return stdout
}

/** Fills a store with each kind of thing that a snapshot has. */
async function fill(endpoint: string): Promise<void> {
  await withWorld(async (connect) => {
    const client = connect({ endpoints: [endpoint] })
    await client.grantLease(3_600, { id: LEASE, keepAlive: false })
    await client.grantLease(1_800, { id: LEASE + 1n, keepAlive: false })
    for (let i = 0; i < 40; i++) await client.put(`key${i % 7}`, `${'long '.repeat(i * 30)}${i}`)
    await client.put(Uint8Array.of(0, 255, 0, 0), 'odd key')
    await client.put('leased', 'x', { lease: LEASE })
    await client.put('leased once', 'x', { lease: LEASE })
    await client.put('leased once', 'y')
    await client.put('empty', '')
    await client.delete('key3')
    await client.put('key3', 'again')
    await client.delete('key4')
  })
  await ctl(endpoint, 'txn', '\nput both 1\ndel key5\nput and 2\n\n\n')
  await ctl(endpoint, `compact ${COMPACTED}`)
  await ctl(endpoint, 'user add root:secret')
  await ctl(endpoint, 'user grant-role root root')
  await ctl(endpoint, 'role add reader')
  await ctl(endpoint, 'role grant-permission reader read key --prefix')
  await ctl(endpoint, 'user add ann:pa55')
  await ctl(endpoint, 'user grant-role ann reader')
}

/** Everything that clients can see in a store. */
async function seen(endpoint: string): Promise<unknown> {
  const found = await withWorld(async (connect) => {
    const client = connect({ endpoints: [endpoint] })
    const now = await client.range({ prefix: '' })
    const revision = now.header?.revision ?? 0
    const past = await client.range({ prefix: '', revision: revision - 5 })
    await assert.rejects(client.range({ prefix: '', revision: COMPACTED - 1 }), { code: 'compacted' })
    const history: unknown[] = []
    for await (const { events } of client.watch({ prefix: '', startRevision: COMPACTED })) {
      history.push(...events.map(({ type, kv }) => ({ type, kv })))
      if (events.some(({ kv }) => kv.modRevision === revision)) break
    }
    return { revision, now: now.kvs, past: past.kvs, history, leases: new Set(await client.leases()) }
  })
  const lease = await ctl(endpoint, `lease timetolive ${LEASE.toString(16)} --keys`)
  assert.match(lease, /granted with TTL\(3600s\).*keys\(\[leased\]\)/)
  const users = await Promise.all(['user list', 'user get ann', 'role get reader'].map((line) => ctl(endpoint, line)))
  return { ...found, users }
}

/** Enables auth, and checks that the old passwords and permissions apply. */
async function checkUsers(endpoint: string): Promise<void> {
  await ctl(endpoint, 'auth enable')
  assert.match(await ctl(endpoint, '--user ann:pa55 get key3'), /again/)
  assert.match((await etcdctl([endpoint], '--user ann:pa55 put key3 x')).stderr, /permission denied/)
  assert.match((await etcdctl([endpoint], '--user ann:other get key3')).stderr, /authentication failed/)
  await ctl(endpoint, '--user root:secret auth disable')
}

describe('files of etcd 3.4', { skip }, () => {
  const directory = temporaryDirectory()
  const data = join(directory.path, 'etcd')
  const snapshot = join(directory.path, 'monday.db')
  let etcd: EtcdCluster
  let expected: unknown
  before(async () => {
    etcd = await startEtcd(1, ['--data-dir', data])
    const [endpoint = ''] = etcd.endpoints
    await fill(endpoint)
    await ctl(endpoint, `snapshot save ${snapshot}`)
    expected = await seen(endpoint)
  })
  after(async () => {
    await etcd?.close()
    await directory.remove()
  })

  /** Makes a cluster of Skein from the file, and calls `use` with one of its servers. */
  async function restored(name: string, file: string, use: (endpoint: string) => Promise<void>): Promise<void> {
    const up = join(directory.path, name)
    const port = String(await freePortRange(1))
    const made = await skein(['restore', file, '--up-data', up, '--servers', '1', '--port', port, '--keep-revisions'])
    assert.equal(made.code, 0, made.stderr)
    assert.match(
      made.stdout,
      /1 server of a new cluster\n {2}revision \d+, compacted at 12\n {2}11 keys in \d+ versions, /,
    )
    const running = await startCluster(['--data', up])
    try {
      await use(running.ready.servers[0]?.address ?? '')
    } finally {
      running.child.kill('SIGTERM')
      await running.ended()
    }
  }

  test('an etcd snapshot restores to an equal Skein cluster, and back to an etcd', async () => {
    const status = await skein(['backup', 'verify', snapshot])
    assert.match(
      status.stdout,
      /is intact: a snapshot of etcd 3\.4 or older\n.*\n {2}11 keys in \d+ versions, 2 leases, 2 users/,
    )
    const back = join(directory.path, 'back.db')
    await restored('from-snapshot', snapshot, async (endpoint) => {
      assert.deepEqual(await seen(endpoint), expected)
      await ctl(endpoint, `snapshot save ${back}`)
      const saved = `${back}.skein`
      const ran = await skein(['backup', 'create', saved, '--as', 'etcd', '--endpoints', endpoint])
      assert.match(ran.stdout, /written for etcd\n.*\n {2}11 keys in /, ran.stderr)
      assert.deepEqual(readFileSync(saved), readFileSync(back))
      await checkUsers(endpoint)
    })
    assert.match(await ctl('', `snapshot status ${back} -w json`), /"revision":\d+/)
    const again = join(directory.path, 'etcd again')
    const peer = 'http://127.0.0.1:2380'
    const member = `--name S1 --initial-cluster S1=${peer} --initial-advertise-peer-urls ${peer}`
    await ctl('', `snapshot restore ${back} --data-dir "${again}" ${member}`)
    const made = await startEtcd(1, ['--data-dir', again])
    try {
      const [endpoint = ''] = made.endpoints
      assert.deepEqual(await seen(endpoint), expected)
      await checkUsers(endpoint)
      await ctl(endpoint, 'put after 1')
      await ctl(endpoint, 'compact 40')
    } finally {
      await made.close()
    }
  })

  test('a snapshot fills a space of a running cluster', async () => {
    const port = String(await freePortRange(1))
    const running = await startCluster(['--servers', '1', '--port', port, '--data', join(directory.path, 'running')])
    try {
      const at = ['--endpoints', running.ready.servers[0]?.address ?? '']
      const { stdout, stderr } = await skein(['restore', snapshot, '--space', 'orders', ...at])
      assert.match(stdout, /^orders has 11 keys and 2 users from /, stderr)
      assert.equal((await skein(['get', 'key3', '--space', 'orders', ...at])).stdout, 'key3\nagain\n')
    } finally {
      running.child.kill('SIGTERM')
      await running.ended()
    }
  })

  test('a truncated, corrupt or unfinished snapshot is rejected with a reason, and nothing is created', async () => {
    const bytes = readFileSync(snapshot)
    const changed = Buffer.from(bytes)
    changed[bytes.length >> 1] = (changed[bytes.length >> 1] as number) ^ 1
    const file = join(directory.path, 'bad.db')
    const up = join(directory.path, 'never')
    for (const [content, reason] of [
      [bytes.subarray(0, 9_000), /cut off: it has \d+ of \d+ bytes/],
      [bytes.subarray(0, -32), /it has no checksum at its end/],
      [changed, /its SHA-256 is wrong/],
    ] as const) {
      writeFileSync(file, content)
      const { code, stderr } = await skein(['restore', file, '--up-data', up])
      assert.equal(code, 1)
      assert.match(stderr, reason)
      assert.ok(!existsSync(up))
    }
  })

  test('a stopped etcd’s directory is restored, and a killed one’s is rejected', async () => {
    await etcd.kill(0, 'SIGTERM')
    await restored('from-directory', data, async (endpoint) => assert.deepEqual(await seen(endpoint), expected))

    // This etcd's changes are only in its WAL, as any etcd's are for up to 100 ms.
    const killed = join(directory.path, 'killed')
    const lazy = await startEtcd(1, ['--data-dir', killed, '--backend-batch-interval=1h'])
    await ctl(lazy.endpoints[0] ?? '', 'put key value')
    await lazy.close()
    const { code, stderr } = await skein(['backup', 'verify', killed])
    assert.equal(code, 1)
    assert.match(stderr, /its log may have changes that its database lacks.*\n.*etcdctl snapshot save/)
  })
})
