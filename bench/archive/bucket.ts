/** A proxy on loopback in front of the benchmark's bucket. It counts what a backup sends, and can cut it off. */
import { once } from 'node:events'
import { createServer, request } from 'node:http'
import { freePorts } from '../../src/platform/world/node/index.ts'
import type { S3Target } from '../objects/s3.ts'
import { pause } from '../operations/row.ts'

export type MeteredBucket = {
  readonly endpoint: string
  /** The environment of a program that uses it. */
  readonly env: NodeJS.ProcessEnv
  readonly counts: { requests: number; sentBytes: number }
  /** Resolves when the next upload of log records arrives, which is never answered. */
  dropNextUpload(): Promise<void>
  /** How long each upload of log records has taken. */
  readonly uploadTimesMs: number[]
  /** After `inMs`, all requests fail for `forMs`. Resolves at the end of that. */
  fail(how: 'refuses' | 'hangs', inMs: number, forMs: number): Promise<void>
  close(): void
}

/** Skein's records, and Litestream's files of level 0. */
const LOG_PATH = /\/log\/|\/0000\//

/** Each response takes at least `latencyMs`. */
export async function meterBucket(
  { endpoints: [address], signer }: S3Target,
  latencyMs: number = 0,
): Promise<MeteredBucket> {
  const counts = { requests: 0, sentBytes: 0 }
  let onDropped: (() => void) | undefined
  const uploadTimesMs: number[] = []
  let fault: 'refuses' | 'hangs' | undefined
  const proxy = createServer((incoming, outgoing) => {
    const { method, headers, url = '' } = incoming
    if (onDropped !== undefined && method === 'PUT' && LOG_PATH.test(url)) {
      onDropped()
      onDropped = undefined
      return
    }
    if (fault === 'refuses') outgoing.writeHead(503, { connection: 'close' }).end()
    if (fault !== undefined) return
    const startMs = performance.now()
    if (method === 'PUT' && LOG_PATH.test(url))
      outgoing.once('finish', () => uploadTimesMs.push(performance.now() - startMs))
    counts.requests++
    incoming.on('data', ({ length }: Buffer) => (counts.sentBytes += length))
    const forwarded = request(`http://${address}${url}`, { method, headers }, (response) => {
      const respond = (): unknown => response.pipe(outgoing.writeHead(response.statusCode ?? 502, response.headers))
      const leftMs = startMs + latencyMs - performance.now()
      if (leftMs > 0) setTimeout(respond, leftMs)
      else respond()
    })
    incoming.pipe(forwarded.on('error', () => outgoing.destroy()))
  })
  const [port] = await freePorts(1)
  await once(proxy.listen(port, '127.0.0.1'), 'listening')
  const endpoint = `http://127.0.0.1:${port}`
  return {
    endpoint,
    counts,
    env: {
      PATH: process.env['PATH'],
      AWS_ENDPOINT_URL_S3: endpoint,
      AWS_ACCESS_KEY_ID: signer.id,
      AWS_SECRET_ACCESS_KEY: signer.secret,
      AWS_REGION: 'us-east-1',
      AWS_EC2_METADATA_DISABLED: 'true',
    },
    uploadTimesMs,
    async fail(how, inMs, forMs) {
      await pause(inMs)
      fault = how
      await pause(forMs)
      fault = undefined
    },
    dropNextUpload: async () => new Promise((resolve) => (onDropped = resolve)),
    close: () => proxy.close().closeAllConnections(),
  }
}
