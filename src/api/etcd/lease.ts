/**
 * etcdserverpb.Lease: grant, revoke, keep-alive, time to live and list.
 *
 * Guarantees: (1) responses and errors match etcd 3.4, except that keys and ids are sorted; (2) a keep-alive writes no
 * log entry, and is answered only after the leader has confirmed its leadership; (3) keep-alives on one stream do not
 * block each other, even if one waits for a revocation; (4) the server stops reading a stream with `MAX_PENDING_KEEP_ALIVES`
 * pending keep-alives. Source: etcd 3.4 `etcdserver/api/v3rpc/lease.go`, `etcdserver/v3_server.go`.
 */
import { concatBytes, failure, type Failure } from '../../platform/base/index.ts'
import { MAX_LEASE_TTL } from '../../storage/mvcc/index.ts'
import type { Call, StreamHandler, UnaryHandler } from '../listener/index.ts'
import type { Requests } from '../../cluster/member/index.ts'
import {
  LEASE_GRANT_REQUEST,
  LEASE_KEEP_ALIVE_REQUEST,
  LEASE_REVOKE_REQUEST,
  LEASE_TIME_TO_LIVE_REQUEST,
  LEASE_KEEP_ALIVE_RESPONSE,
  LEASE_LEASES_RESPONSE,
  LEASE_TIME_TO_LIVE_RESPONSE,
} from '../../protocol/etcd/index.ts'
import { GRPC_STATUS } from '../../protocol/http/index.ts'
import { isPinLeaseId, PIN_TTL_SECONDS, pinnedRevision } from '../../protocol/wire/index.ts'
import { LEASE_BYTES } from './quota-cost.ts'
import type { World } from '../../platform/world/index.ts'
import { respondWith, header, rejectCall, sessionOf } from './call.ts'
import { toStatus } from './errors.ts'

const MAX_PENDING_KEEP_ALIVES = 1_000
/** Maximum length of a lease holder's name. Skein's client enforces it too. */
const MAX_NAME_LENGTH = 100
/** Maximum retries of LeaseGrant after a lease id collision, which is rare with 63 random bits. */
const MAX_ID_RETRIES = 3

export function leaseHandlers(world: World, requests: Requests): ReadonlyMap<string, UnaryHandler> {
  const randomId = (): bigint => {
    for (;;) {
      const bytes = world.random.bytes(8)
      const drawn = BigInt.asUintN(63, new DataView(bytes.buffer, bytes.byteOffset, 8).getBigUint64(0))
      if (drawn !== 0n && !isPinLeaseId(drawn)) return drawn
    }
  }

  /** The whole range of ids is guarded, because other leases in it could hide a pin or take its id. */
  const refusalOfPin = (call: Call, id: bigint): Failure | undefined =>
    isPinLeaseId(id) ? requests.users.refusalOfLease(call, id, 'write') : undefined

  const grant: UnaryHandler = (bytes, call) => {
    const decoded = LEASE_GRANT_REQUEST.decode(bytes)
    if (!decoded.ok) return rejectCall(call, decoded.error)
    const session = sessionOf(call)
    if (!session.ok) return rejectCall(call, session.error)
    const request = decoded.value
    const refusal = refusalOfPin(call, request.id)
    if (refusal !== undefined) return rejectCall(call, refusal)
    if (request.ttl > BigInt(MAX_LEASE_TTL)) {
      const text = `a lease lasts at most ${MAX_LEASE_TTL} seconds, not ${request.ttl}`
      return rejectCall(call, failure('invalid-request', text, { etcd: 'ErrLeaseTTLTooLarge' }))
    }
    const { name = '' } = request
    if (name.length > MAX_NAME_LENGTH)
      return rejectCall(
        call,
        failure(
          'invalid-request',
          `the lease cannot be granted: the client name is longer than ${MAX_NAME_LENGTH} characters`,
        ),
      )
    const least = BigInt(requests.minLeaseTtl)
    const ttl = request.ttl < least ? least : request.ttl
    // The quota check may start a compaction, which would remove the very revision that a pin is for.
    const isPin = isPinLeaseId(request.id) && pinnedRevision(name) !== undefined && request.ttl <= PIN_TTL_SECONDS
    const costBytes = isPin ? 0 : LEASE_BYTES + name.length
    const attempt = (id: bigint, drawsLeft: number): void =>
      requests.write(
        {
          kind: 'leaseGrant',
          caller: call,
          bytes: LEASE_GRANT_REQUEST.encode({ id, ttl, name }),
          costBytes,
          session: session.value,
          deadlineMs: call.deadlineMs,
        },
        (result) => {
          const isTaken = !result.ok && result.error.code === 'lease-exists' && request.id === 0n
          if (isTaken && drawsLeft > 0) attempt(randomId(), drawsLeft - 1)
          else respondWith(requests, call, result)
        },
      )
    attempt(request.id === 0n ? randomId() : request.id, MAX_ID_RETRIES)
  }

  const revoke: UnaryHandler = (bytes, call) => {
    const decoded = LEASE_REVOKE_REQUEST.decode(bytes)
    if (!decoded.ok) return rejectCall(call, decoded.error)
    const session = sessionOf(call)
    if (!session.ok) return rejectCall(call, session.error)
    const refusal = refusalOfPin(call, decoded.value.id)
    if (refusal !== undefined) return rejectCall(call, refusal)
    requests.write(
      {
        kind: 'leaseRevoke',
        caller: call,
        bytes,
        session: session.value,
        deadlineMs: call.deadlineMs,
      },
      (result) => respondWith(requests, call, result),
    )
  }

  const timeToLive: UnaryHandler = (bytes, call) => {
    const decoded = LEASE_TIME_TO_LIVE_REQUEST.decode(bytes)
    if (!decoded.ok) return rejectCall(call, decoded.error)
    const { id, keys } = decoded.value
    requests.leases.timeToLive({ ...queryOf(call), id, keys }, (result) => {
      if (!result.ok) return rejectCall(call, result.error)
      const found = result.value
      const body =
        found === undefined
          ? LEASE_TIME_TO_LIVE_RESPONSE.encode({ id, ttl: -1, grantedTtl: 0, keys: [] })
          : LEASE_TIME_TO_LIVE_RESPONSE.encode({
              id,
              ttl: Math.floor(found.remainingMs / 1_000),
              grantedTtl: found.grantedTtl,
              keys: found.keys,
              ...(found.holder !== undefined && { name: found.holder }),
            })
      respondWith(requests, call, {
        ok: true,
        value: { body, revision: found?.revision ?? requests.status().revision },
      })
    })
  }

  const leases: UnaryHandler = (_bytes, call) => {
    requests.leases.list(queryOf(call), (result) => {
      if (!result.ok) return rejectCall(call, result.error)
      const { leases: found, revision } = result.value
      const body = LEASE_LEASES_RESPONSE.encode({ leases: found.map(({ id, holder = '' }) => ({ id, name: holder })) })
      respondWith(requests, call, { ok: true, value: { body, revision } })
    })
  }

  return new Map<string, UnaryHandler>([
    ['/etcdserverpb.Lease/LeaseGrant', grant],
    ['/etcdserverpb.Lease/LeaseRevoke', revoke],
    ['/etcdserverpb.Lease/LeaseTimeToLive', timeToLive],
    ['/etcdserverpb.Lease/LeaseLeases', leases],
  ])
}

