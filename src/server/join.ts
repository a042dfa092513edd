/**
 * Joins a new server to a running cluster. It first verifies the cluster key, so that the cluster never adds a member
 * that cannot connect. Then it claims the member with its own address, or adds one, which is promoted to voter once
 * caught up, or is a data server if the cluster has enough voters. It retries while servers are down or there is no leader.
 */
import type { Failure, FailureCode, MemberId, Result } from '../platform/base/index.ts'
import { clusterId, EMPTY, err, failure, memberId, ok, utf8 } from '../platform/base/index.ts'
import {
  createServerConnection,
  classifyFailure,
  type CallResult,
  type ServerIdentity,
  type ServerConnection,
} from '../client/rpc/index.ts'
import { equalProofs, INSTANCE_BYTES, proveKey } from '../replication/transport/index.ts'
import { rootToken, type JoinCluster, type BootstrapInfo, type Keyring } from '../cluster/member/index.ts'
import type { Member } from '../protocol/etcd/index.ts'
import {
  MEMBER_ADD_RESPONSE,
  MEMBER_LIST_RESPONSE,
  MEMBER_ADD_REQUEST,
  MEMBER_LIST_REQUEST,
  RANGE_REQUEST,
  RANGE_DEFAULTS,
} from '../protocol/etcd/index.ts'
import {
  PROVE_KEY_RESPONSE,
  PROVE_KEY_REQUEST,
  KEY_NONCE_BYTES,
  PROVE_KEY_PATH,
  SCALING_PATHS,
  SCALING_STATUS,
} from '../protocol/wire/index.ts'
import { GRPC_STATUS } from '../protocol/http/index.ts'
import { addressOfUrl, type Address, type TlsOptions, type World } from '../platform/world/index.ts'

/** The time limit of a call at first. It grows with each attempt, because the cluster or this machine may be overloaded. */
const FIRST_CALL_TIMEOUT_MS = 3_000
const MAX_CALL_TIMEOUT_MS = 15_000
const DIAL_MS = 2_000
const PAUSE_MS = 500
/** Joining fails after this long with only `LASTING` errors. A cluster that is only busy is asked until it answers. */
const JOIN_TIMEOUT_MS = 30_000
/** These may need an operator: a wrong address, a limit on members, or members that do not run. */
const PERSISTENT_ERRORS: ReadonlySet<FailureCode> = new Set([
  'unreachable',
  'too-many-learners',
  'not-enough-started',
  'unhealthy-cluster',
])

/** Errors on which joining is retried: the cluster admits concurrently joining servers one at a time. */
const RETRYABLE_ERRORS: ReadonlySet<FailureCode> = new Set([
  'config-change-refused',
  'not-enough-started',
  'too-many-learners',
])

const NO_METADATA: ReadonlyMap<string, string> = new Map()

/** The result of one join attempt. `again` marks a retryable failure. */
type JoinOutcome = Result<BootstrapInfo> | { readonly again: Failure }

/**
 * Returns the function that joins a cluster. If no endpoint accepts the server at first, `warn` is called once, so that
 * the wait is not silent. `wrap` adapts each connection.
 */
