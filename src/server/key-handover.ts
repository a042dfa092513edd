/**
 * Hands the cluster key to new members, for tools such as kubeadm that distribute only certificates.
 *
 * A trusted certificate is not enough, because one CA usually signs those of clients too. The caller must name the peer
 * address of a member that has never started, and show a server certificate for that address's host.
 */
import { EMPTY, err, failure, ok, type Failure, type Result } from '../platform/base/index.ts'
import { toStatus } from '../api/etcd/index.ts'
import type { Call, UnaryHandler } from '../api/listener/index.ts'
import { classifyFailure, createServerConnection } from '../client/rpc/index.ts'
import { CLUSTER_KEY_BYTES, type FetchKey, type KeyHandover } from '../cluster/member/index.ts'
import type { Server } from '../cluster/spaces/index.ts'
import { addressOfUrl, parseAddress, type Address, type TlsOptions, type World } from '../platform/world/index.ts'
import type { Member } from '../protocol/etcd/index.ts'
import { GRPC_STATUS } from '../protocol/http/index.ts'
import { GET_KEY_REQUEST, GET_KEY_RESPONSE, GET_KEY_PATH } from '../protocol/wire/index.ts'

const CALL_TIMEOUT_MS = 5_000
const PAUSE_MS = 500
const TIMEOUT_MS = 30_000

const HINTS = {
  add: 'Add it first: etcdctl member add NAME --learner --peer-urls URL, with its --initial-advertise-peer-urls.',
  replace:
    'If only the file cluster-key is lost, copy it from the data directory of another member. If the data is lost: etcdctl member remove, etcdctl member add, and start on an empty directory with --initial-cluster-state existing.',
  certificate:
    'Give --peer-cert-file a server certificate from the peers’ CA for the host of --initial-advertise-peer-urls.',
  keyFile:
    'Copy the file cluster-key from the data directory of another member, and name it with --cluster-key-file. The members of an etcd cannot be joined.',
} as const

/** The advice for a server that its cluster has refused, by error code. */
const HINT_BY_CODE: Readonly<Partial<Record<Failure['code'], string>>> = {
  'member-not-found': HINTS.add,
  'wrong-instance': HINTS.replace,
  'certificate-refused': HINTS.certificate,
  unimplemented: HINTS.keyFile,
}

/** Gives an error at a peer URL the advice that fits etcd's flags and tools. */
export function withEtcdHint(error: Failure): Failure {
  return { ...error, hint: HINT_BY_CODE[error.code] ?? error.hint }
}

/** With one of two keys, the new member would reject some of its peers. */
const ROTATING = failure(
  'invalid-request',
  'cannot hand over the cluster key while it is being rotated: give the new member --cluster-key-file and --accept-cluster-key-file',
)

export function createKeyHandler({ diagnostics }: World, { requests, keys }: Server): UnaryHandler {
  return (bytes, call) => {
    const request = GET_KEY_REQUEST.decode(bytes)
    if (!request.ok) return call.fail(toStatus(request.error))
    const { address } = request.value
    // The local member list has to do: a new cluster may have no quorum until the caller has the key.
    return requests.members(false, call.deadlineMs, (list) => {
      const refusal = list.ok
        ? (checkKeyRequest(call, address, list.value.members) ?? (keys.accepted && ROTATING))
        : list.error
      if (refusal !== undefined) {
        diagnostics.log('warn', 'cluster-key-refused', { message: refusal.message })
        return call.fail(toStatus(refusal))
      }
      diagnostics.log('info', 'cluster-key-given', { address })
      return call.respond([GET_KEY_RESPONSE.encode({ key: keys.signing })])
    })
  }
}

/** The longest host name, and a port. */
const MAX_ADDRESS_LENGTH = 260

