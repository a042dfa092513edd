/**
 * The protocol between the fault-injection page of `skein up --breakable` and its supervisor, which serves `dist/break`
 * with `index.html` at `/`. The page imports this file, so it must not import Node.js modules.
 *
 * Each request POSTs a JSON `BreakRequest` to `BREAK_PATH` and gets a `BreakResponse`. Requests can kill servers, so each
 * carries the secret from the page URL's fragment. An open page sends `look` every second, which also renews the
 * faults; otherwise they expire after `BREAK_FAULT_MS`.
 */

export const BREAK_PATH = '/break'
/** After this long without a request, links heal and paused servers resume. Killed servers stay down. */
export const BREAK_FAULT_MS = 60_000
/** The latency that a slow link adds in each direction. */
export const BREAK_SLOW_MS = 300

/** Demo spaces with a replica on every server. The supervisor creates them; the page's own client writes to them. */
export const BREAK_SPACES = { strong: 'break-strong', available: 'break-available' } as const

/** A network link between two servers, given by their names in the order of the server list. */
export type BreakLink = readonly [string, string]

export type BreakCommand =
  /** Polls the state and renews the active faults. */
  | { readonly do: 'look' }
  /** `start` restarts a killed server or resumes a paused one. */
  | { readonly do: 'kill' | 'pause' | 'start'; readonly server: string }
  | { readonly do: 'cut' | 'slow' | 'mend'; readonly link: BreakLink }
  /** Partitions these servers from the others, and heals the links within each side. */
  | { readonly do: 'split'; readonly servers: readonly string[] }
  /** Heals all links, resumes paused servers and restarts killed ones. */
  | { readonly do: 'mend-all' }

export type BreakRequest = BreakCommand & { readonly secret: string }

export type BreakServer = {
  readonly name: string
  /** `HOST:PORT`. The page connects to `ws://HOST:PORT/console/ws`. */
  readonly address: string
  readonly state: 'up' | 'paused' | 'down' | 'starting' | 'stopping'
}

export type BreakState = {
  readonly servers: readonly BreakServer[]
  /** The state of the network link between each pair of servers. */
  readonly links: readonly { readonly between: BreakLink; readonly state: 'whole' | 'slow' | 'cut' }[]
  /** False until both demo spaces, the strong and the available one, exist. */
  readonly isReady: boolean
}

export type BreakResponse =
  | { readonly ok: true; readonly state: BreakState }
  /** The command failed; `message` is a human-readable reason. */
  | { readonly ok: false; readonly message: string }