export function askToJoin(
  world: World,
  tls: TlsOptions | undefined,
  warn: (message: string) => void,
  wrap = (connection: ServerConnection, _clusterKey: Uint8Array): ServerConnection => connection,
): JoinCluster {
  return ({ endpoints: listed, address, name, keys }, done) => {
    // Servers share one list. This one does not listen yet, and that error would hide the cluster's.
    const others = listed.filter((endpoint) => endpoint !== address)
    const endpoints = others.length > 0 ? others : listed
    let lastBusyMs = world.clock.monotonicMs()
    let callMs = FIRST_CALL_TIMEOUT_MS
    const memory: JoinMemory = { predecessors: undefined }
    const lastFailures = new Map<Address, Failure>()
    const attempt = (attemptIndex: number): void => {
      const endpoint = endpoints[attemptIndex % endpoints.length] as Address
      const connection = wrap(createServerConnection(world, endpoint, tls, DIAL_MS), keys.signing)
      const scheme = tls === undefined ? 'http' : 'https'
      joinVia(world, connection, { endpoint, address, name, scheme, keys, callMs, memory }, (response) => {
        connection.close()
        if ('ok' in response) return done(response)
        const { code, message } = response.again
        if (!PERSISTENT_ERRORS.has(code)) lastBusyMs = world.clock.monotonicMs()
        if (code === 'timed-out' || code === 'outcome-unknown')
          callMs = Math.min(callMs + FIRST_CALL_TIMEOUT_MS, MAX_CALL_TIMEOUT_MS)
        world.diagnostics.log('warn', 'not-joined-yet', { endpoint, message })
        lastFailures.set(endpoint, response.again)
        // Servers that join together do not listen yet either, so a member's response says more.
        const cause = Array.from(lastFailures.values()).find((last) => last.code !== 'unreachable') ?? response.again
        // Warn that the server has not joined yet only once, after every endpoint has been tried.
        const limit = PERSISTENT_ERRORS.has(cause.code) ? ` for ${JOIN_TIMEOUT_MS / 1_000} s` : ''
        if (attemptIndex + 1 === endpoints.length)
          warn(`this server has not joined yet, and keeps trying${limit}: ${cause.message}`)
        if (world.clock.monotonicMs() - lastBusyMs >= JOIN_TIMEOUT_MS) return done(err(withRemedy(cause)))
        world.clock.setTimer(attemptIndex + 1 < endpoints.length ? 0 : PAUSE_MS, () => attempt(attemptIndex + 1))
        return undefined
      })
    }
    attempt(0)
  }
}

function withRemedy(cause: Failure): Failure {
  if (cause.code !== 'not-enough-started') return cause
  const hint = 'Start the members that skein member list shows as not started, or remove them: skein member remove ID'
  return { ...cause, hint }
}

type JoinMemory = {
  /**
   * The data servers that were listed under this name before this process asked to join. Peers may have pinned the
   * instance id of one that never completed its start, so a server that can replace it must not claim it.
   */
  predecessors: Set<bigint> | undefined
}

type JoinRequest = {
  readonly endpoint: Address
  readonly address: Address
  readonly name: string
  readonly scheme: string
  readonly keys: Keyring
  readonly callMs: number
  readonly memory: JoinMemory
}

