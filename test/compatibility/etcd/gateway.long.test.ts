/** Sends the same requests to the JSON gateways of Skein and of Debian's etcd. Answers and codes must be equal. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { request, type IncomingMessage } from 'node:http'
import { createInterface } from 'node:readline'
import { after, before, describe, test } from 'node:test'
import { allReady, startCluster, type TestCluster } from '../../support/cluster.testkit.ts'
import { missing, startEtcd, type EtcdCluster } from './etcd.testkit.ts'

type Answer = { readonly status: number; readonly type: string; readonly body: unknown }

const b64 = (text: string): string => Buffer.from(text).toString('base64')

/** Fields that differ between any two clusters. */
const OWN = new Set(['cluster_id', 'member_id', 'raft_term'])

function comparable(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(comparable)
  if (typeof value !== 'object' || value === null) return value
  return Object.fromEntries(
    Object.entries(value).map(([key, part]) => [key, OWN.has(key) ? typeof part : comparable(part)]),
  )
}

async function post(endpoint: string, path: string, body: string): Promise<Answer> {
  const response = await fetch(`http://${endpoint}${path}`, { method: 'POST', body })
  const text = await response.text()
  const type = response.headers.get('content-type') ?? ''
  // Debian builds etcd with a gateway that is older than etcd's own. It answers 412 instead of 400.
  const status = response.status === 412 ? 400 : response.status
  return { status, type, body: type.includes('json') ? comparable(parsed(text)) : text }
}

/** Answers of etcd 3.5 have a header here, and those of Debian's 3.4 have none. */
const HEADLESS = '/v3/maintenance/alarm'

/** An answer that is a stream has one line for each message. */
function parsed(text: string): unknown {
  if (text === '') return []
  return text.startsWith('{') && text.includes('}\n{')
    ? text
        .trim()
        .split('\n')
        .map((line) => JSON.parse(line) as unknown)
    : (JSON.parse(text) as unknown)
}

