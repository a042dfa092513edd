/**
 * Runs Debian's etcdctl 3.4 with users and roles on a Skein cluster and on a real etcd. Every answer and error must be
 * equal.
 */
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import { startCluster, type TestCluster } from '../../support/cluster.testkit.ts'
import { missing, startEtcd, type EtcdCluster } from './etcd.testkit.ts'
import { AUTH_ROWS, RESTRICTED_AFTER_3_4 } from './etcdctl-auth-table.ts'
import { etcdctl, normalised } from './etcdctl.testkit.ts'

const skip = missing('etcdctl') || missing('etcd')

describe('users and roles by etcdctl 3.4', { skip }, () => {
  let skein: TestCluster
  let etcd: EtcdCluster
  before(async () => {
    ;[skein, etcd] = await Promise.all([startCluster(1, { bcryptCost: 4 }), startEtcd(1, ['--bcrypt-cost', '4'])])
  })
  after(async () => {
    await Promise.all([skein?.close(), etcd?.close()])
  })

  for (const [at, [line, stdin]] of AUTH_ROWS.entries()) {
    test(`as etcd: ${at + 1}. ${line}`, async () => {
      const [expected, actual] = await Promise.all([
        etcdctl(etcd.endpoints, line, stdin),
        etcdctl(skein.endpoints, line, stdin),
      ])
      assert.deepEqual(normalised(line, actual), normalised(line, expected))
    })
  }

  test('calls that etcd 3.4 allows without permission are denied', async () => {
    for (const line of ['user add root:secret', 'user grant-role root root', 'user add ann:pa55', 'auth enable'])
      assert.equal((await etcdctl(skein.endpoints, line)).status, 0, line)
    for (const [line, refusal] of RESTRICTED_AFTER_3_4) {
      const { stdout, stderr } = await etcdctl(skein.endpoints, line)
      assert.match(stdout + stderr, refusal, line)
    }
  })
})
