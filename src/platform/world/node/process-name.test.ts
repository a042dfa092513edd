import assert from 'node:assert/strict'
import { afterEach, test } from 'node:test'
import { connect } from '../../../connect.ts'
import { processName } from './process-name.ts'

const before = process.env['OTEL_SERVICE_NAME']
afterEach(() => {
  if (before === undefined) delete process.env['OTEL_SERVICE_NAME']
  else process.env['OTEL_SERVICE_NAME'] = before
})

test('a process is called after its service, its host and its id', () => {
  delete process.env['OTEL_SERVICE_NAME']
  assert.equal(processName('web-3'), `web-3 (pid ${process.pid})`)
  process.env['OTEL_SERVICE_NAME'] = 'shop'
  assert.equal(processName('web-3'), `shop on web-3 (pid ${process.pid})`)
  assert.equal(processName('shop-7'), `shop-7 (pid ${process.pid})`)
  process.env['OTEL_SERVICE_NAME'] = `a\n${'long '.repeat(100)}`
  assert.match(processName('web-3'), /^a long [long ]{1,60} \(pid \d+\)$/)
})

test('the name of a client is one short line', () => {
  const endpoints = ['127.0.0.1:1']
  for (const name of ['', ' ', 'a\nb', 'a\tb', 'x'.repeat(101), 7 as unknown as string])
    assert.throws(() => connect({ endpoints, name }), { code: 'invalid-request' })
  connect({ endpoints, name: 'x'.repeat(100) }).close()
})
