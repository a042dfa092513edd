/** The HTTP transport for S3 backup targets, with keep-alive connections. */
import { Agent as PlainAgent, request as httpRequest } from 'node:http'
import { Agent as SecureAgent, request as httpsRequest } from 'node:https'
import type { S3Bucket, S3Response } from '../../backup/index.ts'
import { failure, SkeinError } from '../../../platform/base/index.ts'

const IDLE_TIMEOUT_MS = 60_000

export function s3Sender(url: URL, ca: string | undefined, maxBodyBytes: number = Infinity): S3Bucket['send'] {
  const isSecure = url.protocol === 'https:'
  const ask = isSecure ? httpsRequest : httpRequest
  const agent = isSecure
    ? new SecureAgent({ keepAlive: true, ...(ca !== undefined && { ca }) })
    : new PlainAgent({ keepAlive: true })
  return ({ method, path, fields, body }, signal) =>
    new Promise<S3Response>((resolve, reject) => {
      const fail = (error: Error): void =>
        reject(new SkeinError(failure('unreachable', `${url.host} does not answer: ${error.message}`)))
      const options = { method, path, headers: Object.fromEntries(fields), agent, timeout: IDLE_TIMEOUT_MS, signal }
      const request = ask(url, options, (response) => {
        const parts: Buffer[] = []
        let sizeBytes = 0
        response.on('data', (part: Buffer) => {
          sizeBytes += part.length
          parts.push(part)
          if (sizeBytes <= maxBodyBytes) return
          reject(new SkeinError(failure('request-too-large', `${url.host} sends more than ${maxBodyBytes} bytes`)))
          request.destroy()
        })
        response.on('error', fail)
        response.on('end', () => {
          const headers = new Map(Object.entries(response.headers).map(([name, value]) => [name, String(value)]))
          if (response.complete)
            resolve({ status: response.statusCode ?? 0, body: Buffer.concat(parts), fields: headers })
          else fail(new Error('the response is incomplete'))
        })
      })
      request.on('error', fail)
      request.on('timeout', () => request.destroy(new Error('no data arrived for a minute')))
      request.end(body)
    })
}