function joinVia(
  world: World,
  connection: ServerConnection,
  request: JoinRequest,
  done: (response: JoinOutcome) => void,
): void {
  const { endpoint, address, name, scheme, keys, callMs, memory } = request
  let server: ServerIdentity
  let authMetadata: ReadonlyMap<string, string> = NO_METADATA
  /** The root token by the endpoint's clock. Of that and the own one, at most one is wrong. */
  let fallbackToken: string | undefined
  let peers: ReadonlyMap<MemberId, Uint8Array> = new Map()
  const call = (path: string, message: Uint8Array, isWrite: boolean, onResponse: (bytes: Uint8Array) => void): void => {
    const metadata = (identity: ServerIdentity): ReadonlyMap<string, string> => {
      server = identity
      return authMetadata
    }
    const deadlineMs = world.clock.monotonicMs() + callMs
    connection.call({ path, metadata, message, deadlineMs }, (result: CallResult) => {
      if (result.status.code === GRPC_STATUS.ok && result.outcome === 'answered')
        return onResponse(result.message ?? EMPTY)
      const { error, retry, mayHaveEffect } = classifyFailure(endpoint, result, isWrite)
      if (error.code === 'unimplemented' && server === undefined) return done(err(notSkein(endpoint)))
      if (error.code === 'authentication-failed' && fallbackToken !== undefined) {
        authMetadata = new Map([['token', fallbackToken]])
        fallbackToken = undefined
        return call(path, message, isWrite, onResponse)
      }
      // A server of an older version does not replace a member that has never started.
      if (error.code === 'peer-url-exists') memory.predecessors?.clear()
      // Retry the join even if MemberAdd may have succeeded: the next attempt finds this server in the member list.
      const mayHaveJoined = mayHaveEffect || error.code === 'peer-url-exists'
      done(retry === 'never' && !mayHaveJoined && !RETRYABLE_ERRORS.has(error.code) ? err(error) : { again: error })
      return undefined
    })
  }

  const complete = (cluster: bigint, own: Member, members: readonly Member[]): void => {
    const bootstrapInfo: BootstrapInfo = {
      cluster: clusterId(cluster),
      member: memberId(own.id),
      token: undefined,
      joined: true,
      peers,
      ...(own.isData === true && { isData: true }),
      members: members
        .filter(({ isData }) => isData !== true)
        .flatMap((member) =>
          member.peerUrls.slice(0, 1).map((url) => ({
            id: memberId(member.id),
            name: member.id === own.id ? name : member.name,
            address: addressOfUrl(url),
          })),
        ),
    }
    done(ok(bootstrapInfo))
  }

  const addMember = (cluster: bigint, listed: readonly Member[]): void => {
    const message = MEMBER_ADD_REQUEST.encode({
      peerUrls: [`${scheme}://${address}`],
      isLearner: false,
      isJoin: true,
      name,
    })
    call('/etcdserverpb.Cluster/MemberAdd', message, true, (bytes) => {
      const decoded = MEMBER_ADD_RESPONSE.decode(bytes)
      if (!decoded.ok) return done(decoded)
      const { member, members } = decoded.value
      if (member === undefined)
        return done(
          err(failure('protocol-error', `cannot join: the MemberAdd response of ${endpoint} names no new member`)),
        )
      complete(cluster, member, member.isData === true ? withAddresses(members, listed) : members)
      return undefined
    })
  }

  const onMemberList = (cluster: bigint, bytes: Uint8Array): void => {
    const decoded = MEMBER_LIST_RESPONSE.decode(bytes)
    if (!decoded.ok) return done(decoded)
    const { members } = decoded.value
    peers = instancesOf(members)
    // A member being replaced may have the same address and look unstarted, but it is not this server.
    const isReplaced = ({ id, leaves }: Member): boolean =>
      leaves === true || members.some(({ replaces }) => replaces === id)
    const hasOwnAddress = ({ peerUrls }: Member): boolean => peerUrls.some((url) => addressOfUrl(url) === address)
    const atOwnAddress = members.filter((member) => !isReplaced(member) && hasOwnAddress(member))
    const own = atOwnAddress.find(({ unstarted }) => unstarted === true)
    const [started] = atOwnAddress
    memory.predecessors ??= new Set(
      members.filter((member) => member.name === name && member.isData === true).map(({ id }) => id),
    )
    /** A scaling policy lets this server take the slot of a member without a vote. */
    const takeSlot = (fallback: () => void): void =>
      call(SCALING_PATHS.status, EMPTY, false, (response) => {
        const status = SCALING_STATUS.decode(response)
        return status.ok && status.value.policy !== undefined ? addMember(cluster, members) : fallback()
      })
    const refuse = (holder: Member, why: Failure): void => {
      const hasSlot = holder.name === name && (holder.isData === true || holder.isLearner)
      return hasSlot ? takeSlot(() => done(err(why))) : done(err(why))
    }
    if (own === undefined && started !== undefined) return refuse(started, lostDisk(started, address, endpoint))
    const namesake = members.find(
      (member) => member.name === name && member !== own && member.id !== own?.replaces && member.leaves !== true,
    )
    if (namesake !== undefined)
      return refuse(
        namesake,
        hasOwnAddress(namesake) ? lostDisk(namesake, address, endpoint) : nameTaken(namesake, endpoint),
      )
    if (own === undefined) addMember(cluster, members)
    else if (memory.predecessors.has(own.id)) takeSlot(() => complete(cluster, own, members))
    else complete(cluster, own, members)
    return undefined
  }

  // The endpoint's member list may be stale, so a linearizable read comes first. Otherwise a replacement server could
  // be mistaken for the lost member.
  const barrierRead = RANGE_REQUEST.encode({ ...RANGE_DEFAULTS, key: utf8('/'), countOnly: true })
  // A data server forwards that read, so only a linearizable list catches it up. Older versions ignore these fields.
  const listRequest = MEMBER_LIST_REQUEST.encode({ linearizable: true, all: true, withInstances: true })
  const listMembers = (cluster: bigint): void =>
    call('/etcdserverpb.KV/Range', barrierRead, false, () =>
      call('/etcdserverpb.Cluster/MemberList', listRequest, false, (bytes) => onMemberList(cluster, bytes)),
    )

  const nonce = world.random.bytes(KEY_NONCE_BYTES)
  call(PROVE_KEY_PATH, PROVE_KEY_REQUEST.encode({ nonce }), false, (bytes) => {
    if (server === undefined) return done(err(notSkein(endpoint)))
    const { clusterId: cluster, wallMs = 0 } = server
    const decoded = PROVE_KEY_RESPONSE.decode(bytes)
    if (!decoded.ok) return done(decoded)
    if (acceptEachOther(keys, decoded.value, (key) => proveKey(key, nonce, cluster))) {
      // The cluster key grants root. Send the root token only after the peer has proved that it has the key.
      authMetadata = new Map([['token', rootToken(world, keys.signing)]])
      if (wallMs > 0) fallbackToken = rootToken({ clock: { wallMs: () => wallMs } }, keys.signing)
      return listMembers(cluster)
    }
    return done(err(failure('authentication-failed', `${endpoint} has another cluster key than this server`)))
  })
}

