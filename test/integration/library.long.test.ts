/** Tests the library like an application uses it: servers and a client in this process, and errors as SkeinError. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { type Client, Skein, SkeinError } from '../../src/index.ts'
import { freePorts } from '../../src/platform/world/node/index.ts'
import { until } from '../support/cluster.testkit.ts'

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text)

for (const thread of [true, false])
  test(`the library: three embedded servers (${thread ? 'in threads of their own' : 'in this thread'}), a client, a graceful end, and the data again after a restart`, async () => {
    const directory = mkdtempSync(join(tmpdir(), 'skein-library-'))
    const ports = await freePorts(3)
    const cluster = ports.map((port, i) => ({ name: `S${i + 1}`, address: `127.0.0.1:${port}` }))
    // A server that a failed test leaves running would keep the process alive.
    const started: { stop(): Promise<void> }[] = []
    const startAll = async () => {
      const servers = await Promise.all(
        cluster.map(({ name, address }) =>
          Skein.start({
            name,
            dataDirectory: join(directory, name),
            listen: address,
            cluster,
            clusterKey: new Uint8Array(32).fill(3),
            thread,
          }),
        ),
      )
      started.push(...servers)
      // A server starts before there is a leader, and the first election takes longer on a busy machine.
      await until(() => servers.every((server) => server.status().leader !== undefined))
      return servers
    }
    try {
      const servers = await startAll()
      const [own] = servers as [(typeof servers)[0]]
      await own.client.put('through the server itself', '1')
      const client = Skein.connect({ endpoints: servers.map((server) => server.address) })
      assert.equal((await client.get('through the server itself'))?.version, 1)
      const put = await client.put(bytes('User_Balance'), bytes('100'))
      assert.equal(put.revision, 3)
      const kv = await client.get(bytes('User_Balance'))
      assert.equal(new TextDecoder().decode(kv?.value), '100')
      assert.equal(await client.get(bytes('nobody')), undefined)
      await assert.rejects(client.range({ key: bytes('User_Balance'), revision: 99 }), (error) => {
        assert.ok(error instanceof SkeinError)
        assert.equal(error.code, 'future-revision')
        assert.equal(error.retryable, false)
        assert.ok(error.hint.length > 0)
        return true
      })
      await client.put('text', 'größe')
      assert.deepEqual((await client.get('text'))?.value, bytes('größe'))
      await assert.rejects(client.put('large', new Uint8Array(3_000_000)), (error) => {
        return error instanceof SkeinError && error.code === 'request-too-large'
      })
      client.close()

      const [first] = cluster
      assert.ok(first !== undefined)
      await assert.rejects(
        Skein.start({
          name: first.name,
          dataDirectory: join(directory, first.name),
          listen: '127.0.0.1:0',
          cluster,
          clusterKey: new Uint8Array(32).fill(3),
        }),
        (error) => error instanceof SkeinError && error.code === 'data-in-use',
      )
      await Promise.all(servers.map((server) => server.stop()))
      await assert.rejects(own.client.get('anything'), SkeinError)

      const again = await startAll()
      const second = Skein.connect({ endpoints: again.map((server) => server.address) })
      const kept = await second.get(bytes('User_Balance'))
      assert.equal(new TextDecoder().decode(kept?.value), '100')
      second.close()
      await Promise.all(again.map((server) => server.stop()))
    } finally {
      await Promise.all(started.map((server) => server.stop()))
      rmSync(directory, { recursive: true, force: true })
    }
  })

test('the library: a server joins a cluster of one, and stops by itself when it is removed', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-library-'))
  const [first, second] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`) as [string, string]
  const options = { clusterKey: new Uint8Array(32).fill(3) }
  const started: { stop(): Promise<void> }[] = []
  const events: string[] = []
  try {
    const cluster = [{ name: 'S1', address: first }]
    started.push(
      await Skein.start({ ...options, name: 'S1', dataDirectory: join(directory, 'S1'), listen: first, cluster }),
    )
    const client = Skein.connect({ endpoints: [first] })
    await client.put('before', 'x')
    const joined = await Skein.start(
      { ...options, name: 'S2', dataDirectory: join(directory, 'S2'), listen: second, join: [first] },
      (event) => events.push(event.type),
    )
    started.push(joined)
    await until(() => !joined.status().isLearner)
    // The other server learns the new one's name and vote from the log.
    let own: bigint | undefined
    while (own === undefined) {
      const { members } = await client.memberList()
      own = members.find((member) => member.name === 'S2' && member.joining !== true)?.id
    }
    await client.memberRemove(own)
    await until(() => events.includes('removed'))
    assert.equal(new TextDecoder().decode((await client.get('before'))?.value), 'x')
    await assert.rejects(
      Skein.start({ ...options, name: 'S2', dataDirectory: join(directory, 'S2'), listen: second, join: [first] }),
      (error) => error instanceof SkeinError && error.code === 'member-removed',
    )
    client.close()
  } finally {
    await Promise.all(started.map((server) => server.stop()))
    rmSync(directory, { recursive: true, force: true })
  }
})

test('the library: invalid options are rejected with a reason at run time', async () => {
  const untyped = Skein as unknown as { start(options: unknown): Promise<unknown>; connect(options: unknown): Client }
  for (const options of [
    {},
    { name: 'S1', dataDirectory: 'd', listen: ':1', cluster: [] },
    { name: 'S1', dataDirectory: 'd', join: ['127.0.0.1:1'] },
  ]) {
    await assert.rejects(
      untyped.start(options),
      (error) => error instanceof SkeinError && error.code === 'invalid-request',
    )
  }
  assert.throws(
    () => untyped.connect({}),
    (error) => error instanceof SkeinError && error.code === 'invalid-request',
  )
  const client = untyped.connect({ endpoints: ['127.0.0.1:1'] })
  for (const value of [undefined, null, 7, [1, 2]] as unknown as string[]) {
    await assert.rejects(
      client.put('k', value),
      (error) => error instanceof SkeinError && error.code === 'invalid-request',
    )
    await assert.rejects(client.get(value), (error) => error instanceof SkeinError && error.code === 'invalid-request')
  }
  client.close()
})

test('the library: a client whose endpoints are all dead says so with a code and a hint', async () => {
  const [port] = await freePorts(1)
  const client = Skein.connect({ endpoints: [`127.0.0.1:${port}`], timeoutMs: 20_000 })
  await assert.rejects(client.get(bytes('k')), (error) => {
    assert.ok(error instanceof SkeinError)
    assert.equal(error.code, 'unreachable')
    assert.equal(error.retryable, true)
    return true
  })
  client.close()
})

test('the library: a signal may be given to any number of calls, watches and locks', async () => {
  const warnings: Error[] = []
  const onWarning = (warning: Error): void => void warnings.push(warning)
  process.on('warning', onWarning)
  const [port] = await freePorts(1)
  const address = `127.0.0.1:${port}`
  const directory = mkdtempSync(join(tmpdir(), 'skein-library-'))
  const server = await Skein.start({
    name: 'S1',
    cluster: [{ name: 'S1', address }],
    listen: address,
    dataDirectory: directory,
    thread: false,
    clusterKey: new Uint8Array(32).fill(3),
    engine: 'memory',
  })
  try {
    const { client } = server
    const lease = await client.grantLease(60)
    const { signal } = lease
    const many = Array.from({ length: 20 }, (_, i) => `k${i}`)
    await Promise.all(many.map((key) => client.get(key, { signal })))
    await Promise.all(many.map((key) => client.watch({ key, signal }).started))
    const locks = await Promise.all(many.map((name) => client.lock(`lock/${name}`, { lease, signal })))
    await lease.revoke()
    assert.ok(locks.every((lock) => lock.signal.aborted))
    // Node.js emits warnings in a later turn.
    await new Promise((resolve) => setImmediate(resolve))
    assert.deepEqual(warnings, [])
  } finally {
    process.off('warning', onWarning)
    await server.stop()
    rmSync(directory, { recursive: true, force: true })
  }
})
