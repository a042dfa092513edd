/**
 * v3electionpb.Election: Campaign, Proclaim, Leader, Observe and Resign. The keys are the same as those of `etcdctl
 * elect`.
 * Source: etcd 3.4 `etcdserver/api/v3election/election.go`, `clientv3/concurrency/election.go`.
 */
import { EMPTY, equalBytes } from '../../platform/base/index.ts'
import type { StreamHandler, UnaryHandler } from '../listener/index.ts'
import { observeHandler } from './election-observe.ts'
import type { LeaderKey, RequestOp, ResponseHeader } from '../../protocol/etcd/index.ts'
import {
  CAMPAIGN_REQUEST,
  CAMPAIGN_RESPONSE,
  HEADER_RESPONSE,
  LEADER_REQUEST,
  LEADER_RESPONSE,
  PROCLAIM_REQUEST,
  PUT_DEFAULTS,
  RANGE_DEFAULTS,
} from '../../protocol/etcd/index.ts'
import { GRPC_STATUS, type GrpcStatus } from '../../protocol/http/index.ts'
import { createdAt } from '../../protocol/wire/index.ts'
import type { World } from '../../platform/world/index.ts'
import { rejectCall } from './call.ts'
import { cleanupContext, type Fail, type InnerCalls, type CallContext } from './inner-calls.ts'
import { awaitPredecessors, keyOf, prefixOf, readOldest, withLease } from './wait-queue.ts'
import type { WaitingService } from './blocking-call.ts'

/** etcd sends its errors about elections with the gRPC code `unknown`. */
const unknown = (message: string): GrpcStatus => ({ code: GRPC_STATUS.unknown, message })
const NO_LEADER_FIELD = unknown('"leader" field must be provided')
const NOT_LEADER = unknown('election: not leader')
const NO_LEADER = unknown('election: no leader')

/** Updates or deletes a candidate's election key, provided that its create revision is still `rev`. */
function changeKey(
  calls: InnerCalls,
  outer: CallContext,
  { key, rev }: Pick<LeaderKey, 'key' | 'rev'>,
  change: RequestOp,
  {
    done,
    fail,
  }: { readonly done: (succeeded: boolean, header: ResponseHeader | undefined) => void; readonly fail: Fail },
): void {
  calls.txn(
    outer,
    { compare: [createdAt(key, rev)], success: [change], failure: [] },
    ({ succeeded, header }) => done(succeeded, header),
    fail,
  )
}

function proclaiming(key: Uint8Array, value: Uint8Array, lease: bigint): RequestOp {
  return { type: 'put', put: { ...PUT_DEFAULTS, key, value, lease } }
}

function resigning(key: Uint8Array): RequestOp {
  return { type: 'deleteRange', deleteRange: { key, rangeEnd: EMPTY, prevKv: false } }
}

export function electionStreams(
  world: World,
  calls: InnerCalls,
  waiting: WaitingService,
): ReadonlyMap<string, StreamHandler> {
  const campaign = waiting.handler(
    CAMPAIGN_REQUEST.decode,
    ({ request: { name, lease, value }, call, respond, fail }) => {
      const prefix = prefixOf(name)
      let stopWaiting: (() => void) | undefined
      let isCancelled = false

      const withdraw = (candidate: Pick<LeaderKey, 'key' | 'rev'>): void =>
        changeKey(calls, cleanupContext(world, call), candidate, resigning(candidate.key), { done() {}, fail() {} })

      const enter = (lease: bigint): void => {
        const key = keyOf(prefix, lease)
        const range = { ...RANGE_DEFAULTS, key }
        const txn = {
          compare: [createdAt(key, 0)],
          success: [proclaiming(key, value, lease)],
          failure: [{ type: 'range', range } as const],
        }
        calls.txn(
          call,
          txn,
          ({ header, succeeded, responses: [ownKeyResponse] }) => {
            const candidateKey = ownKeyResponse?.type === 'range' ? ownKeyResponse.range.kvs[0] : undefined
            const rev = (succeeded ? header?.revision : candidateKey?.createRevision) ?? 0
            if (isCancelled) return withdraw({ key, rev })
            const leader = { name, key, rev, lease }
            if (candidateKey === undefined || equalBytes(candidateKey.value, value)) return wait(leader, header)
            return changeKey(calls, call, leader, proclaiming(key, value, lease), {
              done: (isPresent) => (isPresent ? wait(leader, header) : fail(NOT_LEADER)),
              fail(status) {
                withdraw(leader)
                fail(status)
              },
            })
          },
          fail,
        )
      }
      const wait = (leader: LeaderKey, header: ResponseHeader | undefined): void => {
        if (isCancelled) return withdraw(leader)
        const elected = (): void => respond(CAMPAIGN_RESPONSE.encode({ ...(header && { header }), leader }))
        const end = awaitPredecessors(calls, call, { prefix, revision: leader.rev }, elected, fail)
        stopWaiting = () => {
          end()
          withdraw(leader)
        }
        return undefined
      }
      withLease(calls, call, lease, enter, fail)
      return () => {
        isCancelled = true
        stopWaiting?.()
      }
    },
  )
  return new Map([
    ['/v3electionpb.Election/Campaign', campaign],
    ['/v3electionpb.Election/Observe', observeHandler(calls)],
  ])
}

export function electionHandlers(calls: InnerCalls): ReadonlyMap<string, UnaryHandler> {
  const changing =
    (change: (leader: LeaderKey, value: Uint8Array) => RequestOp, mustLead: boolean): UnaryHandler =>
    (bytes, call) => {
      const request = PROCLAIM_REQUEST.decode(bytes)
      if (!request.ok) return rejectCall(call, request.error)
      const { leader, value } = request.value
      if (leader === undefined) return call.fail(NO_LEADER_FIELD)
      return changeKey(calls, call, leader, change(leader, value), {
        done(succeeded, header) {
          if (mustLead && !succeeded) call.fail(NOT_LEADER)
          else call.respond([HEADER_RESPONSE.encode({ ...(header && { header }) })])
        },
        fail: (status) => call.fail(status),
      })
    }
  const leader: UnaryHandler = (bytes, call) => {
    const request = LEADER_REQUEST.decode(bytes)
    if (!request.ok) return rejectCall(call, request.error)
    return readOldest(
      calls,
      call,
      prefixOf(request.value.name),
      (kv, header) => {
        if (kv === undefined) call.fail(NO_LEADER)
        else call.respond([LEADER_RESPONSE.encode({ ...(header && { header }), kv })])
      },
      (status) => call.fail(status),
    )
  }
  return new Map<string, UnaryHandler>([
    ['/v3electionpb.Election/Proclaim', changing(({ key, lease }, value) => proclaiming(key, value, lease), true)],
    ['/v3electionpb.Election/Resign', changing(({ key }) => resigning(key), false)],
    ['/v3electionpb.Election/Leader', leader],
  ])
}
