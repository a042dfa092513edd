/**
 * Checks etcd's rule that a transaction changes no key twice: it must not put a key twice, nor put a key that it also
 * deletes, except in two branches of which only one runs. etcd's check has two gaps, which are kept so that both accept
 * the same transactions: a put in a nested transaction is not compared with deletions of later siblings, and a deletion
 * without upper bound ("\0") is compared with nothing. The order of checks is etcd's too. Source: etcd 3.4
 * `checkIntervals` in `etcdserver/api/v3rpc/key.go`.
 */
import { concatBytes, excerpt, failure, latin1, strictText, toHex, type Failure } from '../../platform/base/index.ts'
import type { RequestOp, TxnRequest } from '../../protocol/etcd/index.ts'
import { createDeletions, type Deletions } from './interval-set.ts'

const ZERO = new Uint8Array(1)

/** The keys that a transaction branch puts (in Latin-1) and the ranges it deletes. */
type Changes = { readonly puts: Map<string, Uint8Array>; readonly deletions: Deletions }

/** Returns an error for the first key that the transaction changes twice, or undefined if there is none. */
export function checkIntervals(request: TxnRequest): Failure | undefined {
  for (const branch of [request.success, request.failure]) {
    if (writesAtMostOnce(branch)) continue
    const changes = collect(branch)
    if ('code' in changes) return changes
  }
  return undefined
}

function writesAtMostOnce(ops: readonly RequestOp[]): boolean {
  const writes = ops.filter(({ type }) => type === 'put' || type === 'deleteRange' || type === 'txn')
  return writes.length <= 1 && writes[0]?.type !== 'txn'
}

function collect(ops: readonly RequestOp[]): Changes | Failure {
  const puts = new Map<string, Uint8Array>()
  const deletions = createDeletions()
  for (const op of ops) {
    if (op.type !== 'deleteRange') continue
    const { key, rangeEnd } = op.deleteRange
    deletions.add({ start: key, end: rangeEnd.length === 0 ? concatBytes([key, ZERO]) : rangeEnd })
  }
  for (const op of ops) {
    if (op.type !== 'txn') continue
    const problem = collectNested(op.txn, puts, deletions)
    if (problem !== undefined) return problem
  }
  for (const op of ops) {
    if (op.type !== 'put') continue
    const name = latin1(op.put.key)
    if (puts.has(name) || deletions.has(op.put.key)) return duplicate(op.put.key)
    puts.set(name, op.put.key)
  }
  return { puts, deletions }
}

function collectNested(request: TxnRequest, puts: Map<string, Uint8Array>, deletions: Deletions): Failure | undefined {
  const then = collect(request.success)
  if ('code' in then) return then
  const otherwise = collect(request.failure)
  if ('code' in otherwise) return otherwise
  for (const [name, key] of then.puts) {
    if (puts.has(name) || deletions.has(key)) return duplicate(key)
    puts.set(name, key)
  }
  for (const [name, key] of otherwise.puts) {
    // Both branches may put the same key, because only one of them runs.
    if ((puts.has(name) && !then.puts.has(name)) || deletions.has(key)) return duplicate(key)
    puts.set(name, key)
  }
  for (const deletion of then.deletions.all()) deletions.add(deletion)
  for (const deletion of otherwise.deletions.all()) deletions.add(deletion)
  return undefined
}

function duplicate(key: Uint8Array): Failure {
  const readable = strictText(key)
  const shown = readable === undefined ? `0x${toHex(key.subarray(0, 32))}` : excerpt(readable)
  return failure('invalid-request', `the transaction changes key ${shown} twice`, { etcd: 'ErrDuplicateKey' })
}
