/**
 * Serves the fault injection page of `skein up --breakable` and its commands. Binds to loopback, checks `Host` against
 * DNS rebinding, and requires a secret for commands.
 */
import { createHash, randomBytes, timingSafeEqual } from 'node:crypto'
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { pageFile, type PageFiles } from '../../server/index.ts'
import { refuse } from '../exit.ts'
import { BREAK_PATH, type BreakResponse, type BreakCommand, type BreakState } from '../../protocol/wire/index.ts'

const MAX_BODY_BYTES = 65_536
const TEXT = 'text/plain; charset=utf-8'

export interface BreakPage {
  /** The page's URL. Its fragment holds the random secret that authorises fault injection commands. */
  readonly url: string
  readonly origins: readonly string[]
  close(): void
}

export type BreakPageOptions = {
  readonly files: PageFiles
  /** The addresses of the servers, to which the page connects. */
  readonly servers: readonly string[]
  /**
   * Executes a fault injection command, such as killing a server, and resolves with the new state of servers and links.
   */
  readonly execute: (command: BreakCommand) => Promise<BreakState>
}

export async function openBreakPage({
  files,
  servers,
  execute: handleAuthorized,
}: BreakPageOptions): Promise<BreakPage> {
  const secret = randomBytes(16).toString('hex')
  let hosts: readonly string[] = []

  const handle = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    const respond = (status: number, contentType: string, body: string | Uint8Array): void => {
      response.writeHead(status, { 'content-type': contentType, 'x-content-type-options': 'nosniff' }).end(body)
    }
    if (!hosts.includes(request.headers.host?.toLowerCase() ?? ''))
      return respond(421, TEXT, `This page is at http://${hosts[0]}/ only.\n`)
    const path = request.url?.split('?', 1)[0] ?? ''
    if (request.method === 'POST' && path === BREAK_PATH)
      return respond(
        200,
        'application/json',
        JSON.stringify(await handleCommand(await bodyOf(request), secret, handleAuthorized)),
      )
    const file = request.method === 'GET' ? pageFile(files, path.slice(1), servers, 'ws') : undefined
    if (file === undefined) return respond(404, TEXT, 'There is nothing at this address.\n')
    response
      .writeHead(200, { 'content-type': file.contentType, ...Object.fromEntries(file.fields ?? []) })
      .end(file.body)
    return undefined
  }

  const server: Server = createServer((request, response) => {
    // Drop the connection if the body is too long or the client has disconnected.
    handle(request, response).catch(() => request.destroy())
  })
  await new Promise<void>((resolve, reject) => {
    server.once('error', reject)
    server.listen(0, '127.0.0.1', resolve)
  })
  const { port } = server.address() as AddressInfo
  hosts = [`127.0.0.1:${port}`, `localhost:${port}`]
  return {
    url: `http://${hosts[0]}/#${secret}`,
    origins: hosts.map((host) => `http://${host}`),
    close() {
      server.close()
      server.closeAllConnections()
    },
  }
}

async function bodyOf(request: IncomingMessage): Promise<string> {
  const chunks: Buffer[] = []
  let bytes = 0
  for await (const chunk of request as AsyncIterable<Buffer>) {
    chunks.push(chunk)
    bytes += chunk.length
    if (bytes > MAX_BODY_BYTES) throw new Error(`the request body exceeds ${MAX_BODY_BYTES} bytes`)
  }
  return Buffer.concat(chunks).toString('utf8')
}

async function handleCommand(
  json: string,
  secret: string,
  handleAuthorized: (command: BreakCommand) => Promise<BreakState>,
): Promise<BreakResponse> {
  try {
    const request = Object(JSON.parse(json)) as Readonly<Record<string, unknown>>
    if (!isSame(request['secret'], secret))
      return {
        ok: false,
        message: 'This address is not complete: open the one that skein up has printed, including the part after #.',
      }
    return { ok: true, state: await handleAuthorized(commandIn(request)) }
  } catch (error) {
    return { ok: false, message: error instanceof Error ? error.message : String(error) }
  }
}

/**
 * Validates a request from the fault injection page and returns its command. Throws `invalid-request` if it is
 * malformed.
 */
function commandIn({ do: action, server, servers, link }: Readonly<Record<string, unknown>>): BreakCommand {
  const isNames = (value: unknown): value is string[] =>
    Array.isArray(value) && value.every((item) => typeof item === 'string')
  if (action === 'look' || action === 'mend-all') return { do: action }
  if ((action === 'kill' || action === 'pause' || action === 'start') && typeof server === 'string')
    return { do: action, server }
  if (action === 'split' && isNames(servers)) return { do: action, servers }
  if ((action === 'cut' || action === 'slow' || action === 'mend') && isNames(link)) {
    const [a, b] = link
    if (a !== undefined && b !== undefined) return { do: action, link: [a, b] }
  }
  return refuse('invalid-request', 'the page sent a command that this version does not recognise: load the page again')
}

/** Compares a request's secret with the expected one in constant time. */
function isSame(presented: unknown, secret: string): boolean {
  const hash = (text: string): Buffer => createHash('sha256').update(text).digest()
  return typeof presented === 'string' && timingSafeEqual(hash(presented), hash(secret))
}
