/**
 * Commits a transaction with puts of unique views. Every transaction of a client passes through here, however it was built.
 *
 * The servers check the values (storage/mvcc/indexes/unique-values.ts). Each put only compares that its index is unique,
 * and if not, the client makes it so. That needs no cache, which a drop or a restore would outdate.
 *
 * If the user may not change the index, the client checks them with guards. The first
 * attempt assumes that no other record has the values, and reads nothing. If a guard aborts it, the client reads who has
 * them, which also builds a missing index, and the next attempt's guards decide on that.
 *
 * Guarantees: (1) a constrained put never gives its record a value that another has after the commit; (2) a record may keep
 * the value that it has; (3) `unique-violation` means that nothing was written, and that the duplicate would have existed.
 */
import { equalBytes, refuse, SkeinError } from '../../../platform/base/index.ts'
import type { RequestOp, ResponseOp, TxnRequest, TxnResponse } from '../../../protocol/etcd/index.ts'
import { MAX_PAGE_RECORDS, type EntryInterval } from '../../../protocol/wire/index.ts'
import type { CallOptions } from '../../rpc/index.ts'
import { CONFLICT, RETRY_NOW, retryConflicts } from '../conflicts.ts'
import { Deadline, type DeadlineHost } from '../deadline.ts'
import type { EditionChoices } from '../indexes/editions.ts'
import { NO_READ, type IndexRequests, type IndexResult } from '../indexes/index-requests.ts'
import { forEachConcurrently } from '../ordered-merge.ts'
import type { TxnCall } from '../transaction.ts'
import { constraintsOf, type Constraint } from './constraints.ts'
import { entriesWith, entryOfKey, GuardedTxn, type ClaimedValue, type Holders } from './guards.ts'
import { hiddenHolderOf } from './schema-check.ts'
import { branchOf, writesOf, type TxnWrites } from './txn-writes.ts'

/** The key calls of a snapshot or a backup may have neither. */
export type UniqueHost = {
  readonly transactions?: DeadlineHost
  readonly indexes?: {
    readonly requests: Pick<IndexRequests, 'query' | 'constrain'>
    readonly editions: EditionChoices
  }
}

/** Without a read, each claim takes two compares, and a guard has room for about a hundred. */
const MAX_ASSUMED_CLAIMS_PER_PUT = 8

/** How long a client keeps to its guards before it asks the servers again. */
const GUARDING_MS = 60_000

type Committer = UniqueHost & { readonly send: TxnCall; guardsUntilMs: number }

export const isConstrained = (operation: RequestOp): boolean =>
  operation.type === 'put'
    ? constraintsOf(operation.put) !== undefined
    : operation.type === 'txn' && hasConstraints(operation.txn)

const hasConstraints = (txn: TxnRequest): boolean =>
  branchOf(txn, true).some(isConstrained) || branchOf(txn, false).some(isConstrained)

export function withUniqueGuards(host: UniqueHost, send: TxnCall): TxnCall {
  const committer = { ...host, send, guardsUntilMs: -Infinity }
  return (request, options) =>
    hasConstraints(request) ? commitGuarded(committer, request, options) : send(request, options)
}

/** Resolves with false if this user may not change the index. */
export async function tryToConstrain(
  requests: Pick<IndexRequests, 'constrain'>,
  { definition }: Constraint,
  options: CallOptions | undefined,
): Promise<boolean> {
  try {
    await requests.constrain(definition, options)
    return true
  } catch (error) {
    if (error instanceof SkeinError && error.code === 'permission-denied') return false
    throw error
  }
}

