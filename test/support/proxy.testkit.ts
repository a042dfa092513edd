/** One HTTP/2 server that fakes both a load balancer and a minimal etcd behind it, which can be down. */
import assert from 'node:assert/strict'
import type { Http2Server, IncomingHttpHeaders, ServerHttp2Session, ServerHttp2Stream } from 'node:http2'
import { constants, createServer } from 'node:http2'
import type { AddressInfo } from 'node:net'
import { EMPTY } from '../../src/platform/base/index.ts'
import { MessageReader } from '../../src/protocol/http/grpc-message.ts'
import {
  LEASE_KEEP_ALIVE_REQUEST,
  LEASE_GRANT_RESPONSE,
  LEASE_KEEP_ALIVE_RESPONSE,
  PUT_RESPONSE,
  RANGE_RESPONSE,
  WATCH_RESPONSE,
} from '../../src/protocol/etcd/index.ts'

/** The load balancer's own response. `refuse` rejects the stream unprocessed and closes the connection. */
export type ProxyResponse = 'refuse' | Readonly<Record<string, string | number>>

export const page = (status: number): ProxyResponse => ({ ':status': status, 'content-type': 'text/html' })
export const grpc = (status: number, message: string): ProxyResponse => ({
  ':status': 200,
  'content-type': 'application/grpc',
  'grpc-status': String(status),
  'grpc-message': message,
})

export type FakeProxy = {
  readonly endpoint: string
  /** Intercepts each call with its auth token. Returning undefined passes the call to the backend. */
  decide: (path: string, token: string | undefined) => ProxyResponse | undefined
  /** The auth token that Authenticate returns. */
  token: string
  /** A lease that the client may not renew. A keep-alive for it closes the stream, as in etcd. */
  forbidden: bigint | undefined
  /** How many leases were granted. Their ids count up. */
  granted: bigint
  /** The paths of the calls that have reached the server. */
  readonly served: string[]
  /** Cancels all open calls, as when a backend goes down. */
  drop(): void
  /** Sends an event at this revision to all watches. */
  tell(revision: number): void
  close(): void
}

const HEADER = { clusterId: 1n, memberId: 1n, revision: 5, raftTerm: 1 }
/** The lease TTL in seconds. Two thirds of it may pass without a renewal, which must suffice on a busy machine. */
export const TTL = 9

export async function openFakeProxy(): Promise<FakeProxy> {
  const sessions = new Set<ServerHttp2Session>()
  const open = new Set<ServerHttp2Stream>()
  const watches = new Set<ServerHttp2Stream>()
  const server: Http2Server = createServer()
  server.on('session', (session) => {
    sessions.add(session)
    session.on('error', () => {}).on('close', () => sessions.delete(session))
  })
  server.on('stream', (stream, headers: IncomingHttpHeaders) => {
    const path = String(headers[':path'])
    stream.on('error', () => {}).on('close', () => open.delete(stream) && watches.delete(stream))
    const instead = front.decide(path, headers['token'] as string | undefined)
    if (instead === 'refuse') {
      stream.close(constants.NGHTTP2_REFUSED_STREAM)
      return stream.session?.close()
    }
    if (instead !== undefined) return stream.respond(instead, { endStream: true })
    open.add(stream)
    front.served.push(path)
    if (path.endsWith('/Watch')) watches.add(stream)
    serve(stream, path, front)
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const front: FakeProxy = {
    endpoint: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    decide: () => undefined,
    token: '1',
    forbidden: undefined,
    granted: 0n,
    served: [],
    drop() {
      for (const stream of open) stream.close(constants.NGHTTP2_CANCEL)
    },
    tell(revision) {
      const kv = {
        key: Buffer.from('k'),
        value: EMPTY,
        createRevision: 1,
        modRevision: revision,
        version: 1,
        lease: 0n,
      }
      for (const stream of watches) send(stream, watchResponse({ events: [{ type: 0, kv }] }))
    },
    close() {
      for (const session of sessions) session.destroy()
      server.close()
    },
  }
  return front
}

function serve(stream: ServerHttp2Stream, path: string, front: FakeProxy): void {
  const answer = answerTo(path, front)
  const isKeepAlive = path.endsWith('/LeaseKeepAlive')
  if (answer === undefined && !isKeepAlive && !path.endsWith('/Watch'))
    return stream.respond({ ...(grpc(12, 'unknown service') as object) }, { endStream: true })
  let trailers: Record<string, string> = { 'grpc-status': '0' }
  stream.respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true })
  stream.on('wantTrailers', () => stream.sendTrailers(trailers))
  if (answer !== undefined) {
    send(stream, answer)
    return void stream.end()
  }
  const reader = new MessageReader(1 << 20, { held: 0, limit: 1 << 20 })
  const reply = (message: Uint8Array): boolean => {
    if (!isKeepAlive) send(stream, watchResponse({ created: true }))
    else {
      const asked = LEASE_KEEP_ALIVE_REQUEST.decode(message)
      assert.ok(asked.ok)
      const { id } = asked.value
      if (id !== front.forbidden) send(stream, LEASE_KEEP_ALIVE_RESPONSE.encode({ header: HEADER, id, ttl: TTL }))
      else {
        trailers = { 'grpc-status': '7', 'grpc-message': 'etcdserver: permission denied' }
        // Close in a later turn: Node.js sends no trailers if a stream is closed inside its own `data` event.
        setImmediate(() => stream.end())
        return false
      }
    }
    return true
  }
  stream.on('data', (bytes: Uint8Array) => void reader.push(bytes, 0, bytes.length, reply))
}

function send(stream: ServerHttp2Stream, message: Uint8Array): void {
  const prefix = Buffer.alloc(5)
  prefix.writeUInt32BE(message.length, 1)
  if (!stream.destroyed) stream.write(Buffer.concat([prefix, message]))
}

const watchResponse = (response: Partial<Parameters<typeof WATCH_RESPONSE.encode>[0]>): Uint8Array =>
  WATCH_RESPONSE.encode({
    header: HEADER,
    watchId: 1,
    created: false,
    canceled: false,
    compactRevision: 0,
    cancelReason: '',
    fragment: false,
    events: [],
    ...response,
  })

function answerTo(path: string, front: FakeProxy): Uint8Array | undefined {
  switch (path) {
    case '/etcdserverpb.Auth/Authenticate':
      // Field 2 of AuthenticateResponse, a text.
      return Buffer.from([0x12, front.token.length, ...Buffer.from(front.token)])
    case '/etcdserverpb.KV/Put':
      return PUT_RESPONSE.encode({ header: HEADER })
    case '/etcdserverpb.KV/Range':
      return RANGE_RESPONSE.encode({ header: HEADER, kvs: [], more: false, count: 0 })
    case '/etcdserverpb.Maintenance/Status':
    case '/etcdserverpb.Maintenance/Snapshot':
      return EMPTY
    case '/etcdserverpb.Lease/LeaseGrant':
      return LEASE_GRANT_RESPONSE.encode({ header: HEADER, id: ++front.granted, ttl: TTL, error: '' })
    default:
      return undefined
  }
}
