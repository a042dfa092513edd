/**
 * skein.v1.Server. `Describe` identifies the server as Skein and returns its session start index and clock. `ProveKey`
 * lets a joining server verify its cluster key. `FinishUpgrade` raises the cluster feature level. `Follow` drives a
 * live migration from etcd.
 */
import { EMPTY, failure, MAX_SUPPORTED_LEVEL } from '../../platform/base/index.ts'
import type { UnaryHandler } from '../listener/index.ts'
import type { Requests } from '../../cluster/member/index.ts'
import {
  decodeFollowEntry,
  PROVE_KEY_REQUEST,
  decodeRestoreEntry,
  SET_VOTERS_REQUEST,
  SET_VOTERS_PATH,
  DESCRIBE_PATH,
  DESCRIBE_RESPONSE,
  PROVE_KEY_RESPONSE,
  FINISH_UPGRADE_PATH,
  FINISH_UPGRADE_RESPONSE,
  FOLLOW_PATH,
  IDENTIFY_PATH,
  IDENTIFY_RESPONSE,
  KEY_NONCE_BYTES,
  FORWARDED_METADATA,
  PROVE_KEY_PATH,
  RESTORE_PATH,
  shardedSpaceNameOf,
  SPACE_METADATA,
  type DescribeResponse,
} from '../../protocol/wire/index.ts'
import { rejectCall } from './call.ts'

/** A client may know only this server, so it gets the time on which the voters agree. */
function timesOf(requests: Requests, clockMs: () => number): Partial<DescribeResponse> {
  const cluster = requests.timeOfChanges()
  // Cluster time that was never logged is only this server's own guess.
  const isLogged = cluster.ok && cluster.value.undatedMs() !== Infinity
  const agreedMs = requests.agreedMs(isLogged ? cluster.value.nowMs : undefined)
  return {
    wallMs: Math.max(0, Math.floor(agreedMs ?? clockMs())),
    isMedian: agreedMs !== undefined,
    lacksMedian: agreedMs === undefined,
    ...(cluster.ok && { clusterMs: cluster.value.nowMs }),
  }
}

export function skeinHandlers(requests: Requests, clockMs: () => number): ReadonlyMap<string, UnaryHandler> {
  const describe: UnaryHandler = (_bytes, call) => {
    const { clusterId, memberId } = requests
    const times = timesOf(requests, clockMs)
    const { appliedIndex, leader, isLearner, role } = requests.status()
    // Every server answers for the space `default`, so Describe omits the routing hints `isHere` and `leads` for it.
    const { processId, address } = requests.contact
    const space = call.metadata.get(SPACE_METADATA)
    if (space === undefined) {
      const identity = requests.knownIdentity()
      // Enough to tell two clusters apart. Only users get all of it.
      const known = identity === undefined ? {} : { identity: BigInt.asUintN(32, identity) }
      return call.respond([
        DESCRIBE_RESPONSE.encode({ clusterId, memberId, appliedIndex, ...times, processId, ...known }),
      ])
    }
    const isHere = !call.metadata.has(FORWARDED_METADATA) && leader !== undefined && !isLearner && role !== 'data'
    const leads = leader === memberId
    // Like `MemberList`, reveal an address only to users. Shards have the users of `default`.
    const users = shardedSpaceNameOf(space) === undefined ? requests.users : requests.clusterUsers
    const direct = call.metadata.has(FORWARDED_METADATA) && users.refusal('user', call) === undefined ? { address } : {}
    const described = { clusterId, memberId, appliedIndex, isHere, leads, ...times, processId, ...direct }
    return call.respond([DESCRIBE_RESPONSE.encode(described)])
  }
  const proveKey: UnaryHandler = (bytes, call) => {
    const request = PROVE_KEY_REQUEST.decode(bytes)
    if (!request.ok) return rejectCall(call, request.error)
    const { nonce } = request.value
    if (nonce.length !== KEY_NONCE_BYTES)
      return rejectCall(
        call,
        failure(
          'invalid-request',
          `the nonce of a request for the cluster key must have ${KEY_NONCE_BYTES} bytes, not ${nonce.length}`,
        ),
      )
    const [proof = EMPTY, acceptedProof = EMPTY] = requests.proveKeys(nonce)
    call.respond([PROVE_KEY_RESPONSE.encode({ proof, acceptedProof })])
  }
  const finishUpgrade: UnaryHandler = (_bytes, call) =>
    requests.finishUpgrade(call.deadlineMs, (result) => {
      if (result.ok) call.respond([FINISH_UPGRADE_RESPONSE.encode({ level: MAX_SUPPORTED_LEVEL })])
      else rejectCall(call, result.error)
    })
  const identify: UnaryHandler = (_bytes, call) =>
    requests.identify(call.deadlineMs, (result) => {
      if (result.ok) call.respond([IDENTIFY_RESPONSE.encode({ identity: result.value })])
      else rejectCall(call, result.error)
    })
  const setVoters: UnaryHandler = (bytes, call) => {
    const request = SET_VOTERS_REQUEST.decode(bytes)
    if (!request.ok) return rejectCall(call, request.error)
    return requests.changeMembers(
      { type: 'voters', count: request.value.count },
      undefined,
      call.deadlineMs,
      (result) => (result.ok ? call.respond([EMPTY]) : rejectCall(call, result.error)),
    )
  }
  const follow: UnaryHandler = (bytes, call) => {
    const entry = decodeFollowEntry(bytes)
    if (!entry.ok) return rejectCall(call, entry.error)
    const { deadlineMs } = call
    return requests.write({ kind: 'follow', caller: call, bytes, session: undefined, deadlineMs }, (result) => {
      if (result.ok) call.respond([result.value.body])
      else rejectCall(call, result.error)
    })
  }
  const restore: UnaryHandler = (bytes, call) => {
    const entry = decodeRestoreEntry(bytes)
    if (!entry.ok) return rejectCall(call, entry.error)
    const { type } = entry.value
    if (type === 'reserve')
      return rejectCall(
        call,
        failure('invalid-request', 'a restore cannot reserve an existing space: only a new space can be reserved'),
      )
    const { deadlineMs } = call
    const costBytes = type === 'records' ? bytes.length : 0
    return requests.write(
      { kind: 'restore', caller: call, bytes, session: undefined, costBytes, deadlineMs },
      (result) => {
        if (result.ok) call.respond([result.value.body])
        else rejectCall(call, result.error)
      },
    )
  }
  return new Map([
    [RESTORE_PATH, restore],
    [FOLLOW_PATH, follow],
    [FINISH_UPGRADE_PATH, finishUpgrade],
    [SET_VOTERS_PATH, setVoters],
    [DESCRIBE_PATH, describe],
    [IDENTIFY_PATH, identify],
    [PROVE_KEY_PATH, proveKey],
  ])
}
