/** Users of the `users` scenario, and helpers to call a single server as one of them. */
import { SkeinError } from '../../platform/base/index.ts'
import { type Client, connectClient } from '../../client/index.ts'
import type { SimServer } from '../cluster.ts'
import type { Stage } from '../run-case.ts'
import type { OperationContext } from './scenario-template.ts'

/** The strong space that has users of its own. */
export const TEAM = 'team'
/** Common name in all servers' certificates. The space has a user of this name with the root role. */
export const MACHINES = 'machine'
/** The space's root user. Root of `default` has a different password. */
export const SPACE_ROOT = { name: 'root', password: 'of the team' } as const
/** Role with read-write permission on the prefix `KEPT`. */
export const KEEPER = 'keeper'
export const KEPT = 'kept/'

export type AuthState = {
  readonly stage: Stage
  readonly problems: string[]
  /** Number of denied calls, per check. */
  readonly refused: { trespass: number; login: number; caller: number; joined: number; narrow: number }
}

/** A caller's credentials: the certificate's common name (may be empty) and an auth token. */
export type CallerCredentials = { readonly certificate?: string; readonly token?: string; readonly space?: string }

const TIMEOUT_MS = 2_000

/** Draws a server. Those without a replica of the space forward the call. */
export const drawServer = ({ cluster }: Stage, turn: Pick<OperationContext, 'integer'>, item: number): SimServer =>
  cluster.servers[turn.integer(item, cluster.servers.length)] as SimServer

/** Connects to one server. By default the certificate has no common name, like many that list only hosts. */
export function callerAt(
  { simulation }: Stage,
  process: string,
  { address }: SimServer,
  { certificate = '', token, space }: CallerCredentials,
): Client {
  return connectClient(simulation.process(process).world, {
    endpoints: [address],
    timeoutMs: TIMEOUT_MS,
    tls: { cert: `sim-cert:${certificate}` },
    metadata: { ...(token !== undefined && { token }), ...(space !== undefined && { 'skein-space': space }) },
  })
}

/** The client's process name, taken from the operation id. */
export const processOf = ({ id }: Pick<OperationContext, 'id'>): string => id.slice(0, id.lastIndexOf('-'))

/** `refused`: denied by authentication or authorization. `open`: no definite outcome. */
export type CallOutcome = 'done' | 'refused' | 'open'

export async function outcomeOf(call: Promise<unknown>): Promise<CallOutcome> {
  try {
    await call
    return 'done'
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error
    // A concurrent change of the auth revision is inconclusive.
    if (/revision/.test(error.message)) return 'open'
    return error.code === 'permission-denied' || error.code === 'authentication-failed' ? 'refused' : 'open'
  }
}
