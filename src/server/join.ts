/**
 * Joins a new server to a running cluster. It first verifies the cluster key, so that the cluster never adds a member
 * that cannot connect. Then it claims the member with its own address, or adds one, which is promoted to voter once
 * caught up, or is a data server if the cluster has enough voters. It retries while servers are down or there is no leader.
 */
import type { Failure, FailureCode, Result } from '../platform/base/index.ts'
import { clusterId, EMPTY, err, failure, memberId, ok, utf8 } from '../platform/base/index.ts'
import {
  createServerConnection,
  classifyFailure,
  type CallResult,
  type ServerIdentity,
  type ServerConnection,
} from '../client/rpc/index.ts'
import { equalProofs, proveKey } from '../replication/transport/index.ts'
import { rootToken, type AskToJoin, type BootstrapInfo } from '../cluster/member/index.ts'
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
const CALL_MS = 3_000
const LONGEST_CALL_MS = 15_000
const DIAL_MS = 2_000
const PAUSE_MS = 500
/** Joining fails after this long with only `LASTING` errors. A cluster that is only busy is asked until it answers. */
const JOIN_TIMEOUT_MS = 30_000
/** These may need an operator: a wrong address, a limit on members, or members that do not run. */
const LASTING: ReadonlySet<FailureCode> = new Set([
  'unreachable',
  'too-many-learners',
  'not-enough-started',
  'unhealthy-cluster',
])

/** Errors on which joining is retried: the cluster admits concurrently joining servers one at a time. */
const BUSY: ReadonlySet<FailureCode> = new Set(['config-change-refused', 'not-enough-started', 'too-many-learners'])

const NO_METADATA: ReadonlyMap<string, string> = new Map()

/** The result of one join attempt. `again` marks a retryable failure. */
type Answer = Result<BootstrapInfo> | { readonly again: Failure }

/**
 * Returns the function that joins a cluster. If no endpoint accepts the server at first, `warn` is called once, so that
 * the wait is not silent. `wrap` adapts each connection.
 */
export function askToJoin(
  world: World,
  tls: TlsOptions | undefined,
  warn: (message: string) => void,
  wrap = (connection: ServerConnection, _clusterKey: Uint8Array): ServerConnection => connection,
): AskToJoin {
  return ({ endpoints, address, name, clusterKey }, done) => {
    let busyMs = world.clock.monotonicMs()
    let callMs = CALL_MS
    const memory: JoinMemory = { predecessors: undefined }
    const ask = (at: number): void => {
      const endpoint = endpoints[at % endpoints.length] as Address
      const connection = wrap(createServerConnection(world, endpoint, tls, DIAL_MS), clusterKey)
      const scheme = tls === undefined ? 'http' : 'https'
      joinVia(world, connection, { endpoint, address, name, scheme, clusterKey, callMs, memory }, (answer) => {
        connection.close()
        if ('ok' in answer) return done(answer)
        const { code, message } = answer.again
        const mayLast = LASTING.has(code)
        if (!mayLast) busyMs = world.clock.monotonicMs()
        if (code === 'timed-out' || code === 'outcome-unknown') callMs = Math.min(callMs + CALL_MS, LONGEST_CALL_MS)
        world.diagnostics.log('warn', 'not-joined-yet', { endpoint, message })
        // Warn that the server has not joined yet only once, after every endpoint has been tried.
        const limit = mayLast ? ` for ${JOIN_TIMEOUT_MS / 1_000} s` : ''
        if (at + 1 === endpoints.length) warn(`this server has not joined yet, and keeps trying${limit}: ${message}`)
        if (world.clock.monotonicMs() - busyMs >= JOIN_TIMEOUT_MS) return done(err(answer.again))
        world.clock.setTimer(at + 1 < endpoints.length ? 0 : PAUSE_MS, () => ask(at + 1))
        return undefined
      })
    }
    ask(0)
  }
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
  readonly clusterKey: Uint8Array
  readonly callMs: number
  readonly memory: JoinMemory
}

