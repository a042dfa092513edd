/** Asks the listed servers who they are, and a new founder's peers whether its cluster has run before. */
import { EMPTY } from '../platform/base/index.ts'
import { type StepDone } from '../platform/tasks/index.ts'
import type { Address, TlsOptions, World } from '../platform/world/index.ts'
import { createServerConnection, type ServerIdentity } from '../client/rpc/index.ts'
import { peerTlsOf, rootToken, type DiscoveredServer, type ServerOptions } from '../cluster/member/index.ts'
import type { Server } from '../cluster/spaces/index.ts'
import { MEMBER_LIST_REQUEST, MEMBER_LIST_RESPONSE } from '../protocol/etcd/index.ts'
import { GRPC_STATUS } from '../protocol/http/index.ts'
import { KEY_NONCE_BYTES, PROVE_KEY_PATH, PROVE_KEY_REQUEST, PROVE_KEY_RESPONSE } from '../protocol/wire/index.ts'
import { proveKey } from '../replication/transport/index.ts'
import { acceptEachOther } from './join.ts'

/** Below the default election timeout, so that founders ask a server that starts with them again before they elect. */
const FIRST_PAUSE_MS = 250
const MAX_PAUSE_MS = 2_000
const MIN_TIMEOUT_MS = 2_000
/** The dial, the handshake and two calls. */
const EXCHANGES = 4

type Asker = {
  readonly world: World
  readonly server: Server
  readonly tls: TlsOptions | undefined
  readonly timeoutMs: number
}

export function startDiscovery(world: World, server: Server, options: ServerOptions): void {
  const { discovery } = server
  // Operators size the election timeout for their network.
  const timeoutMs = Math.max(MIN_TIMEOUT_MS, 2 * (options.electionTimeoutMs ?? 0))
  const asker = { world, server, tls: peerTlsOf(options), timeoutMs }
  let rounds = 0
  const step = (ended: StepDone): void => {
    const addresses = discovery.addresses()
    let pending = addresses.length
    const onAnswered = (): void => {
      if (--pending > 0) return
      discovery.onAsked(addresses)
      ended(undefined, Math.min(MAX_PAUSE_MS, ++rounds * FIRST_PAUSE_MS))
    }
    if (pending === 0) onAnswered()
    for (const address of addresses) ask(asker, address, onAnswered)
  }
  // The name is a released metric label.
  server.tasks.begin({ name: 'find-former-self', everyMs: MAX_PAUSE_MS, step }).wake()
}

/** A server that is down is no failure: it says nothing about this one. */
function ask({ world, server, tls, timeoutMs }: Asker, address: Address, done: () => void): void {
  const { keys, requests, formerSelf, discovery } = server
  const connection = createServerConnection(world, address, tls, timeoutMs)
  const deadlineMs = world.clock.monotonicMs() + EXCHANGES * timeoutMs
  let found: DiscoveredServer | undefined
  const token = new Map<string, string>()
  let peer: ServerIdentity
  const finish = (): void => {
    connection.close()
    discovery.onResponse(address, found)
    done()
  }
  const call = (path: string, message: Uint8Array, onResponse: (bytes: Uint8Array) => void): void => {
    const metadata = (identity: ServerIdentity): ReadonlyMap<string, string> => {
      peer = identity
      return token
    }
    connection.call({ path, metadata, message, deadlineMs }, ({ status, outcome, message: response }) =>
      status.code === GRPC_STATUS.ok && outcome === 'answered' ? onResponse(response ?? EMPTY) : finish(),
    )
  }
  const nonce = world.random.bytes(KEY_NONCE_BYTES)
  call(PROVE_KEY_PATH, PROVE_KEY_REQUEST.encode({ nonce }), (proofs) => {
    const decoded = PROVE_KEY_RESPONSE.decode(proofs)
    if (!decoded.ok || peer === undefined) return finish()
    const { clusterId } = peer
    const hasSameKey = acceptEachOther(keys, decoded.value, (key) => proveKey(key, nonce, clusterId))
    found = { ...peer, hasSameKey }
    if (!hasSameKey || clusterId !== requests.clusterId || !formerSelf.isPending()) return finish()
    // By the peer's clock, which judges the token.
    token.set('token', rootToken({ clock: { wallMs: () => peer?.wallMs ?? world.clock.wallMs() } }, keys.signing))
    const request = MEMBER_LIST_REQUEST.encode({ all: true, withInstances: true })
    return call('/etcdserverpb.Cluster/MemberList', request, (bytes) => {
      const list = MEMBER_LIST_RESPONSE.decode(bytes)
      if (list.ok) formerSelf.onMembers(list.value.members)
      finish()
    })
  })
}
