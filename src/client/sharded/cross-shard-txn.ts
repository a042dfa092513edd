/**
 * Coordinates a transaction across shards: `begin` on the shard of its lowest key, the primary, then `prepare` on the
 * others, then `commit` on the primary. The servers do the rest, and abort it if the client stops before the commit.
 * `replication/replica/spaces/intents.ts` is the shards' side.
 */
import { compareBytes, refuse, SkeinError } from '../../platform/base/index.ts'
import type { RequestOp, ResponseOp, TxnRequest, TxnResponse } from '../../protocol/etcd/index.ts'
import type { EntryId, ShardStep, StepResponse } from '../../protocol/wire/index.ts'
import { checkCrossPartitionTxn, keysOfTransaction, rejectCrossPartition } from '../../protocol/wire/index.ts'
import { writesTable } from '../keys/table-guards.ts'
import { isConstrained } from '../keys/unique/guarded-commit.ts'
import type { CallOptions } from '../rpc/index.ts'
import { allSettled } from '../base/instant.ts'
import { retryAcrossShards, sendCleanup, sendLock, sendStep, unlessMoved } from './cross-shard-calls.ts'
import type { ShardedCalls, TimeLeft } from './cross-shard-calls.ts'
import { WITHOUT_LEASES } from './routing.ts'
import type { Shard } from './shard-map.ts'

/** A shard with its part of the transaction. */
type Participant = { readonly shard: Shard; readonly request: TxnRequest }

/** Undefined if the shard does not own the keys. */
type LockResponse = StepResponse | undefined
type OnAbandoned = (late: Promise<LockResponse>) => void

export async function commitAcrossPartitions(
  context: ShardedCalls,
  request: TxnRequest,
  options: CallOptions | undefined,
): Promise<TxnResponse> {
  if (request.success.some((op) => op.type === 'put' && 'ttlSeconds' in op.put)) throw new SkeinError(WITHOUT_LEASES)
  const rejection = checkCrossPartitionTxn(request)
  if (rejection !== undefined) throw new SkeinError(rejection)
  const isOnePartition = rejectCrossPartition(keysOfTransaction(request)) === undefined
  if (isOnePartition) return context.routing.keys.txn(request, options)
  if (request.success.some(isConstrained))
    refuse('invalid-request', 'a transaction across partition keys cannot check the unique fields of a view')
  if (request.success.some(writesTable))
    refuse('invalid-request', 'a transaction across partition keys cannot write the records of a table')
  return retryAcrossShards(context, 'commit the transaction', options, async (left) => attempt(context, request, left))
}

/** Resolves with undefined if the attempt is certain to have no effect, and should be repeated. */
async function attempt(context: ShardedCalls, request: TxnRequest, left: TimeLeft): Promise<TxnResponse | undefined> {
  const [primary, ...secondaries] = await participantsOf(context, request, left)
  if (primary === undefined) return refuse('internal', 'a transaction without keys has passed validation')
  /** The writes whose key exists. It is locked, so that holds until the commit. */
  const onExistingKeys = new Set<RequestOp>()
  const lock = async (participant: Participant, step: ShardStep, onAbandoned: OnAbandoned): Promise<LockResponse> => {
    const { shard, request: own } = participant
    const response = await unlessMoved(context, shard, sendLock(context, shard, step, left(), onAbandoned))
    const existing = response?.outcome.type === 'locked' ? response.outcome.existing : []
    for (const [at, op] of own.success.entries()) if (existing[at] === true) onExistingKeys.add(op)
    return response
  }

  const abortLate = async (late: Promise<LockResponse>): Promise<void> => {
    const txn = lockIn(await late)
    if (txn !== undefined) await sendCleanup(context, primary.shard, { type: 'abort', txn, votes: [] })
  }
  const begun = await lock(primary, { type: 'begin', request: primary.request }, (late) => void abortLate(late))
  if (begun?.outcome.type !== 'locked') return failedCompare([begun])
  const txn = begun.outcome.id

  const votes: EntryId[] = []
  const abandoned: Promise<LockResponse>[] = []
  const prepare = async (secondary: Participant): Promise<LockResponse> => {
    const step = { type: 'prepare', txn, request: secondary.request } as const
    const response = await lock(secondary, step, (late) => void abandoned.push(late))
    if (response?.outcome.type === 'locked') votes.push(response.outcome.id)
    return response
  }
  const abort = async (): Promise<void> => {
    // A secondary whose vote is missing here keeps its locks until it asks the primary.
    const lateVotes = (await Promise.all(abandoned)).flatMap((response) => lockIn(response) ?? [])
    await sendCleanup(context, primary.shard, { type: 'abort', txn, votes: [...votes, ...lateVotes] })
  }
  try {
    const prepared = await allSettled(secondaries.map(prepare))
    if (votes.length < secondaries.length) {
      await abort()
      return failedCompare(prepared)
    }
    const { outcome, revision } = await sendStep(context, primary.shard, { type: 'commit', txn, votes }, left())
    // The primary has timed out. A resent commit that had succeeded would get its first response from the session.
    if (outcome.type !== 'done') return undefined
    return responseOf(
      true,
      revision,
      request.success.map((op) => resultOf(op, onExistingKeys.has(op))),
    )
  } catch (error) {
    // Safe even if the commit is under way: the primary's log decides between the two.
    void abort()
    throw error
  }
}

const lockIn = (response: LockResponse): EntryId | undefined =>
  response?.outcome.type === 'locked' ? response.outcome.id : undefined

/** Divides the transaction among its shards, in key order. One order for all makes deadlocks rare. */
async function participantsOf(
  { map }: ShardedCalls,
  request: TxnRequest,
  left: TimeLeft,
): Promise<readonly Participant[]> {
  const parts = new Map<string, { shard: Shard; compare: TxnRequest['compare'][number][]; success: RequestOp[] }>()
  const partOf = async (key: Uint8Array) => {
    const shard = await map.at(key, left())
    const part = parts.get(shard.name) ?? { shard, compare: [], success: [] }
    parts.set(shard.name, part)
    return part
  }
  for (const compare of request.compare) (await partOf(compare.key)).compare.push(compare)
  for (const op of request.success) (await partOf(keyOf(op))).success.push(op)
  return [...parts.values()]
    .toSorted((a, b) => compareBytes(a.shard.start, b.shard.start))
    .map(({ shard, compare, success }) => ({ shard, request: { compare, success, failure: [] } }))
}

function keyOf(op: RequestOp): Uint8Array {
  if (op.type === 'put') return op.put.key
  return op.type === 'deleteRange'
    ? op.deleteRange.key
    : refuse('internal', `an operation ${op.type} has passed validation`)
}

/** One compare that was false for an unlocked key decides the transaction, whatever the other shards say. */
function failedCompare(responses: readonly LockResponse[]): TxnResponse | undefined {
  const failed = responses.find((response) => response?.outcome.type === 'compareFailed')
  return failed && responseOf(false, failed.revision, [])
}

const responseOf = (succeeded: boolean, revision: number, responses: readonly ResponseOp[]): TxnResponse => ({
  header: { clusterId: 0n, memberId: 0n, revision, raftTerm: 0 },
  succeeded,
  responses,
})

const resultOf = (op: RequestOp, existed: boolean): ResponseOp =>
  op.type === 'put'
    ? { type: 'put', put: {} }
    : { type: 'deleteRange', deleteRange: { deleted: existed ? 1 : 0, prevKvs: [] } }
