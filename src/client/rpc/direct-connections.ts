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
export type Handshake = (done: (server: ServerIdentity) => void) => void

export interface DirectConnections {
  /** The member's connection if it is ready. Otherwise starts connecting, unless that has failed recently. */
  to(member: bigint, handshake: Handshake): DirectServer | undefined
  close(): void
}

/** A connection closes after one to two such intervals without a call. */
const IDLE_MS = 30_000
const HANDSHAKE_MS = 3_000
const REDIALS = { firstMs: 1_000, longestMs: 300_000 } as const
const MAX_CONNECTING = 8
/** Bounds the file descriptors. Further servers are reached through the endpoints. */
const MAX_CONNECTIONS = 512

type DirectLink = {
  readonly dialled: DialledConnection
  readonly processId: bigint
  readonly server: DirectServer
  inFlight: number
  isUsed: boolean
}
type Member = { link: DirectLink | undefined; failures: number; dialAtMs: number }

export function createDirectConnections(
  { clock, random }: Pick<World, 'clock' | 'random'>,
  connect: (address: Address) => DialledConnection,
): DirectConnections {
  const members = new Map<bigint, Member>()
  /** All open connections, including those that are being verified or are draining. */
  const links = new Map<DirectLink, Member>()
  let connecting = 0
  let sweep: Timer | undefined
  let isClosed = false

  const backOff = (member: Member): void => {
    member.dialAtMs = clock.monotonicMs() + jitteredBackoffMs(REDIALS, member.failures++, random.fraction())
  }
  /** Closes the connection once its calls have completed. */
  const retire = (link: DirectLink, member: Member): void => {
    if (member.link === link) member.link = undefined
    if (link.inFlight === 0 && links.delete(link)) link.dialled.close()
  }
  const closeIdle = (): void => {
    for (const [link, member] of links) {
      if (!link.isUsed && link.inFlight === 0) retire(link, member)
      link.isUsed = false
    }
    sweep = links.size === 0 ? undefined : clock.setTimer(IDLE_MS, closeIdle)
    sweep?.unref?.()
  }

  const open = (member: Member, address: Address, processId: bigint): DirectLink => {
    const dialled = connect(address)
    const failed = (): void => {
      if (member.link === link) backOff(member)
      retire(link, member)
    }
    const server: DirectServer = {
      connection: pinned(dialled, processId),
      failed,
      began() {
        link.inFlight++
        link.isUsed = true
      },
      ended(outcome) {
        link.inFlight--
        if (outcome === 'answered') member.failures = 0
        if (outcome === 'failed' || member.link !== link) failed()
      },
    }
    const link: DirectLink = { dialled, processId, server, inFlight: 0, isUsed: true }
    links.set(link, member)
    sweep ??= clock.setTimer(IDLE_MS, closeIdle)
    sweep.unref?.()
    return link
  }

  const dial = (id: bigint, member: Member, handshake: Handshake): void => {
    connecting++
    member.dialAtMs = Number.POSITIVE_INFINITY
    const finish = (link: DirectLink | undefined): void => {
      connecting--
      member.link = link
      backOff(member)
    }
    handshake((identity) => {
      const { memberId, address, processId } = { ...identity }
      const isUsable = memberId === id && address !== undefined && addressProblem(address) === undefined
      if (isClosed || !isUsable || processId === undefined) return finish(undefined)
      const link = open(member, address, processId)
      return link.dialled.ensureHandshake(clock.monotonicMs() + HANDSHAKE_MS, (found) => {
        finish(found?.processId === processId ? link : undefined)
        if (member.link !== link) retire(link, member)
      })
    })
  }

  return {
    to(id, handshake) {
      let member = members.get(id)
      if (member === undefined) members.set(id, (member = { link: undefined, failures: 0, dialAtMs: -Infinity }))
      const { link } = member
      if (link !== undefined && link.dialled.ready()?.processId === link.processId) return link.server
      if (isClosed || clock.monotonicMs() < member.dialAtMs) return undefined
      if (link !== undefined) retire(link, member)
      if (connecting < MAX_CONNECTING && links.size < MAX_CONNECTIONS) dial(id, member, handshake)
      return undefined
    },
    close() {
      isClosed = true
      sweep?.cancel()
      for (const { dialled } of links.keys()) dialled.close()
    },
  }
}

/** A connection redials by itself, and may then reach another process. Calls for that one fail unsent. */
function pinned(connection: ServerConnection, processId: bigint): ServerConnection {
  return {
    ...connection,
    call: (request, done) =>
      connection.call(
        { ...request, metadata: (server) => (server?.processId === processId ? request.metadata(server) : undefined) },
        done,
      ),
  }
}