function joinVia(world: World, connection: ServerConnection, asked: JoinRequest, done: (answer: Answer) => void): void {
  const { endpoint, address, name, scheme, clusterKey, callMs, memory } = asked
  let server: ServerIdentity
  let authorized: ReadonlyMap<string, string> = NO_METADATA
  /** The root token by the endpoint's clock. Of that and the own one, at most one is wrong. */
  let otherToken: string | undefined
  const call = (path: string, message: Uint8Array, writes: boolean, answered: (bytes: Uint8Array) => void): void => {
    const metadata = (introduced: ServerIdentity): ReadonlyMap<string, string> => {
      server = introduced
      return authorized
    }
    const deadlineMs = world.clock.monotonicMs() + callMs
    connection.call({ path, metadata, message, deadlineMs }, (ended: CallResult) => {
      if (ended.status.code === GRPC_STATUS.ok && ended.outcome === 'answered') return answered(ended.message ?? EMPTY)
      const { error, retry: again, mayHaveEffect } = classifyFailure(endpoint, ended, writes)
      if (error.code === 'unimplemented' && server === undefined) return done(err(notSkein(endpoint)))
      if (error.code === 'authentication-failed' && otherToken !== undefined) {
        authorized = new Map([['token', otherToken]])
        otherToken = undefined
        return call(path, message, writes, answered)
      }
      // A cluster that is too old for a scaling policy has none.
      if (error.code === 'unimplemented' && path === SCALING_PATHS.status) return answered(EMPTY)
      // A server of an older version does not replace a member that has never started.
      if (error.code === 'peer-url-exists') memory.predecessors?.clear()
      // Retry the join even if MemberAdd may have succeeded: the next attempt finds this server in the member list.
      const isDone = mayHaveEffect || error.code === 'peer-url-exists'
      done(again === 'never' && !isDone && !BUSY.has(error.code) ? err(error) : { again: error })
      return undefined
    })
  }

  const begin = (cluster: bigint, own: Member, members: readonly Member[]): void => {
    const beginning: BootstrapInfo = {
      cluster: clusterId(cluster),
      member: memberId(own.id),
      token: undefined,
      joined: true,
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
    done(ok(beginning))
  }

  const add = (cluster: bigint, listed: readonly Member[]): void => {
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
      begin(cluster, member, member.isData === true ? withAddresses(members, listed) : members)
      return undefined
    })
  }

  const look = (cluster: bigint, bytes: Uint8Array): void => {
    const decoded = MEMBER_LIST_RESPONSE.decode(bytes)
    if (!decoded.ok) return done(decoded)
    const { members } = decoded.value
    // A member being replaced may have the same address and look unstarted, but it is not this server.
    const isReplaced = ({ id, leaves }: Member): boolean =>
      leaves === true || members.some(({ replaces }) => replaces === id)
    const isHere = ({ peerUrls }: Member): boolean => peerUrls.some((url) => addressOfUrl(url) === address)
    const here = members.filter((member) => !isReplaced(member) && isHere(member))
    const own = here.find(({ unstarted }) => unstarted === true)
    const [started] = here
    memory.predecessors ??= new Set(
      members.filter((one) => one.name === name && one.isData === true).map(({ id }) => id),
    )
    /** A scaling policy lets this server take the slot of a member without a vote. */
    const takeSlot = (otherwise: () => void): void =>
      call(SCALING_PATHS.status, EMPTY, false, (answer) => {
        const status = SCALING_STATUS.decode(answer)
        return status.ok && status.value.policy !== undefined ? add(cluster, members) : otherwise()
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
      return refuse(namesake, isHere(namesake) ? lostDisk(namesake, address, endpoint) : nameTaken(namesake, endpoint))
    if (own === undefined) add(cluster, members)
    else if (memory.predecessors.has(own.id)) takeSlot(() => begin(cluster, own, members))
    else begin(cluster, own, members)
    return undefined
  }

  // The endpoint's member list may be stale, so a linearizable read comes first. Otherwise a replacement server could
  // be mistaken for the lost member.
  const anything = RANGE_REQUEST.encode({ ...RANGE_DEFAULTS, key: utf8('/'), countOnly: true })
  // A data server forwards that read, so only a linearizable list catches it up. Older versions ignore both fields.
  const all = MEMBER_LIST_REQUEST.encode({ linearizable: true, all: true })
  const askWho = (cluster: bigint): void =>
    call('/etcdserverpb.KV/Range', anything, false, () =>
      call('/etcdserverpb.Cluster/MemberList', all, false, (bytes) => look(cluster, bytes)),
    )

  const nonce = world.random.bytes(KEY_NONCE_BYTES)
  call(PROVE_KEY_PATH, PROVE_KEY_REQUEST.encode({ nonce }), false, (bytes) => {
    if (server === undefined) return done(err(notSkein(endpoint)))
    const { clusterId: cluster, wallMs = 0 } = server
    const decoded = PROVE_KEY_RESPONSE.decode(bytes)
    if (!decoded.ok) return done(decoded)
    if (equalProofs(decoded.value.proof, proveKey(clusterKey, nonce, cluster))) {
      // The cluster key grants root. Send the root token only after the peer has proved that it has the key.
      authorized = new Map([['token', rootToken(world, clusterKey)]])
      if (wallMs > 0) otherToken = rootToken({ clock: { wallMs: () => wallMs } }, clusterKey)
      return askWho(cluster)
    }
    return done(err(failure('authentication-failed', `${endpoint} has another cluster key than this server`)))
  })
}

/**
 * MemberAdd's response lacks the addresses of founders that have not published them yet, which MemberList has. A data
 * server needs them: it listens only once it has metadata, so no member can dial it.
 */
function withAddresses(members: readonly Member[], listed: readonly Member[]): readonly Member[] {
  return members.map((one) => (one.peerUrls.length > 0 ? one : (listed.find(({ id }) => id === one.id) ?? one)))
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
    ),
    hint: `Give its place to a new one: skein member replace ${name} ${address} --endpoints ${endpoint} ; then start this server again as that command says.`,
  }
}

function nameTaken({ id, name }: Member, endpoint: Address): Failure {
  return {
    ...failure('invalid-request', `the cluster has a member ${name} already (${id.toString(16)})`),
    hint: `Choose another name with --name, or replace that one: skein member replace ${name} HOST:PORT --endpoints ${endpoint}`,
  }
}