/** Both servers get these requests, in this order. */
const REQUESTS: readonly (readonly [path: string, body: unknown])[] = [
  ['/v3/kv/put', { key: b64('a'), value: b64('1') }],
  ['/v3/kv/put', { key: b64('b'), value: b64('<&>') }],
  ['/v3beta/kv/put', { key: b64('a'), value: b64('2'), prev_kv: true }],
  ['/v3/kv/range', { key: b64('a') }],
  ['/v3/kv/range', { key: b64('a'), range_end: b64('z') }],
  ['/v3/kv/range', { key: b64('a'), rangeEnd: b64('z'), sortOrder: 'DESCEND', sort_target: 'KEY', limit: '1' }],
  ['/v3/kv/range', { key: b64('a'), range_end: b64('z'), sort_order: 2, keys_only: true, limit: 1 }],
  ['/v3/kv/range', { key: b64('a'), range_end: b64('z'), count_only: true }],
  ['/v3/kv/range', { key: b64('nothing') }],
  ['/v3/kv/range', {}],
  ['/v3/kv/range', { key: b64('a'), unknown_field: { x: [1] } }],
  ['/v3/kv/range', { key: b64('a'), revision: '1000' }],
  ['/v3/kv/range', { key: null }],
  [
    '/v3/kv/txn',
    {
      compare: [{ key: b64('a'), target: 'VERSION', version: '2', result: 'EQUAL' }],
      success: [{ request_put: { key: b64('c'), value: b64('3') } }, { requestRange: { key: b64('a') } }],
      failure: [{ request_delete_range: { key: b64('a') } }],
    },
  ],
  [
    '/v3/kv/txn',
    {
      compare: [
        { key: b64('a'), target: 'VALUE', value: b64('x') },
        { key: b64('a'), target: 'CREATE', create_revision: 0, result: 'GREATER' },
      ],
      success: [],
      failure: [
        { request_delete_range: { key: b64('c'), prev_kv: true } },
        { request_txn: { success: [{ request_range: { key: b64('b') } }] } },
      ],
    },
  ],
  ['/v3/kv/txn', {}],
  ['/v3/kv/txn', { success: [{ request_put: { key: b64('d') } }, { request_put: { key: b64('d') } }] }],
  ['/v3/kv/deleterange', { key: b64('b'), prev_kv: true }],
  ['/v3/kv/deleterange', { key: b64('b') }],
  ['/v3/lease/grant', { TTL: 100, ID: '7587862094715423001' }],
  ['/v3/lease/grant', { TTL: 100, ID: '7587862094715423001' }],
  ['/v3/lease/grant', { TTL: '99999999999' }],
  ['/v3/kv/put', { key: b64('l'), value: b64('x'), lease: '7587862094715423001' }],
  ['/v3/kv/put', { key: b64('l'), ignore_value: true, value: b64('x') }],
  ['/v3/lease/leases', {}],
  ['/v3/lease/revoke', { ID: '7587862094715423001' }],
  ['/v3/kv/lease/revoke', { ID: '5' }],
  ['/v3/kv/lease/timetolive', { ID: '5', keys: true }],
  ['/v3/lease/keepalive', { ID: '5' }],
  ['/v3/lease/grant', { TTL: 100, ID: 77 }],
  ['/v3/lock/lock', { name: b64('lock'), lease: 77 }],
  ['/v3/lock/unlock', { key: b64('lock/4d') }],
  ['/v3/lock/lock', { name: b64('lock'), lease: 78 }],
  ['/v3/election/campaign', { name: b64('lead'), lease: 77, value: b64('me') }],
  ['/v3/election/leader', { name: b64('lead') }],
  ['/v3/election/proclaim', {}],
  ['/v3/election/leader', { name: b64('nobody') }],
  ['/v3/kv/compaction', { revision: 4 }],
  ['/v3/kv/compaction', { revision: '4', physical: true }],
  ['/v3/kv/range', { key: b64('a'), revision: 2 }],
  ['/v3/maintenance/alarm', {}],
  ['/v3/maintenance/alarm', { action: 'GET', alarm: 'NOSPACE' }],
  ['/v3/maintenance/defragment', {}],
  ['/v3/maintenance/transfer-leadership', { targetID: 5 }],
  ['/v3/cluster/member/remove', { ID: 5 }],
  ['/v3/cluster/member/add', { peerURLs: ['nonsense'] }],
]

/** These bodies are malformed. Skein says so in other words than etcd, so only the codes must be equal. */
const MALFORMED: readonly (readonly [path: string, body: string])[] = [
  ['/v3/kv/range', ''],
  ['/v3/kv/range', '  \n'],
  ['/v3/kv/range', 'null'],
  ['/v3/kv/range', '{"key":"YQ=="'],
  ['/v3/kv/range', '{"key":"YQ'],
  ['/v3/kv/range', '{"key":"YQ=="} and more'],
  ['/v3/kv/range', '{"key":"YQ"}'],
  ['/v3/kv/range', '{"key":"%%%%"}'],
  ['/v3/kv/range', '{"key":5}'],
  ['/v3/kv/range', '{"key":{}}'],
  ['/v3/kv/range', '["YQ=="]'],
  ['/v3/kv/range', '5'],
  ['/v3/kv/range', 'key=YQ=='],
  ['/v3/kv/range', '{"key":"YQ==","limit":"many"}'],
  ['/v3/kv/range', '{"key":"YQ==","limit":1.5}'],
  ['/v3/kv/range', '{"key":"YQ==","limit":"9223372036854775808"}'],
  ['/v3/kv/range', '{"key":"YQ==","limit":9223372036854775807}'],
  ['/v3/kv/range', '{"key":"YQ==","serializable":"true"}'],
  ['/v3/kv/range', '{"key":"YQ==","sort_order":"SIDEWAYS"}'],
  ['/v3/kv/range', '{"key":"YQ==","sort_order":null}'],
  ['/v3/kv/txn', '{"success":{"request_range":{}}}'],
  ['/v3/cluster/member/remove', '{"ID":"-1"}'],
  ['/v3/lease/keepalive', '{"ID":"x"}'],
  ['/v3/lease/keepalive', ''],
  ['/v3/kv/nothing', '{}'],
]

