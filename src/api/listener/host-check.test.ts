/** The Host and Origin checks against DNS rebinding. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isOwnHost, isOwnOrigin } from './host-check.ts'

const hosts = (): readonly string[] => ['db1.Example.com', 'skein.example.']

test('IP addresses, local names and configured names are accepted', () => {
  for (const host of [
    '127.0.0.1',
    '127.0.0.1:7701',
    '10.0.0.1:7701',
    '[::1]',
    '[::1]:7701',
    '[::ffff:127.0.0.1]:1',
    'localhost',
    'localhost:7701',
    'LOCALHOST.',
    'skein',
    'skein:80',
    'app.localhost',
    'a.b.localhost.:7701',
    'db1.example.com',
    'DB1.EXAMPLE.COM:7701',
    'db1.example.com.',
    'skein.example',
    '',
    undefined,
  ])
    assert.equal(isOwnHost(host, hosts), true, String(host))
})

test('all other host names are rejected', () => {
  for (const host of [
    'evil.example',
    'evil.example:7701',
    '127.0.0.1.evil.example',
    'localhost.evil.example',
    'notlocalhost.example',
    'a.xlocalhost',
    'db1.example.com.evil.example',
    'evil.db1.example.com',
    'example.com',
    '1.2.3.4.5',
    '127.0.0.1@evil.example',
    '127.0.0.1, evil.example',
    '127.0.0.1 evil.example',
    '[::1].evil.example',
    '[::1',
    '::1',
    'evil.example..',
    'localhost:7701:evil.example',
    'localhost/evil.example',
    '127.0.0.1:7701\nx',
  ])
    assert.equal(isOwnHost(host, hosts), false, host)
})

test('a page may open a WebSocket if it is of the same host, of a member, or listed', () => {
  const known = {
    addresses: ['10.0.0.1:7701', '127.0.0.1:7702', 'db.example:80'],
    names: ['Skein.example'],
    listed: ['*', 'null', 'https://tools.example'],
  }
  const mayConnect = (origin: string | undefined, host = 'S1.example:7701'): boolean => isOwnOrigin(origin, host, known)
  for (const [origin, host] of [
    ['http://s1.example:7701'],
    ['HTTP://S1.EXAMPLE.:7701'],
    ['http://10.0.0.1:7701'],
    ['http://localhost:7702'],
    ['http://db.example'],
    ['https://tools.example'],
    ['http://skein.example:7702'],
    ['https://skein.example'],
    ['https://proxy.example', 'proxy.example'],
    ['https://proxy.example', 'proxy.example:443'],
    ['http://[::1]:1', '[::1]:1'],
  ] as const)
    assert.equal(mayConnect(origin, host), true, origin)
  for (const origin of [
    undefined,
    '',
    '*',
    'null',
    'http://s1.example',
    'http://s1.example:7702',
    'https://10.0.0.1',
    'http://10.0.0.1',
    'https://db.example',
    'http://skein.example:3000',
    'http://tools.example',
    'https://tools.example.evil.example',
    'http://10.0.0.1:7701@evil.example',
    'http://evil.example/10.0.0.1:7701',
    'http://evil.example:7701',
  ])
    assert.equal(mayConnect(origin), false, origin)
})

test('a plaintext origin may not use the browser’s client certificate', () => {
  const known = { addresses: ['10.0.0.1:7701'], names: ['skein.example'], listed: [], needsTls: true }
  for (const place of ['s1.example:7701', '10.0.0.1:7701', 'skein.example:7701']) {
    assert.equal(isOwnOrigin(`https://${place}`, 's1.example:7701', known), true, place)
    assert.equal(isOwnOrigin(`http://${place}`, 's1.example:7701', known), false, place)
  }
})
