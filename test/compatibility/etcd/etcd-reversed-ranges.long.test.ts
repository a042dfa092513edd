/**
 * Tests reversed (empty) ranges such as [b, a) for a user with limited permissions. etcd looks up a permission
 * containing the start in a tree that does not support such ranges, so its result depends on the user's other
 * permissions. Skein always finds it.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Pair } from './etcd-pair.testkit.ts'
import { etcdVersion } from './etcd-server.testkit.ts'
import type { EtcdCall } from './etcd-side.testkit.ts'
import { AUTH_SETUP } from './etcd-steps.testkit.ts'

const skip = etcdVersion() === undefined ? 'etcd is not installed' : false

const DENIED = { refusal: { code: 7, message: 'etcdserver: permission denied' } }

const deletion = (key: string, rangeEnd: string): EtcdCall => ({
  service: 'KV',
  method: 'DeleteRange',
  request: { key: Buffer.from(key), rangeEnd: Buffer.from(rangeEnd) },
})
const auth = (method: string, request: EtcdCall['request']): EtcdCall => ({ service: 'Auth', method, request })

test('a range that ends before it begins is allowed if its start is', { skip }, async () => {
  const pair = await Pair.open(new Map())
  try {
    for (const question of AUTH_SETUP) await pair.same('root', question)
    await pair.same('root', { service: 'KV', method: 'Put', request: { key: Buffer.from('a') } })

    // The user ann may write [a, b) and b.
    const answer = await pair.skein.ask('ann', deletion('b', 'a'))
    assert.ok('response' in answer, JSON.stringify(answer))
    assert.equal(answer.response['deleted'], '0')
    assert.deepEqual(await pair.etcd.ask('ann', deletion('b', 'a')), DENIED)
    assert.deepEqual(await pair.same('ann', deletion('c', 'a')), DENIED)

    // A permission for c makes etcd allow [b, a) as well.
    const permission = { permType: 1, key: Buffer.from('c') }
    await pair.same('root', auth('RoleGrantPermission', { name: 'keeper', perm: permission }))
    await pair.same('ann', auth('Authenticate', { name: 'ann', password: 'one' }))
    assert.deepEqual(await pair.same('ann', deletion('b', 'a')), answer)
  } finally {
    await pair.close()
  }
})