async function commitGuarded(
  committer: Committer,
  request: TxnRequest,
  options: CallOptions | undefined,
): Promise<TxnResponse> {
  const { transactions, indexes, send } = committer
  if (transactions === undefined || indexes === undefined)
    refuse('space-kind', 'this client cannot commit the put of a view with unique')
  const writes = writesOf(request)
  const deadline = new Deadline(transactions, options)
  const txn = await inAnsweringEditions(indexes.editions, request, writes, deadline)
  if (txn.claims.length === 0) return send(request, options)
  const known = new Map<ClaimedValue, Holders>()
  const limit = holdersToRead(writes)
  const readHolders = async (claim: ClaimedValue): Promise<void> => {
    const query = async (interval: EntryInterval, most: number): Promise<IndexResult> => {
      const read = { ...interval, limit: most, reverse: false, withCount: false, withIncomplete: false, revision: 0 }
      return indexes.requests.query(claim.constraint.definition, read, deadline.limit(options))
    }
    known.set(claim, await holdersOf(claim, limit, query))
  }
  for (const claim of txn.claims.filter(({ constraint }) => constraint.audit !== undefined)) {
    const hidden = await hiddenHolderOf(claim, deadline.limit(options))
    if (hidden === undefined) continue
    await readHolders(claim)
    if (known.get(claim)?.type !== 'own') throw hidden
  }
  let needsRead = txn.claims.some(({ by }, i) => txn.claims[i + MAX_ASSUMED_CLAIMS_PER_PUT]?.by === by)
  let hasConstrained = false
  const constrain = async (constraint: Constraint): Promise<void> => {
    if (await tryToConstrain(indexes.requests, constraint, deadline.limits()))
      await indexes.requests.query(constraint.definition, NO_READ, deadline.limit(options))
    else committer.guardsUntilMs = deadline.nowMs() + GUARDING_MS
  }
  return retryConflicts<TxnResponse>({ deadline, action: () => 'check the unique fields of a write' }, async () => {
    const isGuarding = deadline.nowMs() < committer.guardsUntilMs
    if (isGuarding && needsRead) await forEachConcurrently(txn.claims, readHolders)
    try {
      const guarded = isGuarding ? txn.build(known) : txn.buildForServers()
      return withoutGuards(request, await send(guarded, deadline.limit(options)))
    } catch (error) {
      const reason = txn.explain(error)
      if (reason !== 'outdated') throw reason ?? error
    }
    const isRepeated = isGuarding ? needsRead : hasConstrained
    if (isGuarding) needsRead = true
    else {
      await forEachConcurrently(
        [...new Map(txn.claims.map(({ constraint }) => [constraint.name, constraint])).values()],
        constrain,
      )
      hasConstrained = true
    }
    return isRepeated ? CONFLICT : RETRY_NOW
  })
}

async function inAnsweringEditions(
  editions: EditionChoices,
  request: TxnRequest,
  writes: TxnWrites,
  deadline: Deadline,
): Promise<GuardedTxn> {
  const txn = new GuardedTxn(request, writes)
  const deferred = new Set<string>()
  for (const { name, definition: current, predecessor } of new Set(txn.claims.map(({ constraint }) => constraint))) {
    if (predecessor === undefined) continue
    if (await editions.usesPredecessor({ current, predecessor: predecessor.definition }, deadline.limits()))
      deferred.add(name)
  }
  return deferred.size === 0 ? txn : new GuardedTxn(request, writes, deferred)
}

/** One more than the transaction can release. */
function holdersToRead({ puts, deletions }: TxnWrites): number {
  const deletesRanges = deletions.some(({ deletion }) => deletion.rangeEnd?.length > 0)
  return deletesRanges ? MAX_PAGE_RECORDS : Math.min(MAX_PAGE_RECORDS, puts.length + deletions.length)
}

async function holdersOf(
  claim: ClaimedValue,
  limit: number,
  query: (interval: EntryInterval, limit: number) => Promise<IndexResult>,
): Promise<Holders> {
  const { key } = claim.by.put
  const { kvs, more, revision } = await query(entriesWith(claim.head), limit)
  const keys = kvs.map((kv) => kv.key)
  const isOwn =
    keys.some((other) => equalBytes(other, key)) || (more && (await query(entryOfKey(claim, key), 1)).kvs.length > 0)
  return isOwn ? { type: 'own' } : { type: 'others', keys, more, revision }
}

/** The response that the request would have had. */
function withoutGuards(request: TxnRequest, response: TxnResponse): TxnResponse {
  const operations = branchOf(request, response.succeeded).filter(({ type }) => type !== 'none')
  const responses = response.responses.map((result, i): ResponseOp => {
    const operation = operations[i]
    if (result.type !== 'txn') return result
    if (operation?.type === 'txn') return { type: 'txn', txn: withoutGuards(operation.txn, result.txn) }
    return result.txn.responses[0] ?? result
  })
  return { ...response, responses }
}
