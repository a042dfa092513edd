/** Commits several operations atomically, in a transaction without compares. */
import { refuse } from '../../platform/base/index.ts'
import type { Operation, ResultsOf } from './transaction.ts'
import type { KeyCalls } from './key-types.ts'
import type { CallOptions } from '../rpc/index.ts'

export async function commitUnconditionally<const Operations extends readonly Operation<unknown>[]>(
  client: KeyCalls,
  operations: Operations,
  options?: CallOptions,
): Promise<{ readonly revision: number; readonly results: ResultsOf<Operations> }> {
  const outcome = await client
    .txn()
    .do(...operations)
    .commit(options)
  // A transaction without a condition cannot fail, but its type does not know that.
  if (!outcome.succeeded)
    refuse('protocol-error', 'the server reported a failed compare for a transaction that has none')
  return { revision: outcome.revision, results: outcome.results as ResultsOf<Operations> }
}
