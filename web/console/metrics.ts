/** Fetches metrics and other text endpoints from servers, over WebSockets because cross-origin HTTP is blocked. */
import { createHttpReader } from '../../src/client/index.ts'
import { parseScrape, type Scrape } from '../../src/ops/health/index.ts'
import type { World } from '../../src/platform/world/index.ts'

const REQUEST_TIMEOUT_MS = 2_000
/**
 * A missed scrape is reported as a problem of the server, so it gets time for what is not the server's fault: the
 * WebSocket handshake, and a page that is busy rendering. Only servers that answer status requests are waited for.
 */
const SCRAPE_TIMEOUT_MS = 10_000
const IDLE_MS = 30_000
/** How long metrics are cached, unless the set of live servers changes. They cover minutes anyway. */
const CACHE_TTL_MS = 5_000
const MAX_RESPONSE_BYTES = 4 * 1024 * 1024

/** Resolves with undefined if the server is unreachable or does not serve the path. */
export type ReadText = (address: string, path: string, timeoutMs?: number) => Promise<string | undefined>

/** Uses one connection per server: browsers open WebSockets to a server one at a time, and delay bursts of them. */
export function createTextReader(world: World, isSecure: boolean): ReadText {
  const get = createHttpReader(world, { silenceLimitMs: SCRAPE_TIMEOUT_MS, idleMs: IDLE_MS })
  return (address, path, timeoutMs = REQUEST_TIMEOUT_MS) =>
    get({ address, path, tls: isSecure ? {} : undefined, timeoutMs, maxBytes: MAX_RESPONSE_BYTES })
}

/** `moment` is a cache key for the cluster's state: a cached scrape is reused only if it matches. */
export type ReadMetrics = (address: string, sample: string) => Promise<Scrape | undefined>

type CachedScrape = { readonly atMs: number; readonly moment: string; readonly figures: Promise<Scrape | undefined> }

/** Returns a metrics scraper, which yields undefined for an unreachable server. Only successes are cached. */
export function createMetricsReader({ clock }: World, readText: ReadText): ReadMetrics {
  const known = new Map<string, CachedScrape>()
  return (address, sample) => {
    const now = clock.monotonicMs()
    const last = known.get(address)
    if (last !== undefined && last.moment === sample && now - last.atMs < CACHE_TTL_MS) return last.figures
    const metrics = readText(address, '/metrics', SCRAPE_TIMEOUT_MS).then((text) => {
      const scrape = parseScrape(text)
      if (scrape !== undefined) return scrape
      if (known.get(address)?.figures === metrics) known.delete(address)
      return undefined
    })
    known.set(address, { atMs: now, moment: sample, figures: metrics })
    return metrics
  }
}
