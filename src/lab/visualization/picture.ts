/**
 * The viewer's data for one run: processes, messages, server states, faults and violations. It is columnar with
 * interned strings, since a run may have 100,000 messages. Times are milliseconds from the start.
 */

export type ShownOutcome = 'answered' | 'unknown' | 'none'

/** The viewer's data for one run. */
export type Picture = {
  readonly scenario: string
  readonly seed: number
  readonly build: string
  readonly traceHash: string
  readonly endMs: number
  /** When all faults are healed. */
  readonly mendedMs: number
  readonly problems: readonly {
    readonly text: string
    /** When a check found the problem; undefined if it was found at the end of the run. */
    readonly atMs?: number
    /** Indexes into `operations` of the client operations that demonstrate the problem. */
    readonly operations: readonly number[]
  }[]
  /** The names of all processes. The servers come first. */
  readonly lanes: readonly string[]
  readonly servers: number
  /** They have no replica of the home group, so their lanes follow those of `servers`, without Raft states. */
  readonly dataServers?: number
  readonly texts: readonly string[]
  /** The messages, in the order in which they were sent. */
  readonly messages: {
    readonly from: readonly number[]
    readonly to: readonly number[]
    readonly sentMs: readonly number[]
    /** Each message's arrival time, or -1 if it never arrived. */
    readonly arrivedMs: readonly number[]
    /** Each message's category, as an index into `topics`. */
    readonly topic: readonly number[]
    readonly text: readonly number[]
  }
  readonly topics: readonly string[]
  /** Each server's Raft states, in chronological order. */
  readonly states: readonly {
    readonly atMs: readonly number[]
    /** The server's Raft role, as an index into `roles`. */
    readonly role: readonly number[]
    readonly term: readonly number[]
    readonly commit: readonly number[]
    readonly applied: readonly number[]
    readonly durable: readonly number[]
    readonly last: readonly number[]
    /** Index into `texts` of the log's term ranges, each as `first index/term`. */
    readonly runs: readonly number[]
  }[]
  readonly roles: readonly string[]
  /** For each Raft log entry, keyed by `index/term`, the index of its label in `texts`. */
  readonly entries: Readonly<Record<string, number>>
  readonly faults: readonly {
    readonly kind: string
    readonly text: string
    readonly fromMs: number
    readonly toMs: number
    readonly lanes: readonly number[]
  }[]
  /** The servers' own event history, as the console words it, in chronological order. */
  readonly told: readonly { readonly atMs: number; readonly text: string }[]
  /** The operations of clients, then the commands and steps of operators, each in the order in which they began. */
  readonly operations: readonly {
    readonly lane: number
    readonly text: string
    readonly fromMs: number
    /** When the client operation completed, or -1 if it never did. */
    readonly toMs: number
    readonly outcome: ShownOutcome
  }[]
}