describe('the gateway answers as etcd’s', { skip: missing('etcd') }, () => {
  let skein: TestCluster
  let etcd: EtcdCluster
  const both = async <T>(ask: (endpoint: string) => Promise<T>): Promise<readonly [T, T]> =>
    Promise.all([ask(skein.endpoints[0] as string), ask(etcd.endpoints[0] as string)])

  before(async () => {
    ;[skein, etcd] = await Promise.all([startCluster(1, { cors: ['*'] }), startEtcd(1)])
    await allReady(skein.endpoints)
  })
  after(async () => {
    await Promise.all([skein?.close(), etcd?.close()])
  })

  test('to requests of every kind', async () => {
    for (const [path, body] of REQUESTS) {
      const text = JSON.stringify(body)
      const [ours, theirs] = await both((endpoint) => post(endpoint, path, text))
      if (path === HEADLESS) delete (ours.body as { header?: unknown }).header
      assert.deepEqual(ours, theirs, `${path} ${text}`)
    }
  })

  test('to malformed bodies, with different messages', async () => {
    for (const [path, body] of MALFORMED) {
      const [ours, theirs] = await both((endpoint) => post(endpoint, path, body))
      const told = ({ status, type, body: answer }: Answer): unknown => {
        const code = typeof answer === 'object' && answer !== null && 'code' in answer ? answer.code : undefined
        return [status, type.split(';')[0], code]
      }
      assert.deepEqual(told(ours), told(theirs), `${path} ${body}: ${JSON.stringify([ours, theirs])}`)
    }
  })
  test('with large answers, also to a client that reads slowly', async () => {
    const answers = await both(async (endpoint) => {
      const put = (i: number): object => ({ request_put: { key: b64(`many/${i}`), value: b64('v'.repeat(10_000)) } })
      for (let i = 0; i < 300; i += 100)
        await post(
          endpoint,
          '/v3/kv/txn',
          JSON.stringify({ success: Array.from({ length: 100 }, (_, k) => put(i + k)) }),
        )
      const asked = request(`http://${endpoint}/v3/kv/range`, { method: 'POST' })
      asked.end(JSON.stringify({ key: b64('many/'), range_end: b64('many0') }))
      const [response] = (await once(asked, 'response')) as [IncomingMessage]
      let text = ''
      for await (const part of response.setEncoding('utf8')) {
        text += part as string
        if (text.length % 7 === 0) await new Promise((resolve) => setTimeout(resolve, 1))
      }
      return withoutRevisions(comparable(JSON.parse(text)))
    })
    assert.deepEqual(answers[0], answers[1])
    assert.equal((answers[0] as { readonly count: string }).count, '300')
  })

  test('to bodies that are too large', async () => {
    for (const mebibytes of [2, 3, 40]) {
      const body = JSON.stringify({ key: b64('big'), value: 'A'.repeat(mebibytes << 20) })
      const [ours, theirs] = await both((endpoint) => post(endpoint, '/v3/kv/put', body))
      const told = ({ status, body }: Answer): unknown => [status, (body as { readonly code?: number }).code]
      assert.deepEqual(told(ours), told(theirs), `${mebibytes} MiB`)
    }
  })

  test('a watch is a line for each response, and ends with its client', async () => {
    const watched = await both(async (endpoint) => {
      const create = { create_request: { key: b64('w'), range_end: b64('x'), prev_kv: true } }
      const watch = await openStream(endpoint, '/v3/watch', JSON.stringify(create), true)
      const lines = [await watch.next()]
      for (const value of ['1', '2']) {
        await post(endpoint, '/v3/kv/put', JSON.stringify({ key: b64('w1'), value: b64(value) }))
        lines.push(await watch.next())
      }
      await post(endpoint, '/v3/kv/deleterange', JSON.stringify({ key: b64('w1') }))
      lines.push(await watch.next())
      watch.close()
      return lines
    })
    assert.deepEqual(withoutRevisions(watched[0]), withoutRevisions(watched[1]))
    const metrics = async (): Promise<string> => (await fetch(`http://${skein.endpoints[0]}/metrics`)).text()
    while (!/^etcd_debugging_mvcc_watch_stream_total 0$/m.test(await metrics()))
      await new Promise((resolve) => setTimeout(resolve, 5))
  })

  test('several requests may come in one stream', async () => {
    const [ours, theirs] = await both(async (endpoint) =>
      post(endpoint, '/v3/lease/keepalive', '{"ID":5} {"ID":"6"}{"ID":"x"}{"ID":7}'),
    )
    assert.deepEqual(withoutRevisions(ours), withoutRevisions(theirs))
    // Only Skein answers before the body has ended, so the rest is not compared with etcd.
    const keepAlive = await openStream(skein.endpoints[0] as string, '/v3/lease/keepalive', '{"ID":5}{"ID')
    const lines = [await keepAlive.next()]
    keepAlive.write('":"6"}')
    lines.push(await keepAlive.next())
    keepAlive.write('{"ID":"x"}{"ID":7}')
    assert.deepEqual(withoutRevisions(lines), withoutRevisions(ours.body))
    assert.equal(await keepAlive.next(), undefined)
  })

  test('a snapshot comes in lines, and CORS is etcd’s', async () => {
    const snapshot = await fetch(`http://${skein.endpoints[0]}/v3/maintenance/snapshot`, { method: 'POST', body: '{}' })
    const lines = (await snapshot.text()).trim().split('\n')
    const parts = lines.map((line) => (JSON.parse(line) as { result: { blob?: string } }).result.blob ?? '')
    const file = Buffer.concat(parts.map((part) => Buffer.from(part, 'base64')))
    assert.equal(file.readUInt32LE(16), 0xed_0c_da_ed, 'the magic number of bbolt')
    for (const [method, path] of [
      ['OPTIONS', '/v3/kv/range'],
      ['OPTIONS', '/health'],
      ['GET', '/health'],
      ['GET', '/v3/kv/range'],
      ['GET', '/v3/nothing'],
      ['POST', '/v3/kv/range'],
    ] as const) {
      const [ours, theirs] = await both(async (endpoint) => {
        const response = await fetch(`http://${endpoint}${path}`, { method, headers: { origin: 'http://a.example' } })
        await response.text()
        return [response.status, [...response.headers].filter(([name]) => name.startsWith('access-control'))]
      })
      assert.deepEqual(ours, theirs, `${method} ${path}`)
    }
  })
})

