/** User names and credentials for the auth scenario, and helpers to call a single server as one of those users. */
import { SkeinError } from '../../platform/base/index.ts'
import { type Client, connectClient } from '../../client/index.ts'
import type { SimServer } from '../cluster.ts'
import type { Stage } from '../run-case.ts'
import type { OperationContext } from './scenario-template.ts'

/** Name of the auth scenario's strong space, which has its own users and roles. */
export const TEAM = 'team'
/** Common name in all servers' TLS certificates. The `team` space has a user of this name with the root role. */
export const MACHINES = 'machine'
/** Credentials of the `team` space's root user. The root user of the `default` space has a different password. */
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

/** Picks a random server to call. One without a replica of the space forwards the call. */
export const drawServer = ({ cluster }: Stage, turn: Pick<OperationContext, 'integer'>, item: number): SimServer =>
  cluster.servers[turn.integer(item, cluster.servers.length)] as SimServer

/**
 * Connects a client to one server with the given credentials. By default its certificate has no common name, like many
 * that list only hosts.
 */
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
    // A rejection caused by a concurrent change of the auth revision says nothing about the caller's permissions.
    if (/revision/.test(error.message)) return 'open'
    return error.code === 'permission-denied' || error.code === 'authentication-failed' ? 'refused' : 'open'
  }
}
