/** Sends the requests of `skein bucket` to the cluster's S3 API, with retries and failover. */
import { request as askPlainly, type ClientRequest, type IncomingMessage } from 'node:http'
import { request as askSecurely } from 'node:https'
import { failure, SkeinError, utf8 } from '../../platform/base/index.ts'
import { percentEncoded, readXml, signedFields, type Signer } from '../../objects/s3/index.ts'
import type { TlsOptions } from '../../platform/world/index.ts'

/** Attempts per S3 request: enough to outlast a leader election. */
export const ATTEMPTS = 10
export const PAUSE_MS = 500
/** Socket timeout, because a paused or partitioned server never responds. */
const SOCKET_TIMEOUT_MS = 60_000

export type Servers = {
  readonly addresses: readonly string[]
  readonly tls: TlsOptions | undefined
  readonly signer: Signer
  /** Socket inactivity timeout. Defaults to one minute. */
  readonly socketTimeoutMs?: number
}

export type BucketRequest = {
  readonly method: 'GET' | 'POST' | 'DELETE'
  /** `BUCKET/KEY` or `BUCKET`. */
  readonly place: string
  readonly query?: ReadonlyMap<string, string>
  readonly fields?: ReadonlyMap<string, string>
  readonly body?: Uint8Array
}

export class TransientError extends Error {}

/**
 * Sends an S3 request, failing over between servers, until `take` has read a whole response without a `TransientError`.
 */
export async function requestWithRetry<T>(
  servers: Servers,
  request: () => BucketRequest,
  consume: (response: IncomingMessage) => Promise<T>,
): Promise<T> {
  const { addresses } = servers
  for (let attempt = 1; ; attempt++) {
    const address = addresses[(attempt - 1) % addresses.length] ?? ''
    try {
      return await consume(await sendOnce(servers, address, request()))
    } catch (error) {
      if (!(error instanceof TransientError)) throw error
      if (attempt >= Math.max(ATTEMPTS, addresses.length)) throw new SkeinError(failure('unreachable', error.message))
      await new Promise((resolve) => setTimeout(resolve, PAUSE_MS))
    }
  }
}

type SignedRequest = {
  readonly method: string
  readonly path: string
  readonly fields: ReadonlyMap<string, string>
}

/** Opens a SigV4-signed S3 request to one server. The caller sends the body and listens for errors. */
export function openRequest(
  { tls, signer, socketTimeoutMs = SOCKET_TIMEOUT_MS }: Servers,
  address: string,
  { method, path, fields }: SignedRequest,
  onResponse: (response: IncomingMessage) => void,
): ClientRequest {
  const allFields = new Map([['host', address], ...fields])
  const { ca, cert, key } = tls ?? {}
  const options = {
    method,
    path,
    headers: Object.fromEntries(signedFields({ method, path, fields: allFields }, signer, Date.now())),
    agent: false,
    timeout: socketTimeoutMs,
    ...(ca && { ca }),
    ...(cert && { cert }),
    ...(key && { key }),
  }
  const httpRequest = tls === undefined ? askPlainly : askSecurely
  const request = httpRequest(`${tls === undefined ? 'http' : 'https'}://${address}`, options, onResponse)
  return request.on('timeout', () => request.destroy(new Error(`${address} does not answer`)))
}

/** Resolves when the response headers arrive. The caller must consume the body. */
function sendOnce(
  servers: Servers,
  address: string,
  { method, place: location, query = new Map(), fields = new Map(), body }: BucketRequest,
): Promise<IncomingMessage> {
  const parameters = Array.from(query, ([name, value]) => `${name}=${percentEncoded(utf8(value))}`).join('&')
  const path = `/${percentEncoded(utf8(location), true)}${parameters === '' ? '' : `?${parameters}`}`
  const allFields = new Map([['content-length', String(body?.length ?? 0)], ...fields])
  return new Promise((resolve, reject) => {
    const request = openRequest(servers, address, { method, path, fields: allFields }, (response) => {
      const { statusCode = 0 } = response
      if (statusCode < 500 || statusCode === 501) return resolve(response)
      response.resume()
      return reject(new TransientError(`${address} responded with HTTP status ${statusCode}`))
    })
    request.on('error', (error) => reject(new TransientError(`the request to ${address} failed: ${error.message}`)))
    request.end(body)
  })
}

/** Buffers a whole response body, which must be small. */
export async function bytesOf(response: IncomingMessage): Promise<Uint8Array> {
  const chunks: Buffer[] = []
  try {
    for await (const chunk of response) chunks.push(chunk as Buffer)
  } catch (error) {
    throw new TransientError(`the response was interrupted: ${(error as Error).message}`)
  }
  return Buffer.concat(chunks)
}

const KINDS = { 403: 'permission-denied', 404: 'not-found' } as const

/** Converts an S3 error response to a `SkeinError`. */
export async function errorOfResponse(response: IncomingMessage): Promise<SkeinError> {
  const status = response.statusCode ?? 0
  const read = readXml(await bytesOf(response))
  const message = read.ok ? read.value.children.find((candidate) => candidate.name === 'Message')?.text : undefined
  const code = KINDS[status as keyof typeof KINDS] ?? 'invalid-request'
  return new SkeinError(failure(code, message ?? `the S3 request failed with HTTP status ${status}`))
}