test('a web page may call the gateway only if its origin is named', async () => {
  const cluster = await startCluster(1, { cors: ['http://allowed.example'] })
  try {
    const put = async (headers: Record<string, string>): Promise<number> => {
      const request = { method: 'POST', body: '{"key":"Zm9v"}', headers }
      const response = await fetch(`http://${cluster.endpoints[0]}/v3/kv/put`, request)
      await response.text()
      return response.status
    }
    assert.deepEqual(await Promise.all([put({}), put({ origin: 'http://allowed.example' })]), [200, 200])
    assert.equal(await put({ origin: 'http://other.example' }), 403)
  } finally {
    await cluster.close()
  }
})

/** Takes out revisions, which differ because of what earlier tests did on the two clusters. */
function withoutRevisions(value: unknown): unknown {
  return JSON.parse(JSON.stringify(value), (key: string, part: unknown) =>
    key.endsWith('revision') ? typeof part : part,
  ) as unknown
}

type OpenStream = {
  /** The next line of the answer, or undefined at its end. */
  next(): Promise<unknown>
  write(text: string): void
  close(): void
}

/** Posts a body that may stay open, and resolves once the answer has begun. */
async function openStream(endpoint: string, path: string, first: string, isWhole = false): Promise<OpenStream> {
  const asked = request(`http://${endpoint}${path}`, { method: 'POST' })
  asked.on('error', () => {})
  if (isWhole) asked.end(first)
  else asked.write(first)
  const [response] = (await once(asked, 'response')) as [IncomingMessage]
  const lines = createInterface({ input: response })[Symbol.asyncIterator]()
  return {
    async next() {
      const { value, done } = (await lines.next()) as IteratorResult<string, undefined>
      return done === true ? undefined : comparable(JSON.parse(value))
    },
    write: (text) => void asked.write(text),
    close: () => void asked.destroy(),
  }
}
