/** The writes in a transaction's tree of branches, and operations that run only if one of them does. */
import type { DeleteRangeRequest, PutRequest, RequestOp, TxnRequest } from '../../../protocol/etcd/index.ts'

/** The decisions that lead to an operation, outermost first. */
export type Decisions = readonly { readonly txn: TxnRequest; readonly succeeds: boolean }[]

export type PlacedPut = { readonly put: PutRequest; readonly path: Decisions }
export type PlacedDeletion = { readonly deletion: DeleteRangeRequest; readonly path: Decisions }
export type TxnWrites = { readonly puts: readonly PlacedPut[]; readonly deletions: readonly PlacedDeletion[] }
type Placed = { readonly path: Decisions }

/** JavaScript callers of `txn(request)` may leave out a branch. */
export const branchOf = (txn: Partial<TxnRequest>, succeeds: boolean): readonly RequestOp[] =>
  (succeeds ? txn.success : txn.failure) ?? []

export function writesOf(request: TxnRequest): TxnWrites {
  const puts: PlacedPut[] = []
  const deletions: PlacedDeletion[] = []
  const visit = (txn: TxnRequest, outer: Decisions): void => {
    for (const succeeds of [true, false]) {
      const path = [...outer, { txn, succeeds }]
      for (const operation of branchOf(txn, succeeds)) {
        if (operation.type === 'put') puts.push({ put: operation.put, path })
        else if (operation.type === 'deleteRange') deletions.push({ deletion: operation.deleteRange, path })
        else if (operation.type === 'txn') visit(operation.txn, path)
      }
    }
  }
  visit(request, [])
  return { puts, deletions }
}

/** Replaces each put, in the order of `writesOf`. */
export function mapPuts(txn: TxnRequest, replace: (put: RequestOp) => RequestOp): TxnRequest {
  const map = (operation: RequestOp): RequestOp => {
    if (operation.type === 'txn') return { type: 'txn', txn: mapPuts(operation.txn, replace) }
    return operation.type === 'put' ? replace(operation) : operation
  }
  return { ...txn, success: branchOf(txn, true).map(map), failure: branchOf(txn, false).map(map) }
}

/** The decisions on which `other` still depends where `here` runs. Undefined if it cannot run then. */
export function conditionsFor(other: Placed, here: Placed): Decisions | undefined {
  let shared = 0
  for (const [i, { txn, succeeds }] of other.path.entries()) {
    if (here.path[i]?.txn !== txn) break
    if (here.path[i].succeeds !== succeeds) return undefined
    shared++
  }
  const open = other.path.slice(shared)
  const isCertain = ({ txn }: Decisions[number]): boolean => (txn.compare ?? []).length === 0
  return open.some((step) => isCertain(step) && !step.succeeds) ? undefined : open.filter((step) => !isCertain(step))
}

/**
 * A decision tree that runs `ifAny` if all the decisions of one of the alternatives fall that way, and `otherwise` if not.
 * A server decides every compare before the first write, so a repeated compare has the same outcome.
 */
export function choose(
  alternatives: readonly Decisions[],
  ifAny: readonly RequestOp[],
  otherwise: readonly RequestOp[],
): readonly RequestOp[] {
  if (alternatives.some((path) => path.length === 0)) return ifAny
  const txn = alternatives[0]?.[0]?.txn
  if (txn === undefined) return otherwise
  const independent = alternatives.filter(([first]) => first?.txn !== txn)
  const rest = choose(independent, ifAny, otherwise)
  const branch = (succeeds: boolean): readonly RequestOp[] => {
    const continuing = alternatives.filter(([first]) => first?.txn === txn && first.succeeds === succeeds)
    return choose(
      continuing.map((path) => path.slice(1)),
      ifAny,
      rest,
    )
  }
  const [success, failure] = [branch(true), branch(false)]
  return success === failure ? success : [{ type: 'txn', txn: { compare: txn.compare, success, failure } }]
}
