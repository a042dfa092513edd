/**
 * Tests the client on real sockets: with real etcd, with a Skein cluster, and with servers that are down, silent, or
 * gone in the middle of a call.
 */
import assert from 'node:assert/strict'
import { connect, createServer, type AddressInfo, type Server, type Socket } from 'node:net'
import { after, before, describe, test } from 'node:test'
import { SkeinError, text, utf8 } from '../../src/platform/base/index.ts'
import { connectClient, type Client, type ClientOptions } from '../../src/client/index.ts'
import { COMPARE_RESULT, COMPARE_TARGET } from '../../src/protocol/etcd/index.ts'
import { freePorts, openNodeWorld, type NodeWorld } from '../../src/platform/world/node/index.ts'
import { allListed, startCluster, until, type TestCluster } from '../support/cluster.testkit.ts'
import { ELECTION_TIMEOUT_MS, missing, startEtcd, type EtcdCluster } from '../compatibility/etcd/etcd.testkit.ts'
import { codeOf } from '../../src/platform/base/error-code.testkit.ts'

const EMPTY = new Uint8Array(0)
const PUT = { lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false }

function openWorld(): NodeWorld {
  return openNodeWorld({
    onFail: (violation) => {
      throw violation
    },
  })
}

/** A TCP proxy between clients and a server, with injectable faults. */
async function startProxy(target: string): Promise<{
  address: string
  /** Returns how many connections there have been. */
  connections(): number
  /** The number of HTTP/2 PINGs that clients have sent. */
  pings(): number
  mute(): void
  dropAnswers(): void
  cut(): void
  close(): void
}> {
  const [host, port] = target.split(':') as [string, string]
  let passes = true
  let cutsAtAnswer = false
  let connections = 0
  let pings = 0
  const sockets = new Set<Socket>()
  const server: Server = createServer((client) => {
    connections++
    const upstream = connect(Number(port), host)
    for (const socket of [client, upstream]) {
      sockets.add(socket)
      socket.on('error', () => {})
      socket.on('close', () => sockets.delete(socket))
    }
    client.on('data', (data) => {
      // A frame of 17 bytes with type 6 and no flags is a PING without ACK.
      if (data.length === 17 && data[3] === 6 && data[4] === 0) pings++
      if (passes) upstream.write(data)
    })
    upstream.on('data', (data) => {
      if (cutsAtAnswer) {
        client.destroy()
        upstream.destroy()
      } else if (passes) client.write(data)
    })
    client.on('close', () => upstream.destroy())
    upstream.on('close', () => client.destroy())
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const cut = (): void => {
    for (const socket of sockets) socket.destroy()
  }
  return {
    address: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    connections: () => connections,
    pings: () => pings,
    mute: () => (passes = false),
    dropAnswers: () => (cutsAtAnswer = true),
    cut,
    close() {
      cut()
      server.close()
    },
  }
}

/** Exercises every client call. The results must be the same on every etcd v3 cluster. */
async function exercise(client: Client, endpoints: readonly string[]): Promise<unknown[]> {
  const seen: unknown[] = []
  const key = utf8('client/a')
  const first = await client.put(key, utf8('1'))
  const base = first.header?.revision ?? 0
  const again = await client.put(key, utf8('2'), { prevKv: true })
  seen.push(text(again.prevKv?.value ?? EMPTY), (again.header?.revision ?? 0) - base)
  seen.push(text((await client.get(key))?.value ?? EMPTY), await client.get(utf8('client/none')))
  const compare = {
    key,
    rangeEnd: EMPTY,
    result: COMPARE_RESULT.equal,
    target: COMPARE_TARGET.value,
    operand: { type: 'value', value: utf8('2') },
  } as const
  const success = [{ type: 'put', put: { ...PUT, key: utf8('client/b'), value: utf8('x') } }] as const
  seen.push((await client.txn({ compare: [compare], success, failure: [] })).succeeded)
  const range = await client.range({ key: utf8('client/'), rangeEnd: utf8('client0'), keysOnly: true })
  seen.push(
    range.kvs.map((kv) => [text(kv.key), kv.version, kv.modRevision - base]),
    range.count,
  )
  seen.push((await client.deleteRange({ key, prevKv: true })).deleted)
  await client.compact(base + 1)
  seen.push(await codeOf(client.range({ key, revision: base })))
  seen.push(await codeOf(client.range({ key, revision: base + 999 })))
  seen.push(await codeOf(client.put(EMPTY, EMPTY)))
  seen.push(await codeOf(client.put(key, EMPTY, { lease: 99n })))
  const { members } = await client.memberList()
  seen.push(members.map((member) => member.name).sort())
  const statuses = await Promise.all(endpoints.map(async (endpoint) => client.status(endpoint)))
  const { leader } = statuses[0] as (typeof statuses)[number]
  seen.push(statuses.every((status) => status.leader === leader))
  const other = members.find((member) => member.id !== leader)
  assert.ok(other)
  await client.moveLeader(other.id)
  seen.push(await codeOf(client.moveLeader(12_345n)))
  return seen
}

/**
 * Runs two leases: one is kept alive past its TTL, and the other expires. The results must be the same on every etcd v3
 * cluster.
 */
async function leaseScenario(client: Client): Promise<unknown[]> {
  const seen: unknown[] = []
  const [kept, left] = await Promise.all([client.grantLease(2), client.grantLease(2)])
  seen.push(kept.ttlSeconds, await codeOf(client.grantLease(2, { id: kept.id })))
  await Promise.all([
    client.put('lease/kept', '1', { lease: kept }),
    client.put('lease/left', '1', { lease: left }),
    client.put('lease/later', '1', { lease: left }),
  ])
  const times = await left.timeToLive({ keys: true })
  seen.push(
    times?.grantedSeconds,
    // etcd returns the keys in any order.
    times?.keys.map((key) => text(key)).sort(),
  )
  left.stopKeepAlive()
  while ((await client.get('lease/left')) !== undefined) await new Promise((resolve) => setTimeout(resolve, 50))
  // An expired lease's keys are deleted together. By then the other lease has outlived its TTL.
  const { kvs } = await client.range({ key: 'lease/', rangeEnd: 'lease0' })
  seen.push(
    kvs.map((kv) => text(kv.key)),
    kept.signal.aborted,
    await left.timeToLive(),
  )
  const known = new Set(await client.leases())
  seen.push(known.has(kept.id), known.has(left.id))
  await kept.revoke()
  seen.push(await client.get('lease/kept'), kept.signal.aborted, await codeOf(client.revokeLease(kept.id)))
  return seen
}

describe('client', () => {
  let skein: TestCluster
  const world = openWorld()
  const clients: Client[] = []
  const open = (options: ClientOptions): Client => {
    const client = connectClient(world, options)
    clients.push(client)
    return client
  }
  before(async () => {
    // The minimum lease TTL derives from this timeout, and is compared with etcd's.
    skein = await startCluster(3, { electionTimeoutMs: ELECTION_TIMEOUT_MS })
    await allListed(skein.endpoints)
  })
  after(async () => {
    for (const client of clients) client.close()
    await skein?.close()
    world.stop()
  })

  describe('against real etcd', { skip: missing('etcd') }, () => {
    let etcd: EtcdCluster
    before(async () => {
      etcd = await startEtcd(3)
    })
    after(async () => etcd?.close())

    test('every call does what it does on Skein', async () => {
      const theirs = await exercise(open({ endpoints: etcd.endpoints }), etcd.endpoints)
      const ours = await exercise(open({ endpoints: skein.endpoints }), skein.endpoints)
      assert.deepEqual(ours, theirs)
    })

    test('leases are renewed and expire as on Skein', async () => {
      const [theirs, ours] = await Promise.all(
        [etcd, skein].map(({ endpoints }) => leaseScenario(open({ endpoints: [...endpoints] }))),
      )
      assert.deepEqual(ours, theirs)
    })

    test('an unresponsive etcd server is detected, and reads fail over', async () => {
      const proxy = await startProxy(etcd.endpoints[0] as string)
      const client = open({ endpoints: [proxy.address, etcd.endpoints[1] as string], timeoutMs: 60_000 })
      try {
        const readAll = (): Promise<unknown> =>
          Promise.all(Array.from({ length: 10 }, () => client.get('client/silent')))
        await client.put('client/silent', '1')
        await readAll()
        proxy.mute()
        const began = performance.now()
        await readAll()
        assert.ok(performance.now() - began < 40_000, 'no read waits for its deadline')
      } finally {
        proxy.close()
      }
    })

    // etcd closes a connection at the third ping that comes less than five seconds after the previous one.
    const isLong = process.env['SKEIN_CHECKS'] === undefined && 'takes 25 s: SKEIN_CHECKS=1'
    test('etcd tolerates the client’s keep-alive pings', { skip: isLong }, async () => {
      const proxy = await startProxy(etcd.endpoints[0] as string)
      const watchProxy = await startProxy(etcd.endpoints[0] as string)
      const client = open({ endpoints: [proxy.address] })
      try {
        // A silent watch requests progress, and each response resets etcd's count. A long lease's stream stays silent.
        const watch = open({ endpoints: [watchProxy.address] }).watch({ key: 'client/idle' })
        await watch.started
        const lease = await client.grantLease(600)
        const connections = (): number[] => [proxy.connections(), watchProxy.connections()]
        const before = connections()
        await new Promise((resolve) => setTimeout(resolve, 25_000))
        assert.ok(proxy.pings() >= 4, `${proxy.pings()} pings`)
        await client.put('client/idle', '1', { lease })
        for await (const { events } of watch) {
          assert.equal(events.length, 1)
          break
        }
        assert.deepEqual(connections(), before, 'the connections were kept')
      } finally {
        proxy.close()
        watchProxy.close()
      }
    })

    test('a write whose answer is lost is not sent to etcd again: its outcome is unknown', async () => {
      const [one, other] = await Promise.all(etcd.endpoints.slice(0, 2).map(startProxy))
      assert.ok(one && other)
      try {
        const client = open({ endpoints: [one.address, other.address] })
        await client.put(utf8('lost'), utf8('0'))
        one.dropAnswers()
        other.dropAnswers()
        assert.equal(await codeOf(client.put(utf8('lost'), utf8('1'))), 'outcome-unknown')
      } finally {
        one.close()
        other.close()
      }
      const kv = await open({ endpoints: etcd.endpoints }).get(utf8('lost'))
      assert.ok((kv?.version ?? 0) <= 2)
    })
  })

  test('a down endpoint and an unresponsive one are skipped', async () => {
    const [down] = await freePorts(1)
    const deaf = await startProxy(skein.endpoints[0] as string)
    deaf.mute()
    const client = open({ endpoints: [`127.0.0.1:${down}`, deaf.address, ...skein.endpoints] })
    await client.put(utf8('passed'), utf8('over'))
    assert.equal(text((await client.get(utf8('passed')))?.value ?? EMPTY), 'over')
    deaf.close()
  })

  test('with all endpoints down, a call fails at once and lists them', async () => {
    const [one, other] = await freePorts(2)
    const client = open({ endpoints: [`127.0.0.1:${one}`, `127.0.0.1:${other}`], timeoutMs: 60_000 })
    await assert.rejects(client.put(utf8('x'), EMPTY), (error) => {
      assert.ok(error instanceof SkeinError)
      assert.equal(error.code, 'unreachable')
      assert.match(error.message, /no server answers at 127\.0\.0\.1:/)
      return true
    })
  })

  test('calls to an unresponsive server are retried elsewhere, once', async () => {
    const proxy = await startProxy(skein.endpoints[0] as string)
    const client = open({ endpoints: [proxy.address, skein.endpoints[1] as string], timeoutMs: 60_000 })
    // The calls are in flight at the same time, so that both servers are asked.
    const putAll = async (): Promise<unknown> =>
      Promise.all(Array.from({ length: 10 }, async () => client.put(utf8('silent'), EMPTY)))
    await putAll()
    proxy.mute()
    await putAll()
    assert.equal((await client.get(utf8('silent')))?.version, 20)
    proxy.close()
  })

  test('writes whose answers are lost are sent again and take effect once', async () => {
    for (let round = 0; round < 20; round++) {
      const proxy = await startProxy(skein.endpoints[round % 3] as string)
      const client = open({ endpoints: [proxy.address, ...skein.endpoints] })
      const key = utf8(`once/${round}`)
      await client.put(key, utf8('0'))
      proxy.dropAnswers()
      const answers = await Promise.all(Array.from({ length: 40 }, (_, i) => client.put(key, utf8(`${i}`))))
      const revisions = new Set(answers.map((answer) => answer.header?.revision))
      assert.equal(revisions.size, 40)
      assert.equal((await client.get(key))?.version, 41)
      client.close()
      proxy.close()
    }
  })

  test('many calls at once over one connection, larger than all its windows', async () => {
    const client = open({ endpoints: skein.endpoints.slice(0, 1), timeoutMs: 60_000 })
    const value = new Uint8Array(1_400_000).fill(7)
    await Promise.all(Array.from({ length: 12 }, (_, i) => client.put(utf8(`large/${i}`), value)))
    await Promise.all(Array.from({ length: 2_000 }, (_, i) => client.put(utf8(`small/${i}`), utf8(`${i}`))))
    const range = await client.range({ key: utf8('large/'), rangeEnd: utf8('large0') })
    assert.equal(range.kvs.length, 12)
    assert.ok(range.kvs.every((kv) => kv.value.length === value.length && kv.value[value.length - 1] === 7))
    assert.equal((await client.range({ key: utf8('small/'), rangeEnd: utf8('small0'), countOnly: true })).count, 2_000)
    await client.deleteRange({ key: utf8('large/'), rangeEnd: utf8('large0') })
  })

  test('at the deadline a read fails as timed-out, and a sent write as outcome-unknown', async () => {
    const proxy = await startProxy(skein.endpoints[0] as string)
    const client = open({ endpoints: [proxy.address] })
    await client.put(utf8('late'), utf8('0'))
    proxy.mute()
    const [read, write] = await Promise.all([
      codeOf(client.get(utf8('late'), { timeoutMs: 200 })),
      codeOf(client.put(utf8('late'), utf8('1'), { timeoutMs: 200 })),
    ])
    assert.deepEqual([read, write], ['timed-out', 'outcome-unknown'])
    proxy.close()
  })

  test('close fails pending and later calls', async () => {
    const proxy = await startProxy(skein.endpoints[0] as string)
    const client = open({ endpoints: [proxy.address] })
    await client.put(utf8('closing'), utf8('0'))
    proxy.mute()
    const read = codeOf(client.get(utf8('closing')))
    const write = codeOf(client.put(utf8('closing'), utf8('1')))
    client.close()
    assert.deepEqual([await read, await write], ['connection-lost', 'outcome-unknown'])
    assert.equal(await codeOf(client.get(utf8('closing'))), 'connection-lost')
    proxy.close()
  })

  test('no write is lost or duplicated when a server stops', async () => {
    // This must be the last test, because the leader stops for good.
    const client = open({ endpoints: skein.endpoints })
    const key = utf8('stopping')
    await until(() => skein.leader() !== undefined)
    const leader = skein.leader()
    assert.ok(leader)
    let acknowledged = 0
    const state = { isRunning: true }
    const writers = Array.from({ length: 8 }, async (_, w) => {
      for (let i = 0; state.isRunning; i++) {
        await client.put(key, utf8(`${w}/${i}`))
        acknowledged++
      }
    })
    await until(() => acknowledged > 50)
    await new Promise<void>((resolve) => leader.running.stop(resolve))
    const before = acknowledged
    await until(() => acknowledged > before + 50)
    state.isRunning = false
    await Promise.all(writers)
    assert.equal((await client.get(key))?.version, acknowledged)
  })
})