function queryOf(call: Call): {
  readonly caller: Call
  readonly deadlineMs: number
  readonly cancelled: () => boolean
} {
  return { caller: call, deadlineMs: call.deadlineMs, cancelled: () => call.cancelled }
}

export interface KeepAliveService {
  readonly handler: StreamHandler
  /** Closes all keep-alive streams at shutdown, and rejects new ones. */
  stop(): void
}

const STOPPING = failure('stopping', 'cannot keep leases alive: this server is shutting down')

export function createKeepAliveService(world: World, requests: Requests): KeepAliveService {
  const streams = new Set<(reason: Failure) => void>()
  let isStopped = false

  const handler: StreamHandler = (call) => {
    let open = 0
    let isClosed = false
    let isHalfClosed = false
    let isBlocked = false
    let isPaused = false
    const wantsLeader = call.metadata.get('hasleader') === 'true'

    const close = (): boolean => {
      if (isClosed) return false
      isClosed = true
      stopListening?.()
      streams.delete(end)
      return true
    }
    const end = (reason: Failure): void => {
      if (close()) call.finish(toStatus(reason))
    }
    streams.add(end)
    const stopListening = wantsLeader
      ? requests.onLeaderless(() =>
          end(failure('no-leader', 'cannot keep leases alive: this server has lost its leader')),
        )
      : undefined

    /**
     * Backpressure: pauses the keep-alive stream while the client is not reading responses or too many keep-alives are
     * pending.
     */
    const pace = (): void => {
      const mustWait = isBlocked || open >= MAX_PENDING_KEEP_ALIVES
      if (mustWait === isPaused) return
      isPaused = mustWait
      if (mustWait) call.pause()
      else call.resume()
    }
    const finishWhereDone = (): void => {
      if (isHalfClosed && open === 0 && close()) call.finish({ code: GRPC_STATUS.ok, message: '' })
    }

    const isAlone = wantsLeader && requests.status().leader === undefined
    const refusal = isStopped
      ? STOPPING
      : isAlone
        ? failure('no-leader', 'cannot keep leases alive: this server knows no leader')
        : undefined
    // Reject at the end of the turn: a gRPC stream must not be finished before its handler returns.
    if (refusal !== undefined) world.endOfTurn(() => end(refusal))

    const renew = (id: bigint): void => {
      // Read the revision before renewing, so that a successful keep-alive never carries a revision after the lease's
      // revocation.
      const head = header(requests, requests.status().revision)
      open++
      pace()
      const query = {
        caller: call,
        id,
        deadlineMs: call.deadlineMs,
        cancelled: () => isClosed,
      }
      requests.leases.keepAlive(query, (result) => {
        open--
        if (isClosed) return
        if (!result.ok) return end(result.error)
        const ttl = result.value?.ttl ?? 0
        if (!call.send(concatBytes([head, LEASE_KEEP_ALIVE_RESPONSE.encode({ id, ttl })]))) isBlocked = true
        pace()
        finishWhereDone()
      })
    }

    return {
      onMessage(message) {
        if (isClosed) return
        const decoded = LEASE_KEEP_ALIVE_REQUEST.decode(message)
        if (!decoded.ok) return end(decoded.error)
        renew(decoded.value.id)
      },
      onHalfClose() {
        isHalfClosed = true
        finishWhereDone()
      },
      onWritable() {
        isBlocked = false
        pace()
      },
      onCancel: () => void close(),
    }
  }

  return {
    handler,
    stop() {
      isStopped = true
      for (const end of Array.from(streams)) end(STOPPING)
    },
  }
}
