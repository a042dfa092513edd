/**
 * The peer URLs of `skein etcd`: what they serve, and how a new member uses those of others.
 *
 * Members also forward their clients' calls to these addresses, whose TLS may be weaker than that of the client URLs.
 * So every call needs the members' token, except those by which a new member gets or checks the cluster key.
 */
import { err, failure, utf8 } from '../platform/base/index.ts'
import { toStatus } from '../api/etcd/index.ts'
import type { Call, HttpResponse, Services, StreamHandler, UnaryHandler } from '../api/listener/index.ts'
import type { JoinCluster, FetchKey, PeerListener, ServerOptions } from '../cluster/member/index.ts'
import { advertisedBy, peerTlsOf } from '../cluster/member/index.ts'
import type { Server } from '../cluster/spaces/index.ts'
import type { World } from '../platform/world/index.ts'
import {
  DESCRIBE_PATH,
  FORWARDED_METADATA,
  GET_KEY_PATH,
  MEMBER_METADATA,
  PROVE_KEY_PATH,
  SPACE_METADATA,
} from '../protocol/wire/index.ts'
import { equalProofs, memberToken } from '../replication/transport/index.ts'
import { asMember } from './connection-pool.ts'
import { askToJoin } from './join.ts'
import { fetchKey, createKeyHandler, withEtcdHint } from './key-handover.ts'
import { rejectStream } from './space-ports.ts'

const MEMBER_ADD = '/etcdserverpb.Cluster/MemberAdd'
const ONLY_MEMBERS = 'this is a peer URL, which serves only members: use a client URL'
const NOT_A_MEMBER = toStatus(failure('permission-denied', ONLY_MEMBERS))
const NOT_ADDED = toStatus(failure('member-not-found', 'no member has the peer address of this server'))
const NOT_FOUND: HttpResponse = { status: 404, contentType: 'text/plain', body: utf8(`${ONLY_MEMBERS}\n`) }

/** Restricts a server's services to those of its peer URLs. */
export function peerServices(
  world: World,
  server: Server,
  { tls, keyHandover }: PeerListener,
  services: Services,
): Services {
  const tokens = server.keys.all.map((key) => utf8(memberToken(key)))
  const isMember = ({ metadata }: Pick<Call, 'metadata'>): boolean =>
    tokens.some((token) => equalProofs(utf8(metadata.get(MEMBER_METADATA) ?? ''), token))
  const unary = new Map<string, UnaryHandler>()
  for (const [path, handler] of services.unary) {
    const isHandshake = path === DESCRIBE_PATH || path === PROVE_KEY_PATH
    unary.set(path, (message, call) => {
      // A call that names a space would be routed, and the error for an unknown one lists all spaces.
      const needsNoToken = isHandshake && !call.metadata.has(SPACE_METADATA)
      if (!needsNoToken && !isMember(call)) return call.fail(NOT_A_MEMBER)
      // As in etcd, the operator adds a member before it starts. It cannot add itself.
      if (path === MEMBER_ADD && !call.metadata.has(FORWARDED_METADATA)) return call.fail(NOT_ADDED)
      return handler(message, call)
    })
  }
  if (keyHandover !== undefined && tls?.requestClientCert === true)
    unary.set(GET_KEY_PATH, createKeyHandler(world, server))
  const streaming = new Map<string, StreamHandler>()
  for (const [path, handler] of services.streaming ?? [])
    streaming.set(path, (call) => (isMember(call) ? handler(call) : rejectStream(world, call, NOT_A_MEMBER)))
  return { unary, streaming, http: () => NOT_FOUND, peer: services.peer }
}

/** What a starting server may have to ask of other members. */
export function admissionOf(
  world: World,
  options: ServerOptions,
  warn: (message: string) => void,
): { readonly join: JoinCluster; readonly fetchKey?: FetchKey } {
  const { peers } = options.listeners ?? {}
  if (peers === undefined) return { join: askToJoin(world, peerTlsOf(options), warn) }
  const { tls, keyHandover } = peers
  const requestJoin = askToJoin(world, tls, warn, asMember)
  const join: JoinCluster = (request, done) =>
    requestJoin(request, (joined) => done(joined.ok ? joined : err(withEtcdHint(joined.error))))
  if (tls === undefined || keyHandover === undefined || keyHandover.sources.length === 0) return { join }
  const address = advertisedBy(options) ?? peers.listen[0]
  return { join, fetchKey: fetchKey(world, { ...keyHandover, address, tls, warn }) }
}
