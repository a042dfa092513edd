/**
 * What the client of `Skein.open` does differently. Its server moves between processes, and its network holds dials
 * back meanwhile, so a lost server is no reason to fail fast.
 */
import type { Failure, FailureCode } from '../../platform/base/index.ts'
import type { ClientOptions } from './options.ts'

/** A table with migrations or constraints. `name` has its space too, and `declaration` is in JSON. */
export type TableSetUp = {
  readonly name: string
  readonly declaration: string
  readonly declare: (signal: AbortSignal) => Promise<void>
  readonly migrate: (signal: AbortSignal) => Promise<void>
}

/** Shared by the client and those of its spaces. A shutdown waits for their calls. */
export type OpenedStore = { onCallBegin(): void; onCallEnd(): void; readonly onTable: (table: TableSetUp) => void }

/** A handover fails all calls in flight at once, which would exhaust the retry budget. */
export const HANDOVER_ERRORS: ReadonlySet<FailureCode> = new Set<FailureCode>([
  'unreachable',
  'stopping',
  'connection-lost',
  'outcome-unknown',
])

const STORE: unique symbol = Symbol.for('skein.store')
type BoundOptions = ClientOptions & { readonly [STORE]?: OpenedStore }

export function boundToOpenedStore(options: ClientOptions, store: OpenedStore): ClientOptions {
  const bound: BoundOptions = { ...options, [STORE]: store }
  return bound
}

export const openedStoreOf = (options: BoundOptions): OpenedStore | undefined => options[STORE]

/** A dial's failure that its calls report as it is, without a retry. */
export function refusedDial({ code, message, retryable, hint, details }: Failure): Failure {
  return { code, message, retryable, hint, details: { ...details, isUnopened: true } }
}

export const isRefusedDial = ({ details }: Failure): boolean => details?.['isUnopened'] === true
