/** Sends requests of `skein bucket` to the S3 API of the cluster's servers. If one fails, the next one is asked. */
import type { ClientRequest, IncomingMessage } from 'node:http'
import { request as askPlainly } from 'node:http'
import { request as askSecurely } from 'node:https'
import { failure, SkeinError, utf8 } from '../../platform/base/index.ts'
import { percentEncoded, readXml, signedFields, type Signer } from '../../objects/s3/index.ts'
import type { TlsOptions } from '../../platform/world/index.ts'

/** An election takes a few seconds. */
export const ATTEMPTS = 10
export const PAUSE_MS = 500
/** A server that is paused or cut off would never answer. */
const PATIENCE_MS = 60_000

export type Servers = {
  readonly addresses: readonly string[]
  readonly tls: TlsOptions | undefined
  readonly signer: Signer
  /** A server that is silent for this long counts as failed. The default is a minute. */
  readonly patienceMs?: number
}

export type BucketRequest = {
  readonly method: 'GET' | 'POST' | 'DELETE'
  /** `BUCKET/KEY` or `BUCKET`. */
  readonly place: string
  readonly query?: ReadonlyMap<string, string>
  readonly fields?: ReadonlyMap<string, string>
  readonly body?: Uint8Array
}

/** An attempt after which another one may succeed. */
export class Passing extends Error {}

/**
 * Asks until a server answers with something else than a passing failure, and `take` has taken the whole answer. `take`
 * may throw `Passing` as well, and then gets the answer to the next attempt.
 */
export async function askBucket<T>(
  servers: Servers,
  request: () => BucketRequest,
  take: (answer: IncomingMessage) => Promise<T>,
): Promise<T> {
  const { addresses } = servers
  for (let attempt = 1; ; attempt++) {
    const address = addresses[(attempt - 1) % addresses.length] ?? ''
    try {
      return await take(await sendOnce(servers, address, request()))
    } catch (error) {
      if (!(error instanceof Passing)) throw error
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

/** Opens a signed request to one server. The caller sends the body, and listens for errors. */
export function openRequest(
  { tls, signer, patienceMs = PATIENCE_MS }: Servers,
  address: string,
  { method, path, fields }: SignedRequest,
  onAnswer: (answer: IncomingMessage) => void,
): ClientRequest {
  const given = new Map([['host', address], ...fields])
  const { ca, cert, key } = tls ?? {}
  const options = {
    method,
    path,
    headers: Object.fromEntries(signedFields({ method, path, fields: given }, signer, Date.now())),
    agent: false,
    timeout: patienceMs,
    ...(ca && { ca }),
    ...(cert && { cert }),
    ...(key && { key }),
  }
  const ask = tls === undefined ? askPlainly : askSecurely
  const request = ask(`${tls === undefined ? 'http' : 'https'}://${address}`, options, onAnswer)
  return request.on('timeout', () => request.destroy(new Error(`${address} does not answer`)))
}

/** Resolves once the answer begins. Its bytes have to be read by the caller. */
function sendOnce(
  servers: Servers,
  address: string,
  { method, place, query = new Map(), fields = new Map(), body }: BucketRequest,
): Promise<IncomingMessage> {
  const parameters = Array.from(query, ([name, value]) => `${name}=${percentEncoded(utf8(value))}`).join('&')
  const path = `/${percentEncoded(utf8(place), true)}${parameters === '' ? '' : `?${parameters}`}`
  const given = new Map([['content-length', String(body?.length ?? 0)], ...fields])
  return new Promise((resolve, reject) => {
    const request = openRequest(servers, address, { method, path, fields: given }, (answer) => {
      const { statusCode = 0 } = answer
      if (statusCode < 500 || statusCode === 501) return resolve(answer)
      answer.resume()
      return reject(new Passing(`${address} has answered ${statusCode}`))
    })
    request.on('error', (error) => reject(new Passing(`${address} cannot be asked: ${error.message}`)))
    request.end(body)
  })
}

/** Reads a whole answer, which must be small. */
export async function bytesOf(answer: IncomingMessage): Promise<Uint8Array> {
  const parts: Buffer[] = []
  try {
    for await (const part of answer) parts.push(part as Buffer)
  } catch (error) {
    throw new Passing(`the answer was broken off: ${(error as Error).message}`)
  }
  return Buffer.concat(parts)
}

const KINDS = { 403: 'permission-denied', 404: 'not-found' } as const

/** Returns what a refusal says. */
export async function refusalOf(answer: IncomingMessage): Promise<SkeinError> {
  const status = answer.statusCode ?? 0
  const read = readXml(await bytesOf(answer))
  const message = read.ok ? read.value.children.find((one) => one.name === 'Message')?.text : undefined
  const code = KINDS[status as keyof typeof KINDS] ?? 'invalid-request'
  return new SkeinError(failure(code, message ?? `the server has answered ${status}`))
}