/** Whether this server and the one that sent the proofs accept each other's signing key. */
export function acceptEachOther(
  keys: Keyring,
  { proof, acceptedProof }: Readonly<Record<'proof' | 'acceptedProof', Uint8Array>>,
  prove: (key: Uint8Array) => Uint8Array,
): boolean {
  const acceptsPeer = keys.all.some((key) => equalProofs(proof, prove(key)))
  const isAccepted = [proof, acceptedProof].some((each) => equalProofs(each, prove(keys.signing)))
  return acceptsPeer && isAccepted
}

/**
 * The instance ids to pin before the first handshake. Trust on first use would accept a voter that has already lost its
 * disk, and count its vote.
 */
function instancesOf(members: readonly Member[]): ReadonlyMap<MemberId, Uint8Array> {
  const instances = new Map<MemberId, Uint8Array>()
  for (const { id, instance, isData } of members)
    if (instance?.length === INSTANCE_BYTES && isData !== true) instances.set(memberId(id), Uint8Array.from(instance))
  return instances
}

/**
 * MemberAdd's response lacks the addresses of founders that have not published them yet, which MemberList has. A data
 * server needs them: it listens only once it has metadata, so no member can dial it.
 */
function withAddresses(members: readonly Member[], listed: readonly Member[]): readonly Member[] {
  return members.map((member) =>
    member.peerUrls.length > 0 ? member : (listed.find(({ id }) => id === member.id) ?? member),
  )
}

function notSkein(endpoint: Address): Failure {
  return failure(
    'wrong-cluster',
    `cannot join ${endpoint}: it is not a Skein server, and an etcd cluster cannot be joined`,
  )
}

function lostDisk({ id, name }: Member, address: Address, endpoint: Address): Failure {
  return {
    ...failure(
      'wrong-instance',
      `member ${name} (${id.toString(16)}) at ${address} has run before, and this directory is empty: it has lost its disk`,
      { member: id, isBlank: true },
    ),
    hint: `Give its place to a new one: skein member replace ${name} ${address} --endpoints ${endpoint} ; then start this server again as that command says.`,
  }
}

function nameTaken({ id, name }: Member, endpoint: Address): Failure {
  return {
    ...failure('invalid-request', `the cluster has a member ${name} already (${id.toString(16)})`, {
      member: id,
      isBlank: true,
    }),
    hint: `Choose another name with --name, or replace that one: skein member replace ${name} HOST:PORT --endpoints ${endpoint}`,
  }
}
