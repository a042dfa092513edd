/** Fetches metrics and other text endpoints from servers, over WebSockets because cross-origin HTTP is blocked. */
import { httpGetText } from '../../src/client/index.ts'
import { parseMetrics, type Scrape } from '../../src/ops/health/index.ts'
import type { World } from '../../src/platform/world/index.ts'

const REQUEST_TIMEOUT_MS = 2_000
/** How long metrics are cached, unless the set of live servers changes. They cover minutes anyway. */
const CACHE_TTL_MS = 5_000
const MAX_RESPONSE_BYTES = 4 * 1024 * 1024

/** `moment` is a cache key for the cluster's state: a cached scrape is reused only if it matches. */
export type ReadMetrics = (address: string, moment: string) => Promise<Scrape | undefined>

type CachedScrape = { readonly atMs: number; readonly moment: string; readonly figures: Promise<Scrape | undefined> }

/** Returns a caching metrics scraper, which yields undefined for an unreachable server. */
export function createMetricsReader(world: World, isSecure: boolean): ReadMetrics {
  const known = new Map<string, CachedScrape>()
  return (address, moment) => {
    const now = world.clock.monotonicMs()
    const last = known.get(address)
    if (last !== undefined && last.moment === moment && now - last.atMs < CACHE_TTL_MS) return last.figures
    const figures = fetchFromServer(world, isSecure, address, '/metrics').then((text) =>
      text === undefined ? undefined : parseMetrics(text),
    )
    known.set(address, { atMs: now, moment, figures })
    return figures
  }
}

export function fetchFromServer(
  world: World,
  isSecure: boolean,
  address: string,
  path: string,
  timeoutMs: number = REQUEST_TIMEOUT_MS,
): Promise<string | undefined> {
  return httpGetText(world, {
    address,
    path,
    tls: isSecure ? {} : undefined,
    timeoutMs,
    maxBytes: MAX_RESPONSE_BYTES,
  })
}
