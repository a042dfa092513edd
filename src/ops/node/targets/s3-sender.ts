/** The HTTP transport for S3 backup targets, with keep-alive connections. */
import { Agent as PlainAgent, request as httpRequest } from 'node:http'
import { Agent as SecureAgent, request as httpsRequest } from 'node:https'
import type { S3Bucket, S3Response } from '../../backup/index.ts'
import { failure, SkeinError } from '../../../platform/base/index.ts'

const IDLE_TIMEOUT_MS = 60_000

const UNTRUSTED = /SELF_SIGNED|UNABLE_TO_(?:GET|VERIFY)|CERT_UNTRUSTED/

const RESETS: ReadonlySet<string> = new Set(['ECONNRESET', 'EPIPE', 'ECONNABORTED'])

function connectionError(host: string, { code = '', message }: NodeJS.ErrnoException): SkeinError {
  // Connecting to several addresses fails with an AggregateError, which has a code but no message.
  const reason = failure(
    'unreachable',
    `the S3 endpoint ${host} does not answer: ${message.trim() || code}`,
    RESETS.has(code) ? { isReset: true } : {},
  )
  if (UNTRUSTED.test(code) || code.includes('CERT')) {
    const hint = UNTRUSTED.test(code)
      ? 'If it has a private CA, name that CA’s certificate in AWS_CA_BUNDLE.'
      : 'Check the name in the URL, the certificate’s dates, and this machine’s clock.'
    return new SkeinError({
      ...reason,
      message: `the certificate of the S3 endpoint ${host} is rejected: ${message}`,
      hint,
    })
  }
  const hint =
    code === 'EPROTO'
      ? 'It may not use TLS: try http:// in its URL.'
      : 'Check that it runs, and its URL in --endpoint-url, AWS_ENDPOINT_URL_S3 or AWS_ENDPOINT_URL, or the option `endpoint`.'
  return new SkeinError({ ...reason, hint })
}

export function s3Sender(url: URL, ca: string | undefined, maxBodyBytes: number = Infinity): S3Bucket['send'] {
  const isSecure = url.protocol === 'https:'
  const sendRequest = isSecure ? httpsRequest : httpRequest
  const agent = isSecure
    ? new SecureAgent({ keepAlive: true, ...(ca !== undefined && { ca }) })
    : new PlainAgent({ keepAlive: true })
  return ({ method, path, fields, body }, signal, attempt) =>
    new Promise<S3Response>((resolve, reject) => {
      const host = fields.get('host') ?? url.host
      const fail = (error: Error): void => reject(connectionError(host, error))
      // Whatever has silenced a connection, such as a NAT that has forgotten it, may have hit the idle ones too.
      if (attempt?.followsStall === true)
        for (const socket of Object.values(agent.freeSockets).flat()) socket?.destroy()
      const options = { method, path, headers: Object.fromEntries(fields), agent, timeout: IDLE_TIMEOUT_MS, signal }
      const request = sendRequest(`${url.protocol}//${host}`, options, (response) => {
        const chunks: Buffer[] = []
        let sizeBytes = 0
        response.on('data', (chunk: Buffer) => {
          attempt?.onProgress()
          sizeBytes += chunk.length
          chunks.push(chunk)
          if (sizeBytes <= maxBodyBytes) return
          reject(new SkeinError(failure('request-too-large', `${url.host} sends more than ${maxBodyBytes} bytes`)))
          request.destroy()
        })
        response.on('error', fail)
        response.on('end', () => {
          const headers = new Map(Object.entries(response.headers).map(([name, value]) => [name, String(value)]))
          if (response.complete)
            resolve({ status: response.statusCode ?? 0, body: Buffer.concat(chunks), fields: headers })
          else fail(new Error('the response is incomplete'))
        })
      })
      request.on('error', fail)
      request.on('timeout', () => request.destroy(new Error('no data arrived for a minute')))
      request.end(body)
    })
}
