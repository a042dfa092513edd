/** A minimal S3 client. It uses keep-alive and unsigned payloads, to take little CPU time from the servers. */
import { Agent, request as httpRequest } from 'node:http'
import { signedFields, type Signer } from '../../src/objects/s3/index.ts'

export type S3 = {
  readonly put: (name: string, body: Uint8Array) => Promise<void>
  /** Reads the whole object. Rejects if it has another length. */
  readonly get: (name: string, sizeBytes: number) => Promise<void>
  readonly read: (name: string) => Promise<Buffer>
  readonly makeBucket: () => Promise<void>
  readonly close: () => void
}

export type S3Target = { readonly endpoints: readonly string[]; readonly signer: Signer }

type Answer = { readonly sizeBytes: number; readonly body: Buffer }

export const BUCKET = 'bench'
const IDLE_TIMEOUT_MS = 60_000

/** Sends requests to the endpoints round-robin. */
export function connectS3({ endpoints, signer }: S3Target): S3 {
  const agent = new Agent({ keepAlive: true })
  let turn = 0
  const send = (method: string, path: string, body?: Uint8Array, keepsBody: boolean = false): Promise<Answer> => {
    const host = endpoints[turn++ % endpoints.length] as string
    const fields = new Map([
      ['host', host],
      ['content-length', String(body?.length ?? 0)],
    ])
    const headers = Object.fromEntries(signedFields({ method, path, fields }, signer, Date.now()))
    return new Promise((resolve, reject) => {
      const request = httpRequest(
        `http://${host}`,
        { method, path, headers, agent, timeout: IDLE_TIMEOUT_MS },
        (response) => {
          const isKept = keepsBody || response.headers['content-type']?.includes('xml') === true
          const kept: Buffer[] = []
          let sizeBytes = 0
          response.on('data', (bytes: Buffer) => {
            sizeBytes += bytes.length
            if (isKept) kept.push(bytes)
          })
          response.on('error', reject)
          response.on('end', () => {
            const answer = { sizeBytes, body: Buffer.concat(kept) }
            if (response.statusCode === 200) resolve(answer)
            else
              reject(new Error(`${method} ${path} was answered with ${response.statusCode}: ${answer.body.toString()}`))
          })
        },
      )
      request.on('error', reject)
      request.on('timeout', () =>
        request.destroy(new Error(`${method} ${path} was not answered in ${IDLE_TIMEOUT_MS} ms`)),
      )
      request.end(body)
    })
  }
  return {
    async put(name, body) {
      await send('PUT', `/${BUCKET}/${name}`, body)
    },
    async get(name, sizeBytes) {
      const answer = await send('GET', `/${BUCKET}/${name}`)
      if (answer.sizeBytes !== sizeBytes)
        throw new Error(`${name} has ${answer.sizeBytes} bytes instead of ${sizeBytes}`)
    },
    read: async (name) => (await send('GET', `/${BUCKET}/${name}`, undefined, true)).body,
    async makeBucket() {
      await send('PUT', `/${BUCKET}`)
    },
    close: () => agent.destroy(),
  }
}
