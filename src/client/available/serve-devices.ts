/**
 * HTTP middleware that serves offline clients (devices) from the application's own server: it issues their tokens and
 * proxies their requests, the same ones that a Skein server accepts at `/skein/SPACE/`.
 */
import { failure, messageOf, refuse, SkeinError, type Failure } from '../../platform/base/index.ts'
import { jsonString, JsonWriter, messageFromJson, parseJson } from '../../protocol/etcd/index.ts'
import type { AvailableSpace, DeviceTokenOptions } from './available.ts'
import type { DeviceStream } from './device-calls.ts'

/** The request body limit. It fits the largest value, 1.5 MiB, which grows by a third as base64 in JSON. */
const MAX_BODY_BYTES = 4 * 1_048_576

/** An HTTP request's headers, by lower-case name. */
export type HeaderFields = Readonly<Record<string, string | readonly string[] | undefined>>
/** The `on` method of a Node.js stream. */
export type AddListener = (event: string, listener: (chunk: Uint8Array) => void) => unknown

/** The common shape of `node:http`, Express and Fastify requests. Fastify has the `node:http` request in `raw`. */
export type DeviceRequest = {
  /** The request's headers. */
  readonly headers: HeaderFields
  /** The HTTP method. */
  readonly method?: string | undefined
  /** The path and query. */
  readonly url?: string | undefined
  /** The request body, if the web framework has already read it. */
  readonly body?: unknown
  /** Fastify's underlying `node:http` request. */
  readonly raw?: DeviceRequest
  /** Subscribes to the request's body. */
  readonly on?: AddListener
}

/** The methods of a `node:http` response that `serveDevices` uses. */
export type Outgoing = {
  /** Sends the status and headers. */
  writeHead(status: number, fields: Record<string, string>): unknown
  /** Sends part of the body. False means that the buffer is full. */
  write(text: string): boolean
  /** Completes the response. */
  end(text?: string): unknown
  /** Subscribes to the response's events. */
  on: AddListener
}

/** The common shape of `node:http`, Express and Fastify responses. */
export type DeviceResponse = Partial<Outgoing> & {
  /** Fastify's underlying `node:http` response. */
  readonly raw?: Outgoing
  /** Tells Fastify not to send a response of its own. */
  readonly hijack?: () => unknown
}

/** The options of `serveDevices`. */
export type ServeDevicesOptions<Request> = {
  /**
   * Authorizes a request, usually by the application's session or cookie: returns the user and their permissions, or a
   * falsy value if not logged in.
   */
  readonly allow: (request: Request) => DeviceAllowance | Anonymous | Promise<DeviceAllowance | Anonymous>
}

/** Falsy values that mean "not logged in", so that `person && { person, … }` type-checks. */
export type Anonymous = undefined | null | false | ''

/** The user and permissions that an application grants to an offline client. */
export type DeviceAllowance = Pick<DeviceTokenOptions, 'person' | 'read' | 'write' | 'ttlSeconds'>

/** CORS: any origin is safe, because browsers never attach the bearer token automatically. */
const CORS_HEADERS = {
  'access-control-allow-origin': '*',
  'access-control-allow-methods': 'POST',
  'access-control-allow-headers': 'authorization, content-type',
} as const
/** Tells proxies not to cache, buffer or compress the response. */
const NO_BUFFERING_HEADERS = { 'cache-control': 'no-store, no-transform', 'x-accel-buffering': 'no' } as const
const JSON_TYPE = { 'content-type': 'application/json', ...NO_BUFFERING_HEADERS, ...CORS_HEADERS } as const
const TEXT_TYPE = { 'content-type': 'text/plain; charset=utf-8', ...NO_BUFFERING_HEADERS } as const

/** HTTP and gRPC status by error code, the same that Skein servers send to devices. */
const STATUS: { readonly [code in Failure['code']]?: readonly [http: number, grpc: number] } = {
  'authentication-failed': [401, 16],
  'permission-denied': [403, 7],
  'invalid-request': [400, 3],
  'request-too-large': [413, 8],
  'too-many-requests': [429, 8],
}
const UNAVAILABLE = [503, 14] as const

/** Sanitizes an error for untrusted callers: hides cluster errors and strips the server's address. */
function publicError(cause: Pick<Failure, 'code' | 'message' | 'details'> | undefined): {
  readonly http: number
  readonly grpc: number
  readonly text: string
} {
  const known = cause && STATUS[cause.code]
  const [http, grpc] = known ?? UNAVAILABLE
  const server = `${String(cause?.details?.['endpoint'])}: `
  const message = known === undefined ? 'the cluster is unavailable' : (cause?.message ?? '')
  return { http, grpc, text: jsonString(message.startsWith(server) ? message.slice(server.length) : message) }
}

/**
 * Creates an HTTP handler for the offline clients of one available space. It serves paths ending in `/token`, `/push`
 * and `/pull`.
 *
 * ```ts
 * const notes = client.space('notes', { kind: 'available' })
 * const allow = ({ session: { person } }: Request) => person && { person, write: [`user/${person}/`] }
 * app.use('/skein/notes', serveDevices(notes, { allow }))
 * ```
 */
