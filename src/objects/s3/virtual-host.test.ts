/** Tests the parsing of virtual-hosted-style host names. `s3-hosts.long.test.ts` covers a real server. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { classifyHost } from './virtual-host.ts'

const KNOWN = ['127.0.0.1', '::1', '', 'Photos.example.com', 'example.com', 's3.example.com.', 'skein', 'db-1.skein']

test('the bucket is the part before the longest known host suffix', () => {
  for (const [host, bucket] of [
    ['films.localhost', 'films'],
    ['films.localhost:7701', 'films'],
    ['FILMS.LocalHost.:7701', 'films'],
    ['a.b.localhost:7701', 'a.b'],
    ['films.example.com', 'films'],
    ['films.s3.example.com:443', 'films'],
    ['a.b.s3.example.com', 'a.b'],
    ['films.photos.example.com', 'films'],
    ['films.skein:7701', 'films'],
    ['films.db-1.skein', 'films'],
    ['db-2.skein', 'db-2'],
    ['films.127.0.0.1:7701', 'films'],
  ] as const)
    assert.deepEqual(
      classifyHost(host, () => KNOWN),
      { bucket },
      host,
    )
})

test('known hosts, IP addresses and single-label hosts name no bucket', () => {
  for (const host of [
    undefined,
    '',
    'localhost',
    'LOCALHOST.:7701',
    'photos.example.com',
    'PHOTOS.example.com.:7701',
    's3.example.com',
    'skein:7701',
    'db-1.skein',
    '127.0.0.1:7701',
    '10.127.0.0.1',
    '[::1]:7701',
    '[::ffff:127.0.0.1]:7701',
    'notlocalhost',
  ])
    assert.equal(
      classifyHost(host, () => KNOWN),
      'cluster',
      host,
    )
  for (const host of ['films.example.org', 'filmsexample.com', 'localhost.example.org', 'films.notlocalhost'])
    assert.equal(
      classifyHost(host, () => KNOWN),
      'unknown',
      host,
    )
})
