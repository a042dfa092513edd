/** A simulated S3 client, which opens one connection per signed request. */
import { createHash } from 'node:crypto'
import { concatBytes, fromLatin1, latin1 } from '../../platform/base/index.ts'
import type { SimProcess } from '../../lab/index.ts'
import { signatureFor, targetOf } from '../s3/sigv4.ts'

export type SimS3Answer = { readonly status: number; readonly body: Uint8Array; readonly isWhole: boolean }

export type SimS3Request = {
  readonly method: string
  readonly path: string
  readonly body?: Uint8Array
  readonly fields?: Readonly<Record<string, string>>
  /** The size of each write, and the pause between writes. */
  readonly pieceBytes?: number
  readonly pauseMs?: number
  /** The client's timeout. */
  readonly patienceMs?: number
}

export type AccessKey = { readonly id: string; readonly secret: string }

const TIMEOUT_MS = 60_000

/** Resolves with status 0 if the connection closes before a response. */
export function askS3(
  { world }: Pick<SimProcess, 'world'>,
  address: string,
  key: AccessKey,
  {
    method,
    path,
    body = new Uint8Array(0),
    fields = {},
    pieceBytes = 4096,
    pauseMs = 0,
    patienceMs = TIMEOUT_MS,
  }: SimS3Request,
): Promise<SimS3Answer> {
  const head = headOf(world.clock.wallMs(), address, key, { method, path, body, fields })
  return new Promise((resolve) => {
    world.network.dial(address, { timeoutMs: TIMEOUT_MS }, (opened) => {
      if (!opened.ok) {
        resolve({ status: 0, body: new Uint8Array(0), isWhole: false })
        return undefined
      }
      const connection = opened.value
      const blobs: Uint8Array[] = []
      let at = 0
      let isFinished = false
      const timer = world.clock.setTimer(patienceMs, () => connection.reset())
      const send = (): void => {
        if (at >= body.length || isFinished) return
        const piece = body.slice(at, at + pieceBytes)
        at += piece.length
        const hasRoom = connection.write(piece)
        if (pauseMs > 0) world.clock.setTimer(pauseMs, send)
        else if (hasRoom) send()
      }
      connection.write(fromLatin1(head))
      send()
      return {
        onData: (bytes) => void blobs.push(bytes.slice()),
        onDrain: () => (pauseMs > 0 ? undefined : send()),
        onClose() {
          isFinished = true
          timer.cancel()
          resolve(answerIn(concatBytes(blobs)))
        },
      }
    })
  })
}

function answerIn(bytes: Uint8Array): SimS3Answer {
  const text = latin1(bytes)
  const end = text.indexOf('\r\n\r\n')
  const head = text.slice(0, end)
  const body = bytes.subarray(end + 4)
  const length = /content-length: (\d+)/.exec(head)?.[1]
  if (end === -1) return { status: 0, body: new Uint8Array(0), isWhole: false }
  return { status: Number(head.split(' ')[1]), body, isWhole: length === undefined || body.length === Number(length) }
}

function headOf(
  nowMs: number,
  host: string,
  key: AccessKey,
  { method, path, body, fields }: Required<Pick<SimS3Request, 'method' | 'path' | 'body' | 'fields'>>,
): string {
  const time = new Date(nowMs).toISOString().replaceAll(/[-:]|\.\d+/g, '')
  const payload = createHash('sha256').update(body).digest('hex')
  const headers: Record<string, string> = { host, 'x-amz-date': time, 'x-amz-content-sha256': payload, ...fields }
  const signedFields = Object.keys(headers).sort()
  const scope = `${time.slice(0, 8)}/us-east-1/s3/aws4_request`
  const request = { method, path, fields: new Map(Object.entries(headers)) }
  const own = { keyId: key.id, scope, time, timeMs: 0, expiresMs: undefined, signedFields, signature: '', payload }
  const signature = signatureFor(request, targetOf(request), own, key.secret)
  const authorization = `AWS4-HMAC-SHA256 Credential=${key.id}/${scope},SignedHeaders=${signedFields.join(';')},Signature=${signature}`
  const lines = Object.entries({
    ...headers,
    authorization,
    'content-length': String(body.length),
    connection: 'close',
  }).map(([name, value]) => `${name}: ${value}\r\n`)
  return `${method} ${path} HTTP/1.1\r\n${lines.join('')}\r\n`
}
