/** What all transitions of a job are made of, and the one function through which a job is removed. */
import { EMPTY } from '../../../platform/base/index.ts'
import { COMPARE_RESULT, COMPARE_TARGET, type Compare } from '../../../protocol/etcd/index.ts'
import { expected, type Comparison, type Operation, type Transaction } from '../../keys/transaction.ts'
import type { View } from '../../watches/view-types.ts'
import { dueKey, keyIn, type Records } from '../key-layout.ts'

export type Writes = readonly Operation<unknown>[]

/** The writes are right only if the guards hold in their transaction. */
export type JobTransition = { readonly guards: readonly Comparison[]; readonly writes: Writes }

export function txnOf(
  client: { txn(): Transaction },
  { guards, writes }: JobTransition,
): Transaction<readonly unknown[]> {
  return client
    .txn()
    .if(...guards)
    .do(...writes)
}

/** A compare on whether a key exists (`greater`) or is missing (`equal`). It is much cheaper than `view.when`. */
export function versionOf(key: Uint8Array, result: number): Compare {
  return { key, rangeEnd: EMPTY, result, target: COMPARE_TARGET.version, operand: { type: 'version', revision: 0 } }
}

export function exists<T>(view: View<T>, key: string): Comparison {
  return { space: undefined, compare: versionOf(keyIn(view, key), COMPARE_RESULT.greater) }
}

export function missing<T>(view: View<T>, key: string): Comparison {
  return { space: undefined, compare: versionOf(keyIn(view, key), COMPARE_RESULT.equal) }
}

/** A nested transaction, whose result is whether the guards held. The server then decides, so no read is needed. */
export function branch(
  { space }: Pick<Records, 'space'>,
  guards: readonly Comparison[],
  writes: Writes,
  otherwise: Writes = [],
): Operation<boolean> {
  const txn = {
    compare: guards.map(({ compare }) => compare),
    success: writes.map(({ request }) => request),
    failure: otherwise.map(({ request }) => request),
  }
  return { space, request: { type: 'txn', txn }, read: (response) => expected(response, 'txn').txn.succeeded }
}

/** Has no effect, but the keys and the size of a change that is not planned yet, by which batches are divided. */
export function placeholder(records: Records, id: string, value: Uint8Array | undefined): Operation<unknown> {
  const { jobs, later, about } = records
  const writes = [jobs.op.delete(id), value === undefined ? later.op.delete(id) : later.op.put(id, value)]
  return branch(records, [missing(about, id), exists(about, id)], [...writes, about.op.delete(id)])
}

/** Stores a value that waits until `atMs`. */
export function delay({ later, due }: Records, id: string, value: Uint8Array, atMs: number): Writes {
  return [later.op.put(id, value), due.op.put(dueKey(atMs, id), '')]
}

/**
 * Ends a job for good, and deletes its keys in `sections`, in that order. The others are missing, or pass to the next job
 * with its id. Every removal of a job with keys of its own comes through here, and no move does, so this is the place to
 * free what else it has `owned`: its steps, and its children's results. `../steps/sweep.ts` covers the servers' removals.
 */
export function removeJob(
  records: Records,
  id: string,
  sections: readonly ('jobs' | 'claims' | 'later' | 'about' | 'dead' | 'why')[],
  owned: Writes = [],
): Writes {
  return [...sections.map((section) => records[section].op.delete(id)), ...owned]
}
