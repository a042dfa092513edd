/** Asks the other founders whether the cluster that this server is about to bootstrap has run before. */
import { EMPTY } from '../platform/base/index.ts'
import { UNTIL_WOKEN, type StepDone } from '../platform/tasks/index.ts'
import type { Address, TlsOptions, World } from '../platform/world/index.ts'
import { createServerConnection, type ServerIdentity } from '../client/rpc/index.ts'
import { rootToken } from '../cluster/member/index.ts'
import type { Server } from '../cluster/spaces/index.ts'
import { MEMBER_LIST_REQUEST, MEMBER_LIST_RESPONSE } from '../protocol/etcd/index.ts'
import { GRPC_STATUS } from '../protocol/http/index.ts'
import { KEY_NONCE_BYTES, PROVE_KEY_PATH, PROVE_KEY_REQUEST, PROVE_KEY_RESPONSE } from '../protocol/wire/index.ts'
import { proveKey } from '../replication/transport/index.ts'
import { acceptEachOther } from './join.ts'

const EVERY_MS = 1_000
const TIMEOUT_MS = 2_000

/** Keeps asking until the cluster has accepted this server. Returns a function that tells whether it has asked once. */
export function watchForFormerSelf(world: World, server: Server, tls: TlsOptions | undefined): () => boolean {
  if (server.formerSelf.addresses().length === 0) return () => true
  let hasAsked = false
  const step = (ended: StepDone): void => {
    const addresses = server.formerSelf.addresses()
    let pending = addresses.length
    const onAnswered = (): void => {
      if (--pending > 0) return
      hasAsked = true
      ended(undefined, addresses.length === 0 ? UNTIL_WOKEN : EVERY_MS)
    }
    if (pending === 0) onAnswered()
    for (const address of addresses) ask(world, server, address, tls, onAnswered)
  }
  server.tasks.begin({ name: 'find-former-self', everyMs: EVERY_MS, step }).wake()
  return () => hasAsked
}

/** A founder that is down, or belongs to another cluster, is no failure: it says nothing about this server. */
function ask(world: World, server: Server, address: Address, tls: TlsOptions | undefined, done: () => void): void {
  const { keys, requests, formerSelf } = server
  const connection = createServerConnection(world, address, tls, TIMEOUT_MS)
  const deadlineMs = world.clock.monotonicMs() + TIMEOUT_MS
  const token = new Map<string, string>()
  let peer: ServerIdentity
  const finish = (): void => {
    connection.close()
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
    const prove = (key: Uint8Array): Uint8Array => proveKey(key, nonce, requests.clusterId)
    if (!decoded.ok || !acceptEachOther(keys, decoded.value, prove)) return finish()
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
