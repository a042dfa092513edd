/** A `fetch` over `http.request`, so that it uses the simulated network. No TLS or compression. */
import http, { type ClientRequest, type IncomingMessage } from 'node:http'
import type { ReadableStreamDefaultController, UnderlyingSource } from 'node:stream/web'

/** Responses with these statuses have no body (Fetch standard). */
const WITHOUT_BODY: ReadonlySet<number> = new Set([101, 204, 205, 304])
const REDIRECTS: ReadonlySet<number> = new Set([301, 302, 303, 307, 308])
const MAX_REDIRECTS = 20
/** Buffers this much of an unread body, as Node.js does. */
const UNREAD_BYTES = 65_536
/** The request headers that Node.js's `fetch` sends by default. */
const HEADERS = { accept: '*/*', 'accept-language': '*', 'sec-fetch-mode': 'cors', 'user-agent': 'node' } as const

/** Rejects with the TypeError `fetch failed`, whose cause says why, as Node.js's own `fetch` does. */
export async function fetchByHttp(input: string | URL | Request, init?: RequestInit): Promise<Response> {
  const request = new Request(input, init)
  const { signal, redirect } = request
  let { url, method } = request
  let body = Buffer.from(await request.arrayBuffer())
  const headers = new Headers(request.headers)
  for (let redirects = 0; ; redirects++) {
    const { call, answer } = await send({ url, method, headers, body, signal })
    const { statusCode: status = 0, headers: said } = answer
    if (!REDIRECTS.has(status) || said.location === undefined || redirect === 'manual')
      return responseOf(call, answer, signal, { url: url.replace(/#.*/, ''), redirected: redirects > 0, type: 'basic' })
    answer.resume()
    if (redirect === 'error') throw failed(new Error('unexpected redirect'))
    if (redirects === MAX_REDIRECTS) throw failed(new Error('redirect count exceeded'))
    url = new URL(said.location, url).href
    if (status === 303 ? method !== 'HEAD' : status < 303 && method === 'POST') {
      method = 'GET'
      body = Buffer.alloc(0)
      for (const name of ['content-type', 'content-length', 'content-encoding', 'content-language'])
        headers.delete(name)
    }
  }
}

const failed = (cause: Error): TypeError => new TypeError('fetch failed', { cause })

type Sending = Pick<Request, 'url' | 'method' | 'headers' | 'signal'> & { readonly body: Buffer }

/** Sends one HTTP request, and resolves when the response headers have arrived. */
function send({
  url,
  method,
  headers,
  body,
  signal,
}: Sending): Promise<{ call: ClientRequest; answer: IncomingMessage }> {
  signal.throwIfAborted()
  return new Promise((resolve, reject) => {
    const { hostname, port, pathname, search, protocol } = new URL(url)
    const call = http.request({
      method,
      host: hostname,
      path: pathname + search,
      agent: false,
      port: port === '' ? (protocol === 'https:' ? 443 : 80) : port,
      headers: {
        ...HEADERS,
        ...Object.fromEntries(headers),
        ...(body.length > 0 && { 'content-length': body.length }),
      },
    })
    const abort = (): void => {
      reject(signal.reason as Error)
      call.destroy()
    }
    signal.addEventListener('abort', abort, { once: true })
    call.on('error', (cause) => reject(failed(cause)))
    call.on('response', (answer) => {
      signal.removeEventListener('abort', abort)
      resolve({ call, answer })
    })
    call.end(body)
  })
}

/** Converts an HTTP response to a fetch `Response`. `more` has the properties that its constructor cannot set. */
function responseOf(
  call: ClientRequest,
  answer: IncomingMessage,
  signal: AbortSignal,
  more: Pick<Response, 'url' | 'redirected' | 'type'>,
): Response {
  const { statusCode: status = 0, statusMessage: statusText = '' } = answer
  const headers = Object.entries(answer.headersDistinct).flatMap(([name, values = []]) =>
    values.map((value): [string, string] => [name, value]),
  )
  const hasBody = !WITHOUT_BODY.has(status) && call.method !== 'HEAD'
  if (!hasBody) answer.resume()
  const response = new Response(hasBody ? bodyOf(call, answer, signal) : null, { status, statusText, headers })
  for (const [name, value] of Object.entries(more)) Object.defineProperty(response, name, { value, configurable: true })
  return response
}

/** Streams the response body. The stream errors if the connection breaks or the signal aborts. */
function bodyOf(call: ClientRequest, answer: IncomingMessage, signal: AbortSignal): ReadableStream<Uint8Array> {
  const source: UnderlyingSource<Uint8Array> = {
    start(controller: ReadableStreamDefaultController<Uint8Array>) {
      let isOver = false
      const end = (act: () => void): void => {
        if (isOver) return
        isOver = true
        signal.removeEventListener('abort', abort)
        act()
      }
      const abort = (): void => {
        end(() => controller.error(signal.reason))
        call.destroy()
      }
      signal.addEventListener('abort', abort, { once: true })
      answer.on('data', (part: Buffer) => {
        if (isOver) return
        controller.enqueue(new Uint8Array(part))
        if ((controller.desiredSize ?? 0) <= 0) answer.pause()
      })
      answer.on('end', () => end(() => controller.close()))
      answer.on('error', (cause) => end(() => controller.error(new TypeError('terminated', { cause }))))
    },
    pull: () => void answer.resume(),
    cancel: () => void call.destroy(),
  }
  return new ReadableStream(source, { highWaterMark: UNREAD_BYTES, size: (part) => part.byteLength })
}
