/**
 * Serves the web page of `skein demo train`, and proxies its two simulated phones to the cluster, dropping an offline
 * phone's traffic. Binds to loopback and checks `Host`, against DNS rebinding.
 */
import { createServer, request as ask, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { pageFile } from '../../server/index.ts'
import { readPageFiles } from '../../platform/world/node/index.ts'

const TEXT = 'text/plain; charset=utf-8'

export type PhoneName = 'phone-1' | 'phone-2'

export interface TrainPage {
  readonly url: string
  /** The URL through which a simulated phone syncs with the cluster. */
  urlOf(phone: PhoneName): string
  setTunnel(phone: PhoneName, isInTunnel: boolean): void
  close(): void
}

export type TrainPageOptions = {
  /** The address of the Skein server to which both simulated phones' requests are proxied. */
  readonly server: string
  readonly token: () => Promise<string>
}

/**
 * A simulated phone: whether it is offline (in the tunnel), and its open HTTP responses, destroyed when it goes
 * offline.
 */
type Phone = { isInTunnel: boolean; readonly open: Set<ServerResponse> }

export async function openTrainPage({ server, token }: TrainPageOptions): Promise<TrainPage> {
  const files = readPageFiles(import.meta.url, 'train') ?? new Map<string, Uint8Array>()
  const phones: Readonly<Record<PhoneName, Phone>> = {
    'phone-1': { isInTunnel: false, open: new Set() },
    'phone-2': { isInTunnel: false, open: new Set() },
  }
  let hosts: readonly string[] = []

  const setTunnel = (name: PhoneName, isInTunnel: boolean): void => {
    const phone = phones[name]
    phone.isInTunnel = isInTunnel
    if (isInTunnel) for (const response of phone.open) response.destroy()
  }
  const handle = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    const respond = (status: number, text: string): void => {
      response.writeHead(status, { 'content-type': TEXT, 'cache-control': 'no-store' }).end(text)
    }
    if (!hosts.includes(request.headers.host?.toLowerCase() ?? ''))
      return respond(421, `This page is at http://${hosts[0]}/ only.\n`)
    const path = request.url?.split('?', 1)[0] ?? ''
    const [, name, rest = ''] = /^\/(phone-[12])(\/.*)$/.exec(path) ?? []
    if (name === undefined) return sendFile(path, response, respond)
    const phone = phones[name as PhoneName]
    if (rest === '/tunnel') {
      // Other origins cannot take a phone offline or online: PUT and DELETE need a CORS preflight, which is never
      // granted.
      if (request.method === 'PUT' || request.method === 'DELETE')
        setTunnel(name as PhoneName, request.method === 'PUT')
      return respond(200, phone.isInTunnel ? 'inside' : 'outside')
    }
    if (phone.isInTunnel) return void request.destroy()
    phone.open.add(response)
    response.once('close', () => phone.open.delete(response))
    if (rest === '/token') return respond(200, await token())
    if (rest.startsWith('/skein/notes/')) return proxyRequest(request, response, `http://${server}${rest}`)
    return respond(404, 'There is nothing at this address.\n')
  }
  const sendFile = (path: string, response: ServerResponse, respond: (status: number, text: string) => void): void => {
    const file = pageFile(files, path.slice(1), [], 'ws')
    if (file === undefined) return respond(404, 'There is nothing at this address.\n')
    const fields = Object.fromEntries(file.fields ?? [])
    response.writeHead(200, { 'content-type': file.contentType, ...fields }).end(file.body)
    return undefined
  }

  const listener = createServer((request, response) => {
    handle(request, response).catch(() => request.destroy())
  })
  await new Promise<void>((resolve, reject) => {
    listener.once('error', reject)
    listener.listen(0, '127.0.0.1', resolve)
  })
  const { port } = listener.address() as AddressInfo
  hosts = [`127.0.0.1:${port}`, `localhost:${port}`]
  return {
    url: `http://${hosts[0]}/`,
    urlOf: (phone) => `http://${hosts[0]}/${phone}/skein/notes`,
    setTunnel,
    close() {
      listener.close()
      listener.closeAllConnections()
    },
  }
}

function proxyRequest(request: IncomingMessage, response: ServerResponse, upstreamUrl: string): void {
  const { method, headers } = request
  const upstream = ask(
    upstreamUrl,
    { method, headers: { ...headers, host: new URL(upstreamUrl).host } },
    (upstreamResponse) => {
      response.writeHead(upstreamResponse.statusCode ?? 502, upstreamResponse.headers)
      upstreamResponse.on('error', () => response.destroy())
      upstreamResponse.pipe(response)
    },
  )
  upstream.on('error', () => response.destroy())
  response.once('close', () => upstream.destroy())
  request.pipe(upstream)
}
