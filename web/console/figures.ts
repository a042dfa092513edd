/** Fetches metrics and other text endpoints from servers, over WebSockets because cross-origin HTTP is blocked. */
import { askForText } from '../../src/client/index.ts'
import { readScrape, type Scrape } from '../../src/ops/health/index.ts'
import type { World } from '../../src/platform/world/index.ts'

const ASK_MS = 2_000
/** How long metrics are cached, unless the set of live servers changes. They cover minutes anyway. */
const FRESH_MS = 5_000
const MOST_BYTES = 4 * 1024 * 1024

/** `moment` is a cache key for the cluster's state: a cached scrape is reused only if it matches. */
export type ReadFigures = (address: string, moment: string) => Promise<Scrape | undefined>

type Known = { readonly atMs: number; readonly moment: string; readonly figures: Promise<Scrape | undefined> }

/** Returns a caching metrics scraper, which yields undefined for an unreachable server. */
export function createFigures(world: World, isSecure: boolean): ReadFigures {
  const known = new Map<string, Known>()
  return (address, moment) => {
    const now = world.clock.monotonicMs()
    const last = known.get(address)
    if (last !== undefined && last.moment === moment && now - last.atMs < FRESH_MS) return last.figures
    const figures = askServer(world, isSecure, address, '/metrics').then((text) =>
      text === undefined ? undefined : readScrape(text),
    )
    known.set(address, { atMs: now, moment, figures })
    return figures
  }
}

export function askServer(world: World, isSecure: boolean, address: string, path: string): Promise<string | undefined> {
  return askForText(world, { address, path, tls: isSecure ? {} : undefined, timeoutMs: ASK_MS, maxBytes: MOST_BYTES })
}
