/** Types shared by the retry logic: a request, an attempt's result, and the dependencies. */
import type { Metadata } from '../../protocol/http/index.ts'
import type { Verdict } from './classify-error.ts'
import type { Balancer } from './balancer.ts'
import type { Budget } from './retry-budget.ts'
import type { ServerConnection } from './connection.ts'
import type { Credentials } from './credentials.ts'
import type { Hedging } from './hedging.ts'
import type { OpenedStore } from './opened-store.ts'
import type { Signals } from './cancellation.ts'
import type { FirstServer } from './sticky-routing.ts'

export type CallRequest = {
  readonly path: string
  readonly message: Uint8Array
  readonly writes: boolean
  /** True for a leader lease read (`trustClocks`), which is sent to the leader first. */
  readonly trustsClocks?: boolean
  /** See `claimed-writes.ts`. */
  readonly isClaimed?: boolean
  /** See `Rpc`. */
  readonly isLarge?: boolean
  readonly deadlineMs: number
  /** See `Rpc`. */
  readonly graceMs?: number
  readonly signal?: AbortSignal | undefined
  /** Send without an auth token; set for the `Authenticate` call itself. */
  readonly isOpen?: boolean
  /** gRPC metadata that replaces the client's credentials, for a call proxied for an offline client. */
  readonly as?: Metadata
}

export type AttemptResult =
  | { readonly ok: true; readonly value: Uint8Array }
  | { readonly ok: false; readonly verdict: Verdict }

export type InvokerDependencies = {
  readonly credentials: Credentials
  readonly connections: readonly ServerConnection[]
  readonly balancer: Balancer
  /** The routing policy for a call's first attempt; undefined if any server will do. */
  readonly firstServer?: FirstServer | undefined
  readonly retries: Budget
  readonly hedging: Hedging
  readonly resendWrites: boolean
  readonly signals: Signals
  readonly openedStore?: OpenedStore | undefined
}
