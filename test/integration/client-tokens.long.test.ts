/** Tests invalidated auth tokens: a user's calls, watches, leases and locks must continue with a new one. */
import assert from 'node:assert/strict'
import { generateKeyPairSync } from 'node:crypto'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, describe, test } from 'node:test'
import type { SkeinError } from '../../src/platform/base/index.ts'
import { connectClient, type Client, type Lease, type Watch } from '../../src/client/index.ts'
import { openNodeWorld } from '../../src/platform/world/node/index.ts'
import { missing, startEtcd, type EtcdCluster } from '../compatibility/etcd/etcd.testkit.ts'
import { etcdctl } from '../compatibility/etcd/etcdctl.testkit.ts'
import { grpc, openFakeProxy, TTL, type FakeProxy } from '../support/proxy.testkit.ts'

const ROOT = '--user=root:secret'
const ANN = { username: 'ann', password: 'pa55' }

describe('invalidated auth tokens', () => {
  const world = openNodeWorld({
    onFail: (violation) => {
      throw violation
    },
  })
  const clients: Client[] = []
  const open = (endpoints: readonly string[]): Client => {
    const client = connectClient(world, { endpoints, auth: ANN })
    clients.push(client)
    return client
  }
  const fronts: FakeProxy[] = []
  const openServer = async (): Promise<FakeProxy> => {
    const front = await openFakeProxy()
    fronts.push(front)
    return front
  }
  after(() => {
    for (const client of clients) client.close()
    for (const front of fronts) front.close()
    world.stop()
  })
  const ctl = async (etcd: EtcdCluster, line: string): Promise<void> => {
    const { status, stderr } = await etcdctl(etcd.endpoints, line)
    assert.equal(status, 0, `${line}: ${stderr}`)
  }
  /** Starts an etcd in which ann may do everything below `ann/`. */
  const withUsers = async (flags: readonly string[], scenario: (etcd: EtcdCluster) => Promise<void>): Promise<void> => {
    const etcd = await startEtcd(1, ['--bcrypt-cost', '4', ...flags])
    try {
      for (const line of [
        'user add root:secret',
        'user add ann:pa55',
        'role add keeper',
        'user grant-role ann keeper',
        'role grant-permission --prefix keeper readwrite ann/',
        'auth enable',
      ])
        await ctl(etcd, line)
      await scenario(etcd)
    } finally {
      await etcd.close()
    }
  }
  const next = async (watch: Watch): Promise<number | undefined> =>
    (await watch[Symbol.asyncIterator]().next()).value?.events.length

  const skip = missing('etcd') || missing('etcdctl')

  test('a watch, a lease and a lock survive two etcd restarts', { skip }, async () => {
    await withUsers([], async (etcd) => {
      const ann = open(etcd.endpoints)
      const watch = ann.watch({ key: 'ann/a' })
      await watch.started
      const lock = await ann.lock('ann/lock', { ttlSeconds: 30 })
      for (let i = 0; i < 2; i++) {
        await etcd.kill(0)
        await etcd.start(0)
        await ann.put('ann/a', String(i))
        assert.equal(await next(watch), 1)
        // The second watch begins on the stream of the first one.
        await ann.watch({ key: 'ann/b' }).started
      }
      assert.equal(lock.signal.aborted, false)
      await lock.release()
    })
  })

  test('JWT: users and roles change, again and again', { skip }, async () => {
    const directory = mkdtempSync(join(tmpdir(), 'skein-jwt-'))
    const keys = generateKeyPairSync('rsa', {
      modulusLength: 2048,
      publicKeyEncoding: { type: 'spki', format: 'pem' },
      privateKeyEncoding: { type: 'pkcs1', format: 'pem' },
    })
    const [publicKey, privateKey] = [join(directory, 'public.pem'), join(directory, 'private.pem')]
    writeFileSync(publicKey, keys.publicKey)
    writeFileSync(privateKey, keys.privateKey)
    const token = `jwt,pub-key=${publicKey},priv-key=${privateKey},sign-method=RS256,ttl=10m`
    try {
      await withUsers(['--auth-token', token], async (etcd) => {
        const ann = open(etcd.endpoints)
        const watch = ann.watch({ key: 'ann/a' })
        await watch.started
        for (let i = 0; i < 3; i++) {
          await ctl(etcd, `${ROOT} user add user${i}:word`)
          // Alternate whether a watch or a call hits the change first.
          if (i % 2 === 0) await ann.watch({ key: 'ann/b' }).started
          await ann.put('ann/a', String(i))
          assert.equal(await next(watch), 1)
        }
        await assert.rejects(ann.watch({ key: 'bob/a' }).started, { code: 'permission-denied' })
      })
    } finally {
      rmSync(directory, { recursive: true, force: true })
    }
  })

  for (const words of [
    grpc(16, 'etcdserver: invalid auth token'),
    grpc(3, 'etcdserver: revision of auth store is old'),
    grpc(3, 'etcdserver: user name is empty'),
    // etcd before 3.4.22 rejects an old token with this message.
    grpc(2, 'auth: revision in header is old'),
  ]) {
    const said = String(Object.values(words).at(-1))
    test(`a server that also asks leases for a token, and says “${said}”`, async () => {
      const front = await openServer()
      front.decide = (path, token) =>
        path.startsWith('/etcdserverpb.') && !path.endsWith('/Authenticate') && token !== front.token
          ? words
          : undefined
      const ann = open([front.endpoint])
      const watch = ann.watch({ key: 'k' })
      await watch.started
      const lease = await ann.grantLease(TTL)
      for (const token of ['2', '3', '4']) {
        front.token = token
        front.served.length = 0
        front.drop()
        const isBack = (call: string): boolean => front.served.some((path) => path.endsWith(call))
        while (!isBack('/Watch') || !isBack('/LeaseKeepAlive')) await new Promise((resolve) => setTimeout(resolve, 20))
        await ann.put('k', 'v')
      }
      assert.equal(lease.signal.aborted, false)
    })
  }

  for (const status of [7, 12, 16]) {
    test(`a proxy that answers ${status} while a new token is fetched ends neither watch nor lease`, async () => {
      const front = await openServer()
      const refused: string[] = []
      let isProxyAlone = false
      front.decide = (path, token) => {
        if (!path.startsWith('/etcdserverpb.')) return undefined
        if (path.endsWith('/Authenticate'))
          return isProxyAlone && refused.push(path) > 0 ? grpc(status, 'authentication failed') : undefined
        return token === front.token ? undefined : grpc(16, 'etcdserver: invalid auth token')
      }
      const ann = open([front.endpoint])
      const watch = ann.watch({ key: 'k' })
      await watch.started
      const lease = await ann.grantLease(TTL)
      isProxyAlone = true
      front.token = '2'
      front.drop()
      const wait = async (): Promise<void> => {
        assert.equal(lease.signal.aborted, false)
        await new Promise((resolve) => setTimeout(resolve, 10))
      }
      while (refused.length < 3) await wait()
      isProxyAlone = false
      front.served.length = 0
      const isBack = (call: string): boolean => front.served.some((path) => path.endsWith(call))
      while (!isBack('/Watch') || !isBack('/LeaseKeepAlive')) await wait()
      const change = next(watch)
      const telling = setInterval(() => front.tell(9), 50)
      assert.equal(await change.finally(() => clearInterval(telling)), 1)
      assert.equal(lease.signal.aborted, false)
    })
  }

  test('a watch and a lease fail after a few attempts if every new token is rejected', async () => {
    const front = await openServer()
    let tokens = 0
    front.decide = (path) => {
      if (path.endsWith('/Authenticate')) tokens++
      return path.endsWith('/Watch') || path.endsWith('/LeaseKeepAlive')
        ? grpc(16, 'etcdserver: invalid auth token')
        : undefined
    }
    const ann = open([front.endpoint])
    await assert.rejects(ann.watch({ key: 'k' }).started, { code: 'authentication-failed' })
    assert.ok(tokens > 1 && tokens < 10, `${tokens} tokens`)
    const lease = await ann.grantLease(TTL)
    await new Promise((resolve) => lease.signal.addEventListener('abort', resolve))
    assert.equal((lease.signal.reason as SkeinError).code, 'authentication-failed')
    assert.ok(tokens < 20, `${tokens} tokens`)
  })

  test('a lease that the user may not renew is lost, and the others are not', async () => {
    const front = await openServer()
    const ann = open([front.endpoint])
    const grant = async (): Promise<Lease> => ann.grantLease(TTL)
    const [first, forbidden, last] = await Promise.all([grant(), grant(), grant()])
    front.forbidden = forbidden.id
    await new Promise((resolve) => forbidden.signal.addEventListener('abort', resolve))
    assert.equal((forbidden.signal.reason as SkeinError).code, 'permission-denied')
    // Without keep-alives, the leases would have expired by now.
    await new Promise((resolve) => setTimeout(resolve, (TTL + 0.5) * 1_000))
    assert.deepEqual([first.signal.aborted, last.signal.aborted], [false, false])
  })
})
