/**
 * Connections to servers that are not among the client's endpoints. They are dialled in the background, so no call
 * waits for an address that a load balancer, NAT or TLS certificate makes unusable.
 *
 * Behind NAT or a tunnel, an advertised address may lead to another cluster, even one with the same ids. So a connection
 * is used only if its process is the one that answered through an endpoint. Until then it carries no credentials.
 */
import { jitteredBackoffMs } from '../../platform/base/index.ts'
import { addressProblem, type Address, type Timer, type World } from '../../platform/world/index.ts'
import type { AttemptOutcome } from './balancer.ts'
import type { DialledConnection, ServerConnection, ServerIdentity } from './connection.ts'

/** A verified connection, for the first attempt of a call. */
export type DirectServer = {
  readonly connection: ServerConnection
  readonly began: () => void
  readonly ended: (outcome: AttemptOutcome) => void
  /** Stops new calls from using it. */
  readonly failed: () => void
}

/** Asks a member for its address and process id through an endpoint. Calls `done` within a bounded time. */
export type Introduce = (done: (server: ServerIdentity) => void) => void

export interface DirectConnections {
  /** The member's connection if it is ready. Otherwise starts connecting, unless that has failed recently. */
  to(member: bigint, introduce: Introduce): DirectServer | undefined
  close(): void
}

/** A connection closes after one to two such intervals without a call. */
const IDLE_MS = 30_000
const HANDSHAKE_MS = 3_000
const REDIALS = { firstMs: 1_000, longestMs: 300_000 } as const
const MAX_CONNECTING = 8
/** Bounds the file descriptors. Further servers are reached through the endpoints. */
const MAX_CONNECTIONS = 512

type DirectLine = {
  readonly dialled: DialledConnection
  readonly processId: bigint
  readonly server: DirectServer
  inFlight: number
  isUsed: boolean
}
type Member = { line: DirectLine | undefined; failures: number; dialAtMs: number }

export function createDirectConnections(
  { clock, random }: Pick<World, 'clock' | 'random'>,
  connect: (address: Address) => DialledConnection,
): DirectConnections {
  const members = new Map<bigint, Member>()
  /** All open connections, including those that are being verified or are draining. */
  const lines = new Map<DirectLine, Member>()
  let connecting = 0
  let sweep: Timer | undefined
  let isClosed = false

  const backOff = (member: Member): void => {
    member.dialAtMs = clock.monotonicMs() + jitteredBackoffMs(REDIALS, member.failures++, random.fraction())
  }
  /** Closes the connection once its calls have completed. */
  const retire = (line: DirectLine, member: Member): void => {
    if (member.line === line) member.line = undefined
    if (line.inFlight === 0 && lines.delete(line)) line.dialled.close()
  }
  const closeIdle = (): void => {
    for (const [line, member] of lines) {
      if (!line.isUsed && line.inFlight === 0) retire(line, member)
      line.isUsed = false
    }
    sweep = lines.size === 0 ? undefined : clock.setTimer(IDLE_MS, closeIdle)
  }

  const open = (member: Member, address: Address, processId: bigint): DirectLine => {
    const dialled = connect(address)
    const failed = (): void => {
      if (member.line === line) backOff(member)
      retire(line, member)
    }
    const server: DirectServer = {
      connection: pinned(dialled, processId),
      failed,
      began() {
        line.inFlight++
        line.isUsed = true
      },
      ended(outcome) {
        line.inFlight--
        if (outcome === 'answered') member.failures = 0
        if (outcome === 'failed' || member.line !== line) failed()
      },
    }
    const line: DirectLine = { dialled, processId, server, inFlight: 0, isUsed: true }
    lines.set(line, member)
    sweep ??= clock.setTimer(IDLE_MS, closeIdle)
    return line
  }

  const dial = (id: bigint, member: Member, introduce: Introduce): void => {
    connecting++
    member.dialAtMs = Number.POSITIVE_INFINITY
    const finish = (line: DirectLine | undefined): void => {
      connecting--
      member.line = line
      backOff(member)
    }
    introduce((introduced) => {
      const { memberId, address, processId } = { ...introduced }
      const isUsable = memberId === id && address !== undefined && addressProblem(address) === undefined
      if (isClosed || !isUsable || processId === undefined) return finish(undefined)
      const line = open(member, address, processId)
      return line.dialled.meet(clock.monotonicMs() + HANDSHAKE_MS, (found) => {
        finish(found?.processId === processId ? line : undefined)
        if (member.line !== line) retire(line, member)
      })
    })
  }

  return {
    to(id, introduce) {
      let member = members.get(id)
      if (member === undefined) members.set(id, (member = { line: undefined, failures: 0, dialAtMs: -Infinity }))
      const { line } = member
      if (line !== undefined && line.dialled.ready()?.processId === line.processId) return line.server
      if (isClosed || clock.monotonicMs() < member.dialAtMs) return undefined
      if (line !== undefined) retire(line, member)
      if (connecting < MAX_CONNECTING && lines.size < MAX_CONNECTIONS) dial(id, member, introduce)
      return undefined
    },
    close() {
      isClosed = true
      sweep?.cancel()
      for (const { dialled } of lines.keys()) dialled.close()
    },
  }
}

/** A connection redials by itself, and may then reach another process. Calls for that one fail unsent. */
function pinned(connection: ServerConnection, processId: bigint): ServerConnection {
  return {
    ...connection,
    call: (asked, done) =>
      connection.call(
        { ...asked, metadata: (server) => (server?.processId === processId ? asked.metadata(server) : undefined) },
        done,
      ),
  }
}