export function serveDevices<Request extends DeviceRequest>(
  space: AvailableSpace,
  { allow }: ServeDevicesOptions<Request>,
): (request: Request, response: DeviceResponse, next?: unknown) => void {
  if ((space as Partial<AvailableSpace> | undefined)?.devices === undefined) {
    const cause = "devices use an available space: give client.space(NAME, { kind: 'available' })"
    refuse('invalid-request', cause)
  }
  return (request, response, next) => {
    const incoming = request.raw ?? request
    const outgoing = response.raw ?? (response as Outgoing)
    const [path = ''] = (incoming.url ?? '').split('?', 1)
    const call = path.split('/').at(-1)
    const isPost = incoming.method === 'POST'
    const isKnownPath = call === 'token' || call === 'push' || call === 'pull'
    if (!isKnownPath && typeof next === 'function') return void next()
    // Stops Fastify from sending its own response.
    response.hijack?.()
    if (!isKnownPath) return respond(outgoing, 404, 'There is nothing at this address.')
    if (call === 'token') return void sign(space, async () => allow(request), outgoing)
    if (incoming.method === 'OPTIONS') return end(outgoing, 204, CORS_HEADERS)
    if (!isPost) return respond(outgoing, 405, 'Devices must use POST.')
    return readBody(request, incoming, (json) => {
      if (json === undefined)
        return sendError(
          outgoing,
          failure('request-too-large', `the request is too large: the limit is ${MAX_BODY_BYTES} bytes`),
        )
      const value = parseJson(json)
      const type = call === 'push' ? 'DevicePushRequest' : 'DevicePullRequest'
      const message = value === undefined ? undefined : messageFromJson(type, value)
      if (message?.ok !== true)
        return sendError(outgoing, message?.error ?? failure('invalid-request', 'the request body is not valid JSON'))
      const token = String(incoming.headers['authorization'] ?? '').replace(/^bearer /i, '')
      return call === 'push'
        ? void push(space, token, message.value, outgoing)
        : pull(space, token, message.value, outgoing)
    })
  }
}

async function sign(
  space: AvailableSpace,
  allow: () => Promise<DeviceAllowance | Anonymous>,
  outgoing: Outgoing,
): Promise<void> {
  try {
    const allowed = await allow()
    if (typeof allowed !== 'object' || allowed === null)
      return respond(outgoing, 403, 'The request has no user who may sync an offline client.')
    return respond(outgoing, 200, await space.deviceToken(allowed))
  } catch (error) {
    const [status] = error instanceof SkeinError ? (STATUS[error.code] ?? UNAVAILABLE) : [500]
    // Log why no device token could be issued, but do not leak the error to the offline client.
    space.devices.warn?.('SKEIN_DEVICES', `cannot sign a token for an offline client: ${messageOf(error)}`)
    return respond(outgoing, status === 503 ? 503 : 500, 'No token can be signed now.')
  }
}

async function push(space: AvailableSpace, token: string, message: Uint8Array, outgoing: Outgoing): Promise<void> {
  const onDisconnect = new AbortController()
  outgoing.on('close', () => onDisconnect.abort())
  try {
    const taken = new JsonWriter('DevicePushResponse', await space.devices.push(token, message, onDisconnect.signal))
    const json = taken.next(Number.POSITIVE_INFINITY)
    if (!json.ok) return sendError(outgoing, json.error)
    return end(outgoing, 200, JSON_TYPE, json.value)
  } catch (error) {
    if (onDisconnect.signal.aborted) return undefined
    return sendError(outgoing, error instanceof SkeinError ? error : failure('internal', messageOf(error)))
  }
}

function pull(space: AvailableSpace, token: string, message: Uint8Array, outgoing: Outgoing): void {
  let hasSentHeaders = false
  const stream: DeviceStream = space.devices.pull(token, message, {
    onMessage(update) {
      const json = new JsonWriter('DevicePullResponse', update).next(Number.POSITIVE_INFINITY)
      if (!json.ok) return
      if (!hasSentHeaders) outgoing.writeHead(200, JSON_TYPE)
      hasSentHeaders = true
      if (!outgoing.write(`{"result":${json.value}}\n`)) stream.pause()
    },
    onEnd(cause) {
      const { http, grpc, text } = publicError(cause)
      const line = `{"error":{"grpc_code":${grpc},"http_code":${http},"message":${text}}}`
      if (!hasSentHeaders) end(outgoing, http, JSON_TYPE, line)
      else outgoing.end(cause === undefined ? '' : line)
    },
  })
  outgoing.on('drain', () => stream.resume())
  outgoing.on('close', () => stream.close())
}

/** Reads the request body unless the web framework has. `done` gets undefined if it exceeds `MAX_BODY_BYTES`. */
function readBody(request: DeviceRequest, incoming: DeviceRequest, done: (json: string | undefined) => void): void {
  const { body } = request
  if (body !== undefined && body !== null)
    return done(typeof body === 'string' || body instanceof Uint8Array ? textOf([body]) : JSON.stringify(body))
  const chunks: Uint8Array[] = []
  let size = 0
  incoming.on?.('data', (chunk: Uint8Array) => {
    size += chunk.length
    if (size <= MAX_BODY_BYTES) chunks.push(chunk)
  })
  incoming.on?.('end', () => done(size > MAX_BODY_BYTES ? undefined : textOf(chunks)))
  return undefined
}

function textOf(chunks: readonly (Uint8Array | string)[]): string {
  const decoder = new TextDecoder()
  return chunks.map((chunk) => (typeof chunk === 'string' ? chunk : decoder.decode(chunk, { stream: true }))).join('')
}

function sendError(outgoing: Outgoing, cause: Pick<Failure, 'code' | 'message' | 'details'>): void {
  const { http, grpc, text } = publicError(cause)
  end(outgoing, http, JSON_TYPE, `{"error":${text},"message":${text},"code":${grpc}}`)
}

const respond = (outgoing: Outgoing, status: number, text: string): void => end(outgoing, status, TEXT_TYPE, text)

function end(outgoing: Outgoing, status: number, fields: Readonly<Record<string, string>>, text = ''): void {
  outgoing.writeHead(status, { ...fields })
  outgoing.end(text)
}
