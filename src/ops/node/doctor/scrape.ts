/** Scrapes a server's metrics. Returns undefined on any failure, because all callers can do without them. */
import http from 'node:http'
import https from 'node:https'
import type { TlsOptions } from '../../../platform/world/index.ts'
import { parseMetrics, type Scrape } from '../../health/index.ts'

const MAX_BYTES = 16 * 1024 * 1024

export async function scrape(
  address: string,
  tls: TlsOptions | undefined,
  timeoutMs: number,
): Promise<Scrape | undefined> {
  const text = await fetchText(`${address}/metrics`, tls, timeoutMs)
  return text === undefined ? undefined : parseMetrics(text)
}

function fetchText(where: string, tls: TlsOptions | undefined, timeoutMs: number): Promise<string | undefined> {
  return new Promise((resolve) => {
    const heard = (response: http.IncomingMessage): void => {
      let text = ''
      response
        .setEncoding('utf8')
        .on('data', (part: string) => {
          text += part
          if (text.length > MAX_BYTES) response.destroy()
        })
        .on('end', () => resolve(response.statusCode === 200 ? text : undefined))
        .on('error', () => resolve(undefined))
        .on('close', () => resolve(undefined))
    }
    const request =
      tls === undefined
        ? http.get(`http://${where}`, { agent: false }, heard)
        : https.get(`https://${where}`, { agent: false, ...secrets(tls) }, heard)
    request.on('error', () => resolve(undefined))
    // A deadline for the whole response. A socket timeout would restart with each chunk.
    const timer = setTimeout(() => request.destroy(), timeoutMs)
    request.on('close', () => clearTimeout(timer))
  })
}

function secrets({ ca, cert, key }: TlsOptions): https.RequestOptions {
  return { ...(ca !== undefined && { ca }), ...(cert !== undefined && { cert }), ...(key !== undefined && { key }) }
}
