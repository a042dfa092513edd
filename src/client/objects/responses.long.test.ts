/** `client.bucket` behind a faulty proxy: a call that resolves has had its effect, and a download has the object's bytes. */
import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { latin1, ok, SkeinError, utf8 } from '../../platform/base/index.ts'
import type { Connection, Network } from '../../platform/world/index.ts'
import { connectClient, type Bucket } from '../index.ts'
import { bucketTest, patterned, type BucketScene } from './buckets.testkit.ts'

const response = (status: number, body = '', header = 'server: proxy'): string =>
  `HTTP/1.1 ${status} \r\n${header}\r\nconnection: close\r\ncontent-length: ${body.length}\r\n\r\n${body}`

const PAGE = '<html><body>Back soon</body></html>'
const CUT = response(200, PAGE).slice(0, -5)
const RESPONSES = [
  response(200),
  response(200, PAGE),
  response(200, PAGE, 'etag: "5f3a-23"'),
  response(200, '', `etag: "${'a'.repeat(32)}-2"`),
  CUT,
  response(200, '<CompleteMultipartUploadResult><ETag>"a"</ETag>'),
  response(202, '{"queued":true}'),
  response(204),
  response(206, PAGE),
  response(302, '', 'location: /login'),
  response(304),
  ...[401, 404, 429, 502, 504].map((status) => response(status, '{"error":"no"}')),
]

/** Returns the proxy's own response to a request, or undefined to forward it. */
type Intercept = (head: string) => { readonly text: string; readonly readsBody: boolean } | undefined

function behindProxy({ simulation, cluster }: BucketScene, intercept: Intercept): Bucket {
  const { world } = simulation.process('app')
  const dial: Network['dial'] = (address, options, opened) =>
    world.network.dial(address, options, (dialled) => {
      if (!dialled.ok) return opened(dialled)
      let own: ReturnType<Intercept>
      const send = (text: string, afterMs: number): unknown =>
        world.clock.setTimer(afterMs, () => handlers?.onData(utf8(text)))
      const write: Connection['write'] = (bytes, isFollowed) => {
        if (own !== undefined) return true
        const head = latin1(bytes.subarray(0, 2_000))
        own = /^\w+ \/photos\//.test(head) ? intercept(head) : undefined
        if (own === undefined) return dialled.value.write(bytes, isFollowed)
        if (own.readsBody) send('HTTP/1.1 100 Continue\r\n\r\n', 1)
        send(own.text, 10)
        return true
      }
      const get = (target: Connection, name: keyof Connection): unknown => {
        const member = name === 'write' ? write : target[name]
        return typeof member === 'function' ? member.bind(target) : member
      }
      const handlers = opened(ok(new Proxy(dialled.value, { get })))
      return handlers
    })
  const proxied = { ...world, network: { ...world.network, dial } }
  return connectClient(proxied, { endpoints: cluster.endpoints, timeoutMs: 60_000 }).bucket('photos')
}

bucketTest('no response of a proxy passes for a stored, a missing or a downloaded object', 1, async (scene) => {
  let own: ReturnType<Intercept>
  const proxied = behindProxy(scene, () => own)
  await proxied.put('a', 'old')
  const options = { timeoutMs: 300 }
  for (const text of RESPONSES)
    for (const readsBody of [false, true]) {
      own = { text, readsBody }
      await assert.rejects(proxied.put('a', '', options), SkeinError, text)
      const isHonest = ({ code }: SkeinError): boolean => (code === 'outcome-unknown') === readsBody
      await assert.rejects(proxied.put('a', 'new', options), isHonest, text)
      await assert.rejects(proxied.get('a', options), SkeinError, text)
      await assert.rejects(proxied.get('a', { ...options, range: { offset: 1 } }), SkeinError, text)
    }
})

bucketTest('a put whose server was silent to the proxy is not sent again', 1, async (scene) => {
  const left = [{ text: response(504), readsBody: true }]
  await assert.rejects(behindProxy(scene, () => left.pop()).put('a', 'new'), { code: 'outcome-unknown' })
})

bucketTest('each step of a transfer in parts outlasts a proxy’s false successes', 1, async (scene) => {
  const successes = RESPONSES.filter((text) => text.startsWith('HTTP/1.1 2') && text !== CUT)
  let requests = 0
  const proxied = behindProxy(scene, () => {
    const text = successes[requests++ % (successes.length + 1)]
    return text === undefined ? undefined : { text, readsBody: true }
  })
  const bytes = patterned(8_388_608 + 10)
  const { etag } = await proxied.put('film', Readable.from([bytes]))
  assert.equal((await scene.photos.head('film'))?.etag, etag)
  assert.equal(requests, 4 * (successes.length + 1))
})

bucketTest('a download takes neither another range nor the rest of another object', 1, async (scene) => {
  const { etag } = await scene.photos.put('a', '0123456789')
  const partial = (body: string, range: string, of = etag): string =>
    response(206, body, `etag: "${of}"\r\ncontent-range: bytes ${range}/10`)
  const left = [
    response(200, '0123456789', `etag: "${etag}"`),
    partial('234', '2-9'),
    partial('01234', '0-4'),
    partial('other', '5-9', 'b'.repeat(32)),
  ].map((text) => ({ text, readsBody: false }))
  const object = await behindProxy(scene, () => left.shift()).get('a', { range: { offset: 2 } })
  assert.deepEqual([await object?.text(), left], ['23456789', []])
})
