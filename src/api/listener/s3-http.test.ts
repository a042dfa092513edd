// The HTTP features that the S3 API needs, over both versions, with Node.js's clients.
import assert from 'node:assert/strict'
import { request as ask1 } from 'node:http'
import { connect } from 'node:http2'
import { after, before, test } from 'node:test'
import type { HttpReply, HttpRequest } from '../../protocol/http/index.ts'
import { EMPTY, text, utf8 } from '../../platform/base/index.ts'
import { openNodeWorld } from '../../platform/world/node/index.ts'
import type { Port } from './index.ts'
import { listen, makeKit } from './listener.testkit.ts'

type Heard = {
  readonly status: number
  readonly fields: Record<string, unknown>
  readonly body: string
  continued: boolean
}
type Asked = {
  readonly method: string
  readonly path: string
  readonly fields?: Record<string, string | string[]>
  readonly body?: string
}

const world = openNodeWorld({
  onFail(violation) {
    throw violation
  },
})
const requests: HttpRequest[] = []
let port: Port

/** Answers by the path: `/204`, `/304` and `/head` without a body, and `/refused` before the body has come. */
const replyTo = ({ path, method }: HttpRequest, body: string): HttpReply => {
  if (path === '/204' || path === '/304') return { status: Number(path.slice(1)), contentType: '', body: EMPTY }
  if (method === 'HEAD') return { status: 200, contentType: 'text/plain', body: EMPTY, lengthBytes: 1234 }
  return {
    status: 200,
    contentType: 'text/plain',
    body: utf8(`${method} ${body}`),
    fields: [['x-amz-meta-name', 'M\u00fcller']],
  }
}

before(async () => {
  const kit = makeKit()
  const services = {
    ...kit.services,
    objects: {
      isFor: ({ fields }: HttpRequest) => fields.has('x-signed'),
      open(request: HttpRequest, out: Parameters<NonNullable<typeof kit.services.objects>['open']>[1]) {
        requests.push(request)
        let body = ''
        world.endOfTurn(() => {
          if (request.path === '/refused') out.reply({ status: 403, contentType: 'text/plain', body: utf8('no') })
          else out.sendContinue()
        })
        return {
          isOpenEnded: true,
          expectsContinue: true,
          onBody: (bytes: Uint8Array) => void (body += text(bytes)),
          onBodyEnd: () => world.endOfTurn(() => out.reply(replyTo(request, body))),
          onWritable() {},
          onCancel() {},
        }
      },
    },
  }
  port = await listen(world, { ...kit, services })
})
after(() => new Promise<void>((resolve) => port.close(resolve)))

const overHttp1 = ({ method, path, fields, body }: Asked): Promise<Heard> =>
  new Promise((resolve, reject) => {
    let continued = false
    const request = ask1(`http://${port.address}${path}`, {
      method,
      headers: { 'x-signed': '1', ...fields },
      agent: false,
    })
    request.on('continue', () => {
      continued = true
      request.end(body)
    })
    request.on('error', reject)
    request.on('response', (response) => {
      let result = ''
      response.on('data', (bytes) => (result += bytes))
      response.on('end', () => {
        resolve({ status: response.statusCode ?? 0, fields: response.headers, body: result, continued })
        request.destroy()
      })
    })
    if (fields?.['expect'] === undefined) request.end(body)
    else request.flushHeaders()
  })

const overHttp2 = ({ method, path, fields, body }: Asked): Promise<Heard> =>
  new Promise((resolve, reject) => {
    const session = connect(`http://${port.address}`)
    let continued = false
    let response = ''
    let heard: Record<string, unknown> = {}
    const stream = session.request(
      { ':method': method, ':path': path, 'x-signed': '1', ...fields },
      { endStream: false },
    )
    stream.on('continue', () => {
      continued = true
      stream.end(body)
    })
    stream.on('error', reject)
    stream.on('response', (headers) => (heard = headers))
    stream.on('data', (bytes) => (response += bytes))
    stream.on('end', () => {
      resolve({ status: Number(heard[':status']), fields: heard, body: response, continued })
      session.destroy()
    })
    if (fields?.['expect'] === undefined) stream.end(body)
  })

for (const [version, ask] of [
  ['HTTP/1.1', overHttp1],
  ['HTTP/2', overHttp2],
] as const) {
  test(`${version}: HEAD names the length of what GET would bring, 204 and 304 name none`, async () => {
    const head = await ask({ method: 'HEAD', path: '/head' })
    assert.deepEqual([head.status, head.fields['content-length'], head.body], [200, '1234', ''])
    for (const status of [204, 304]) {
      const response = await ask({ method: 'GET', path: `/${status}` })
      assert.deepEqual(
        [response.status, response.fields['content-length'], response.fields['content-type']],
        [status, undefined, undefined],
      )
    }
  })

  test(`${version}: a service has the body only after it has asked for it, or refuses before`, async () => {
    const put = { method: 'PUT', fields: { expect: '100-continue', 'content-length': '5' }, body: 'hello' }
    const taken = await ask({ ...put, path: '/a' })
    assert.deepEqual([taken.status, taken.body, taken.continued], [200, 'PUT hello', true])
    const empty = await ask({ ...put, path: '/a', fields: { ...put.fields, 'content-length': '0' }, body: '' })
    assert.deepEqual([empty.body, empty.continued], ['PUT ', true])
    const refused = await ask({ ...put, path: '/refused' })
    assert.deepEqual([refused.status, refused.body, refused.continued], [403, 'no', false])
  })

  test(`${version}: the host, equal fields and bytes beyond ASCII come as they were sent`, async () => {
    const fields = { 'x-twice': ['a', 'b'], 'x-name': 'M\u00fcller', 'content-type': 'application/grpc' }
    const { fields: heard } = await ask({ method: 'PUT', path: '/a', fields, body: '' })
    const own = requests.at(-1)?.fields
    assert.equal(own?.get('host'), port.address)
    assert.equal(own?.get('x-name'), 'M\u00fcller')
    assert.equal(own?.get('x-twice')?.replace(', ', ','), 'a,b')
    assert.equal(heard['x-amz-meta-name'], 'M\u00fcller')
  })
}
