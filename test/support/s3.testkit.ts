/** A minimal signing S3 client, so that tests can send requests that real clients never would. */
import { request as ask } from 'node:http'
import { createHash } from 'node:crypto'
import { signedFields } from '../../src/objects/s3/index.ts'

export type S3Response = {
  readonly status: number
  readonly fields: Readonly<Record<string, string | string[] | undefined>>
  readonly body: string
  readonly bytes: Buffer
  /** The S3 error code, if any. */
  readonly code: string | undefined
  /** Whether the server sent `100 Continue`. With `expect: 100-continue`, the body is sent only then. */
  readonly hasAsked: boolean
}

export type S3Client = (
  method: string,
  path: string,
  sent?: {
    readonly body?: string | Buffer
    readonly fields?: Readonly<Record<string, string>>
    readonly endpoint?: string
    /** Called after `100 Continue`, before the body is sent. Needs `expect: 100-continue`. */
    readonly beforeBody?: () => Promise<unknown>
  },
) => Promise<S3Response>

export function s3Client(
  endpoint: string,
  key: { readonly id: string; readonly secret: string },
  nowMs: () => number = Date.now,
): S3Client {
  return (method, path, { body = '', fields = {}, endpoint: other = endpoint, beforeBody } = {}) => {
    const payload = createHash('sha256').update(body).digest('hex')
    const headers = new Map([['host', other], ...Object.entries(fields)])
    const signed = signedFields({ method, path, fields: headers }, key, nowMs(), payload)
    return send(
      method,
      `http://${other}`,
      path,
      { ...Object.fromEntries(signed), 'content-length': String(body.length) },
      { body, ...(beforeBody && { beforeBody }) },
    )
  }
}

function send(
  method: string,
  url: string,
  path: string,
  headers: Record<string, string>,
  { body, beforeBody }: Pick<NonNullable<Parameters<S3Client>[2]>, 'body' | 'beforeBody'>,
): Promise<S3Response> {
  return new Promise((resolve, reject) => {
    let hasAsked = false
    const request = ask(url, { method, path, headers, agent: false }, (response) => {
      const parts: Buffer[] = []
      response.on('data', (bytes: Buffer) => parts.push(bytes))
      response.on('error', reject)
      response.on('end', () => {
        const bytes = Buffer.concat(parts)
        const text = bytes.toString()
        const code = /<Error>.*<Code>(\w+)</s.exec(text)?.[1]
        resolve({ status: response.statusCode ?? 0, fields: response.headers, body: text, bytes, code, hasAsked })
      })
    })
    request.on('error', reject)
    if (headers['expect'] === undefined) return void request.end(body)
    request.flushHeaders()
    return void request.on('continue', () => {
      hasAsked = true
      if (beforeBody === undefined) request.end(body)
      else void beforeBody().then(() => request.end(body), reject)
    })
  })
}
