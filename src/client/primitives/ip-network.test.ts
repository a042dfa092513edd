/** Which addresses count as one caller. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { networkOf } from './ip-network.ts'

test('all addresses in an IPv6 /64 are one caller, in any notation', () => {
  const same = ['2001:db8:1:2::1', '2001:DB8:1:2:ffff:1:2:3', '2001:0db8:0001:0002:0:0:0:9', '[2001:db8:1:2::7]:443']
  assert.deepEqual(
    new Set([...same, '2001:db8:1:2::1%eth0', '2001:db8:1:2::1.2.3.4'].map(networkOf)),
    new Set(['2001:db8:1:2::/64']),
  )
  const others = ['2001:db8:1:3::1', '2001:db8:2:2::1', '2001:db8::1:2:0:0', '::1', '::']
  assert.deepEqual(others.map(networkOf), [
    '2001:db8:1:3::/64',
    '2001:db8:2:2::/64',
    '2001:db8:0:0::/64',
    '0:0:0:0::/64',
    '0:0:0:0::/64',
  ])
})

test('an IPv4 address is one caller, also when embedded in IPv6 or with a port', () => {
  const same = [
    '192.0.2.7',
    '192.0.2.7:51234',
    '::ffff:192.0.2.7',
    '::FFFF:c000:207',
    '[::ffff:192.0.2.7]:1',
    '64:ff9b::192.0.2.7',
  ]
  assert.deepEqual(new Set(same.map(networkOf)), new Set(['192.0.2.7']))
  assert.equal(networkOf('::ffff:192.0.2.8'), '192.0.2.8')
})

test('returns other strings unchanged', () => {
  for (const name of [
    '',
    'unknown',
    'ann',
    'a:b',
    '1:2:3:4:5:6:7',
    '1:2:3:4:5:6:7:8:9',
    '1::2::3',
    '1:2:3:4:5:6:7:8::',
    '::fffff',
    '::1.2.3.400',
  ])
    assert.equal(networkOf(name), name)
})
