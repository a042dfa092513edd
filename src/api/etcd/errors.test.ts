import assert from 'node:assert/strict'
import { test } from 'node:test'
import { failure } from '../../platform/base/index.ts'
import { ETCD_ERRORS } from '../../protocol/etcd/index.ts'
import { GRPC_STATUS } from '../../protocol/http/index.ts'
import { toStatus } from './errors.ts'

test('a named etcd error gets etcd’s code and text, with Skein’s code in a trailer', () => {
  for (const [name, { code, message }] of Object.entries(ETCD_ERRORS)) {
    const status = toStatus(failure('timed-out', 'in our words', { etcd: name }))
    assert.deepEqual([status.code, status.message], [code, message])
    assert.equal(status.metadata?.get('skein-code'), 'timed-out')
    assert.equal(status.metadata.get('skein-detail'), 'in our words')
    assert.match(message, /^(?:etcdserver|auth|bcrypt): /)
  }
  assert.equal(
    toStatus(failure('timed-out', '', { etcd: 'ErrTimeoutLeaderTransfer' })).message,
    'etcdserver: request timed out, leader transfer took too long',
  )
})

test('an error unknown to etcd keeps Skein’s text and never gets code ok', () => {
  const status = toStatus(failure('space-unknown', 'there is no space "x"'))
  assert.deepEqual([status.code, status.message], [GRPC_STATUS.notFound, 'skein: there is no space "x"'])
  assert.equal(toStatus(failure('disk-failed', 'x')).code, GRPC_STATUS.internal)
})
