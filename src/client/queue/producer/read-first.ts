/** Changes whose writes depend on a read of the job: as calls, or as operations, for which the commit makes that read. */
import { EMPTY, equalBytes, refuse } from '../../../platform/base/index.ts'
import type { RequestOp, TxnRequest } from '../../../protocol/etcd/index.ts'
import { CONFLICT, retryConflicts } from '../../keys/conflicts.ts'
import { Deadline, type DeadlineHost } from '../../keys/deadline.ts'
import type { Comparison, Operation } from '../../keys/transaction.ts'
import type { CallOptions } from '../../rpc/index.ts'
import type { StoreCalls } from '../../store-calls/store-calls.ts'
import { keyIn, type Records } from '../key-layout.ts'
import { branch, placeholder, type JobTransition } from '../state/transition.ts'

/** `operation` is right as long as the `guards` hold. */
export type Plan<R> = {
  readonly guards: readonly Comparison[]
  readonly operation: Operation<R>
  /** The nested transactions of the same commit whose compares fail if the guards hold. */
  readonly excludes?: readonly RequestOp[]
}

/** What an operation is for, so that others in its transaction can take it into account. */
export type JobChange = { readonly records: Records; readonly id: string } & (
  | { readonly type: 'promote' | 'wake' }
  /** The first cancellation of a packed job in a branch removes those of the others too, and sets their `wasPacked`. */
  | { readonly type: 'cancel'; wasPacked: boolean }
  /** `addition` is the same push without `replace`. */
  | { readonly type: 'replace'; readonly value: Uint8Array; readonly addition: RequestOp }
)

/** An operation that may run in the same commit as another. With `isInSameBranch`, both run or neither does. */
export type Sibling = {
  readonly request: RequestOp
  readonly isInSameBranch: boolean
  /** Whether it runs whenever the other does. */
  readonly isImplied: boolean
}

const CHANGE: unique symbol = Symbol.for('skein.change')
type TaggedRequest = RequestOp & { readonly [CHANGE]?: JobChange }

export const changeIn = (request: RequestOp): JobChange | undefined => (request as TaggedRequest)[CHANGE]

/** Whether `request` is an `op.push` of this job that deduplicates. */
export function isPushOf({ records, id }: Pick<JobChange, 'records' | 'id'>, request: RequestOp): boolean {
  if (request.type !== 'txn' || changeIn(request) !== undefined) return false
  const { compare } = request.txn
  return [records.jobs, records.later].every((view, i) => equalBytes(compare[i]?.key ?? EMPTY, keyIn(view, id)))
}

export async function commitPlanned<R>(
  { client, transactions }: { readonly client: StoreCalls; readonly transactions: DeadlineHost },
  id: string,
  plan: (options: CallOptions | undefined) => Promise<Plan<R> | undefined>,
  options: CallOptions | undefined,
): Promise<{ readonly result: R; readonly revision: number } | undefined> {
  const deadline = new Deadline(transactions, options)
  return retryConflicts({ deadline, action: () => `change the job ${id}` }, async () => {
    const planned = await plan(deadline.limit(options))
    if (planned === undefined) return undefined
    const outcome = await client
      .txn()
      .if(...planned.guards)
      .do(planned.operation)
      .commit(deadline.limit(options))
    return outcome.succeeded ? { result: outcome.results[0], revision: outcome.revision } : CONFLICT
  })
}

/** The `siblings` are in the transaction's order, and include the operation itself. */
export function readFirst<R>(
  change: JobChange,
  plan: (options: CallOptions | undefined, siblings: readonly Sibling[]) => Promise<Plan<R>>,
): Operation<R> {
  const { records, id } = change
  const { space } = records
  if (typeof id !== 'string' || id === '') refuse('invalid-request', 'the id of a job is a non-empty string')
  const value = change.type === 'replace' ? change.value : undefined
  // Replaced in place, because enclosing transactions already refer to it.
  const request: TaggedRequest = { ...placeholder(records, id, value).request, [CHANGE]: change }
  let planned: Plan<R> | undefined
  return {
    space,
    request,
    async prepare(options, whole = { compare: [], success: [request], failure: [] }) {
      const siblings = siblingsOf(request, whole)
      // Without any, a completion has turned this push into its job's successor.
      planned = siblings && (await plan(options, siblings))
      Object.assign(request, planned?.operation.request)
    },
    guards: () => planned?.guards.map((guard) => guard.compare) ?? [],
    excludes: () => planned?.excludes ?? [],
    read: (response) =>
      (
        planned ?? refuse('invalid-request', `the job ${id} was not changed: only a transaction can do that`)
      ).operation.read(response),
  }
}

const PRECEDENCE: readonly JobChange['type'][] = ['cancel', 'promote', 'wake']

/**
 * Plans a promotion or a wake-up beside other operations on its job. A transaction may write a key only once, so only the
 * strongest of them writes, and a push, which is a duplicate if there is a job to move, loses its writes.
 */
export function planMove(
  own: JobChange,
  { guards, writes }: JobTransition,
  siblings: readonly Sibling[] = [],
): Plan<boolean> {
  const { records, id } = own
  // Among equals, an enclosing branch goes first.
  const [strongest = own] = siblings
    .toSorted((a, b) => Number(a.isInSameBranch) - Number(b.isInSameBranch))
    .flatMap(({ request, isImplied }) => (isImplied ? (changeIn(request) ?? []) : []))
    .filter((other) => other.id === id && equalBytes(other.records.nameBytes, records.nameBytes))
    .toSorted((a, b) => PRECEDENCE.indexOf(a.type) - PRECEDENCE.indexOf(b.type))
  if (strongest !== own) return { guards: [], operation: { ...branch(records, [], []), read: () => false } }
  const isMoved = writes.length > 0
  const excludes = siblings.map(({ request }) => request).filter((request) => isMoved && isPushOf(own, request))
  return { guards, excludes, operation: { ...branch(records, [], writes), read: () => isMoved } }
}

/** For each conditional transaction around an operation, whether it is in `do`. */
type BranchPath = ReadonlyMap<TxnRequest, boolean>

function* operationsIn(txn: TxnRequest, outer: BranchPath): Generator<{ request: RequestOp; path: BranchPath }> {
  for (const isDo of [true, false]) {
    const path = isDo && txn.compare.length === 0 ? outer : new Map([...outer, [txn, isDo]])
    for (const request of isDo ? txn.success : txn.failure) {
      yield { request, path }
      if (request.type === 'txn' && changeIn(request) === undefined) yield* operationsIn(request.txn, path)
    }
  }
}

/** Undefined if `own` is not in the transaction. */
function siblingsOf(own: RequestOp, whole: TxnRequest): readonly Sibling[] | undefined {
  const all = [...operationsIn(whole, new Map())]
  const ownPaths = new Set(all.filter(({ request }) => request === own).map(({ path }) => path))
  const [ownPath] = ownPaths
  if (ownPath === undefined) return undefined
  // An operation that stands in several branches has one request for all, so it cannot act for others, nor they for it.
  const isReused = (one: RequestOp): boolean => all.some(({ request, path }) => request === one && path !== ownPath)
  return all
    .filter(({ path }) => [...path].every(([txn, isDo]) => (ownPath.get(txn) ?? isDo) === isDo))
    .map(({ request, path }) => ({
      request,
      isImplied: request === own || (ownPaths.size === 1 && [...path.keys()].every((txn) => ownPath.has(txn))),
      isInSameBranch: request === own || (path === ownPath && ownPaths.size === 1 && !isReused(request)),
    }))
}