function checkKeyRequest(call: Call, address: Address, members: readonly Member[]): Failure | undefined {
  const host = address.length > MAX_ADDRESS_LENGTH ? undefined : parseAddress(address)?.host
  if (host === undefined || !/^[\w.:-]+$/.test(host))
    return failure(
      'invalid-request',
      `the peer address in a request for the cluster key must be HOST:PORT, not ${JSON.stringify(address.slice(0, 80))}`,
    )
  if (call.isFromServerAt?.(host) !== true)
    return failure(
      'certificate-refused',
      `cannot hand over the cluster key: the certificate is not that of a server at ${host}`,
    )
  const atAddress = members.filter(({ peerUrls }) => peerUrls.some((url) => addressOfUrl(url) === address))
  if (atAddress.length === 0)
    return failure('member-not-found', `cannot hand over the cluster key: no member has the peer address ${address}`)
  // A member publishes its client URLs only after it has stored the key.
  if (atAddress.some(({ clientUrls }) => clientUrls.length === 0)) return undefined
  return failure('wrong-instance', `the member at ${address} has run before, and gets the cluster key only once`)
}

export type KeyRequest = KeyHandover & {
  /** This server's advertised peer address. */
  readonly address: Address
  readonly tls: TlsOptions
  /** Called once if the first round of requests fails, so that the wait is not silent. */
  readonly warn: (message: string) => void
}

/** `isRefusal` is false if the member gave no answer. */
type FailedAttempt = { readonly error: Failure; readonly isRefusal: boolean }

export function fetchKey(world: World, request: KeyRequest): FetchKey {
  const { otherwise, warn } = request
  return (done) => {
    let lastBusyMs = world.clock.monotonicMs()
    const round = (isFirst: boolean): void =>
      requestFromNextSource(world, request, [], done, (failures) => {
        const refusals = failures.filter(({ isRefusal }) => isRefusal)
        const { error } = (refusals[0] ?? failures[0]) as FailedAttempt
        // A refusal proves that the cluster has a key already.
        if (otherwise === 'generate' && refusals.length === 0) return done(ok(world.random.bytes(CLUSTER_KEY_BYTES)))
        // A lagging member may not know this one yet, so that refusal is final only if it is everyone's.
        const isFinal =
          refusals.length === failures.length || refusals.some((attempt) => attempt.error.code !== 'member-not-found')
        // A member that is only busy is asked until it answers.
        if (failures.some((attempt) => !attempt.isRefusal && attempt.error.code !== 'unreachable'))
          lastBusyMs = world.clock.monotonicMs()
        const hasTimedOut = otherwise !== 'wait' && world.clock.monotonicMs() - lastBusyMs >= TIMEOUT_MS
        if (isFinal || hasTimedOut)
          return done(err(withEtcdHint({ ...error, message: `no member gave the cluster key: ${error.message}` })))
        if (isFirst) warn(`this server waits for the cluster key from another member: ${error.message}`)
        return void world.clock.setTimer(PAUSE_MS, () => round(false))
      })
    round(true)
  }
}

function requestFromNextSource(
  world: World,
  request: KeyRequest,
  failures: readonly FailedAttempt[],
  onKey: (key: Result<Uint8Array>) => void,
  onExhausted: (failures: readonly FailedAttempt[]) => void,
): void {
  const source = request.sources[failures.length]
  if (source === undefined) return onExhausted(failures)
  const connection = createServerConnection(world, source, request.tls, CALL_TIMEOUT_MS)
  const message = GET_KEY_REQUEST.encode({ address: request.address })
  const deadlineMs = world.clock.monotonicMs() + CALL_TIMEOUT_MS
  return void connection.call({ path: GET_KEY_PATH, metadata: () => new Map(), message, deadlineMs }, (result) => {
    connection.close()
    if (result.status.code === GRPC_STATUS.ok && result.outcome === 'answered')
      return onKey(decodeKey(result.message ?? EMPTY, source))
    const { error, retry } = classifyFailure(source, result, false)
    return requestFromNextSource(
      world,
      request,
      [...failures, { error, isRefusal: retry === 'never' }],
      onKey,
      onExhausted,
    )
  })
}

function decodeKey(response: Uint8Array, source: Address): Result<Uint8Array> {
  const decoded = GET_KEY_RESPONSE.decode(response)
  if (decoded.ok && decoded.value.key.length === CLUSTER_KEY_BYTES) return ok(decoded.value.key.slice())
  return err(
    failure(
      'protocol-error',
      `cannot fetch the cluster key: the response of ${source} is not a key of ${CLUSTER_KEY_BYTES} bytes`,
    ),
  )
}
