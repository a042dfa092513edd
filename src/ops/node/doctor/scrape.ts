/** Scrapes a server's metrics. Returns undefined on any failure, because all callers can do without them. */
import http from 'node:http'
import https from 'node:https'
import type { TlsOptions } from '../../../platform/world/index.ts'
import { tlsTextsOf } from '../../../platform/world/node/index.ts'
import { parseScrape, type Scrape } from '../../health/index.ts'

const MAX_BYTES = 16 * 1024 * 1024

export async function scrape(
  address: string,
  tls: TlsOptions | undefined,
  timeoutMs: number,
): Promise<Scrape | undefined> {
  const text = await fetchText(`${address}/metrics`, tls, timeoutMs)
  return parseScrape(text)
}

function fetchText(url: string, tls: TlsOptions | undefined, timeoutMs: number): Promise<string | undefined> {
  return new Promise((resolve) => {
    const onResponse = (response: http.IncomingMessage): void => {
      let text = ''
      response
        .setEncoding('utf8')
        .on('data', (chunk: string) => {
          text += chunk
          if (text.length > MAX_BYTES) response.destroy()
        })
        .on('end', () => resolve(response.statusCode === 200 ? text : undefined))
        .on('error', () => resolve(undefined))
        .on('close', () => resolve(undefined))
    }
    const request =
      tls === undefined
        ? http.get(`http://${url}`, { agent: false }, onResponse)
        : https.get(`https://${url}`, { agent: false, ...secrets(tls) }, onResponse)
    request.on('error', () => resolve(undefined))
    // A deadline for the whole response. A socket timeout would restart with each chunk.
    const timer = setTimeout(() => request.destroy(), timeoutMs)
    request.on('close', () => clearTimeout(timer))
  })
}

function secrets(tls: TlsOptions): https.RequestOptions {
  const { crl: _, ...texts } = tlsTextsOf(tls)
  return texts
}
