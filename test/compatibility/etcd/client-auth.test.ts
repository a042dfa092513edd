/** Tests password authentication against real etcd: tokens, permission errors and invalidated tokens. */
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import { SkeinError, text } from '../../../src/platform/base/index.ts'
import { connectClient, type Client, type ClientOptions } from '../../../src/client/index.ts'
import { openNodeWorld } from '../../../src/platform/world/node/index.ts'
import { missing, startEtcd, type EtcdCluster } from './etcd.testkit.ts'
import { etcdctl } from './etcdctl.testkit.ts'

const skip = missing('etcd') || missing('etcdctl')
const ROOT = '--user=root:secret'

describe('the client as a user of etcd', { skip }, () => {
  const world = openNodeWorld({
    onFail: (violation) => {
      throw violation
    },
  })
  const clients: Client[] = []
  let etcd: EtcdCluster
  /** A client that was opened before authentication was enabled. */
  let early: Client
  const open = (options: Partial<ClientOptions>): Client => {
    const client = connectClient(world, { endpoints: etcd.endpoints, ...options })
    clients.push(client)
    return client
  }
  const ctl = async (line: string): Promise<void> => {
    const { status, stderr } = await etcdctl(etcd.endpoints, line)
    assert.equal(status, 0, `${line}: ${stderr}`)
  }
  before(async () => {
    etcd = await startEtcd(1)
    early = open({ auth: { username: 'ann', password: 'pa55' } })
    await early.put('ann/early', 'while nobody is asked who they are')
    for (const line of [
      'user add root:secret',
      'user add ann:pa55',
      'role add reader',
      'role grant-permission --prefix reader readwrite ann/',
      'user grant-role ann reader',
      'auth enable',
    ])
      await ctl(line)
  })
  after(async () => {
    for (const client of clients) client.close()
    await etcd?.close()
    world.stop()
  })

  const codeOf = async (call: Promise<unknown>): Promise<string> => {
    try {
      await call
      return 'ok'
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
      assert.doesNotMatch(error.message, /pa55/)
      return error.code
    }
  }

  test('permitted calls succeed, and others are denied', async () => {
    const ann = open({ auth: { username: 'ann', password: 'pa55' } })
    await Promise.all([ann.put('ann/a', '1'), ann.put('ann/b', '2')])
    assert.equal(text((await ann.get('ann/a'))?.value ?? new Uint8Array(0)), '1')
    assert.equal(await codeOf(ann.put('bob/a', '1')), 'permission-denied')
    const watch = ann.watch({ prefix: 'ann/', startRevision: 1 })
    let told = 0
    for await (const { events } of watch) {
      told += events.length
      if (told === 3) break
    }
    assert.equal(await codeOf(ann.watch({ key: 'bob/a' }).started), 'permission-denied')
  })

  test('a client opened before auth was enabled keeps working', async () => {
    await early.put('ann/late', '1')
  })

  test('a call to a specific server carries a token, even as the first call or after invalidation', async () => {
    const root = open({ auth: { username: 'root', password: 'secret' } })
    let bytes = 0
    for await (const part of root.maintenance.snapshot()) bytes += part.bytes.length
    assert.ok(bytes > 0)
    const [endpoint = ''] = etcd.endpoints
    await root.maintenance.hashKv(endpoint, 0)
    await ctl(`${ROOT} auth disable ${ROOT}`)
    await ctl('auth enable')
    await root.maintenance.hashKv(endpoint, 0)
  })

  test('a wrong password, and none at all', async () => {
    assert.equal(
      await codeOf(open({ auth: { username: 'ann', password: 'word' } }).get('ann/a')),
      'authentication-failed',
    )
    assert.equal(
      await codeOf(open({ auth: { username: 'eve', password: 'x' } }).put('a', 'b')),
      'authentication-failed',
    )
    assert.equal(await codeOf(open({}).get('ann/a')), 'authentication-failed')
    assert.equal(
      await codeOf(open({ auth: { username: 'eve', password: 'x' } }).watch({ key: 'a' }).started),
      'authentication-failed',
    )
  })

  test('an invalidated token is replaced, and the calls succeed', async () => {
    const ann = open({ auth: { username: 'ann', password: 'pa55' } })
    await ann.put('ann/stale', '1')
    // etcd drops all its simple tokens when permissions change.
    await ctl(`${ROOT} user add carl:word`)
    await ctl(`${ROOT} auth disable ${ROOT}`)
    await ctl('auth enable')
    await Promise.all(Array.from({ length: 8 }, async (_, i) => ann.put(`ann/stale${i}`, '2')))
    assert.equal((await ann.range({ prefix: 'ann/stale', countOnly: true })).count, 9)
  })
})
