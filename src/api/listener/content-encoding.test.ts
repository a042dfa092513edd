/** Response compression and conditional requests. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { gunzipSync } from 'node:zlib'
import { utf8 } from '../../platform/base/index.ts'
import type { HttpReply } from '../../protocol/http/index.ts'
import { openNodeWorld } from '../../platform/world/node/index.ts'
import { encodedFor, acceptsGzip } from './content-encoding.ts'

const BODY = utf8('skein_proposals_total 7\n'.repeat(1_000))
const PAGE: HttpReply = { status: 200, contentType: 'text/javascript', body: BODY, fields: [['etag', '"a"']] }

function response(fields: Readonly<Record<string, string>>, reply = PAGE): HttpReply {
  const world = openNodeWorld({ onFail: assert.fail })
  try {
    return encodedFor(
      { world, compressed: new WeakMap() },
      { method: 'GET', path: '/', fields: new Map(Object.entries(fields)) },
      reply,
    )
  } finally {
    world.stop()
  }
}
const fieldOf = ({ fields = [] }: HttpReply, name: string): string | undefined =>
  fields.find(([one]) => one === name)?.[1]

test('text is gzipped for clients that accept it, with a Vary header', () => {
  const [zipped, plain] = [response({ 'accept-encoding': 'gzip, br' }), response({})]
  assert.ok(zipped.body.length < BODY.length / 10)
  assert.deepEqual(new Uint8Array(gunzipSync(zipped.body)), BODY)
  assert.deepEqual([fieldOf(zipped, 'content-encoding'), fieldOf(zipped, 'etag')], ['gzip', '"a-gzip"'])
  assert.deepEqual([plain.body, fieldOf(plain, 'content-encoding'), fieldOf(plain, 'etag')], [BODY, undefined, '"a"'])
  assert.deepEqual([fieldOf(zipped, 'vary'), fieldOf(plain, 'vary')], ['accept-encoding', 'accept-encoding'])
})

test('a matching If-None-Match gets no body and the same headers', () => {
  for (const [accepted, tag] of [
    ['gzip', '"a-gzip"'],
    ['', '"a"'],
  ] as const) {
    const same = response({ 'accept-encoding': accepted, 'if-none-match': `"old", W/${tag}` })
    assert.deepEqual([same.status, same.body.length, fieldOf(same, 'etag')], [304, 0, tag])
    assert.equal(fieldOf(same, 'vary'), 'accept-encoding')
  }
  assert.equal(response({ 'accept-encoding': 'gzip', 'if-none-match': '"a"' }).status, 200)
})

test('small responses, images and errors are not compressed', () => {
  const accepts = { 'accept-encoding': 'gzip' }
  for (const reply of [
    { ...PAGE, body: utf8('ok') },
    { ...PAGE, contentType: 'image/png' },
    { ...PAGE, status: 404 },
  ])
    assert.equal(response(accepts, reply), reply)
})

test('Accept-Encoding decides whether gzip is allowed', () => {
  for (const yes of ['gzip', 'deflate, GZIP;q=0.5', '*', 'x-gzip', 'br;q=1.0, gzip; q=0.8'])
    assert.ok(acceptsGzip(yes), yes)
  for (const no of ['', 'br', 'gzip;q=0', '*;q=0', 'gzip;q=0, *', 'identity', 'gzip;q=no'])
    assert.ok(!acceptsGzip(no), no)
})
