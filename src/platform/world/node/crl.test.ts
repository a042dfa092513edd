/** Reads lists of revoked certificates that openssl has written. */
import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { createTestCa } from '../../../../test/support/certificates.testkit.ts'
import { missing } from '../../../../test/compatibility/etcd/etcd.testkit.ts'
import { isRevoked, readRevocations } from './crl.ts'

const needs = { skip: missing('openssl') }

test('a CRL revokes its certificates even after it expires, and several CRLs combine', needs, (t) => {
  const [one, other] = [createTestCa(t, 'one'), createTestCa(t, 'other')]
  const read = (path: string): string => readFileSync(path, 'utf8')
  const [good, bad, worse] = [one.issue('good'), one.issue('bad'), other.issue('worse')].map(
    ({ cert }) => new X509Certificate(read(cert)),
  ) as [X509Certificate, X509Certificate, X509Certificate]
  assert.equal(readRevocations(read(one.revoke())).serials.size, 0)

  const lists = read(one.revoke('bad')) + read(other.revokeLongAgo('worse'))
  const revocations = readRevocations(lists)
  const checked = [good, bad, worse].map((certificate) => isRevoked(certificate, revocations))
  assert.deepEqual(checked, [false, true, true])
  const ends = Date.UTC(2020, 0, 2)
  assert.deepEqual(revocations.validities, [{ of: 'revocations', fromMs: Date.UTC(2020, 0, 1), untilMs: ends }])
})

test('a malformed or truncated CRL is rejected', needs, (t) => {
  assert.throws(() => readRevocations('hello'), /no list of revoked certificates/)
  const testCa = createTestCa(t)
  testCa.issue('bad')
  const [head = '', ...lines] = readFileSync(testCa.revoke('bad'), 'utf8').trimEnd().split('\n')
  const tail = lines.pop()
  const cut = [head, ...lines.slice(0, 2), tail].join('\n')
  assert.throws(() => readRevocations(cut), RangeError)
})
