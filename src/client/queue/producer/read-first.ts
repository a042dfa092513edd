/** Builds a transaction operation whose writes depend on a read of the job, which the commit makes. */
import { refuse } from '../../../platform/base/index.ts'
import type { RequestOp } from '../../../protocol/etcd/index.ts'
import type { Comparison, Operation } from '../../keys/transaction.ts'
import type { CallOptions } from '../../rpc/index.ts'
import type { Records } from '../key-layout.ts'

/** `operation` is right as long as the `guards` hold. */
export type Plan<R> = { readonly guards: readonly Comparison[]; readonly operation: Operation<R> }

export function readFirst<R>(
  { space, nameBytes, jobs, later, about }: Records,
  id: string,
  plan: (options: CallOptions | undefined) => Promise<Plan<R>>,
): Operation<R> {
  if (typeof id !== 'string' || id === '') refuse('invalid-request', 'the id of a job is a non-empty string')
  // Until it is prepared, the request has no effect, but names the keys that keep conflicting completions apart.
  const compare = [about.when(id).missing().compare, about.when(id).exists().compare]
  const success = [jobs, later, about].map(({ op }) => op.delete(id).request)
  // Replaced in place, because enclosing transactions already refer to it.
  const request: RequestOp = { type: 'txn', txn: { compare, success, failure: [] } }
  let planned: Plan<R> | undefined
  return {
    space,
    request,
    ...(space === 'default' && { queues: [nameBytes] }),
    async prepare(options) {
      planned = await plan(options)
      Object.assign(request, planned.operation.request)
    },
    guards: () => planned?.guards.map((guard) => guard.compare) ?? [],
    read: (response) =>
      (
        planned ?? refuse('invalid-request', `the job ${id} was not changed: only a transaction can do that`)
      ).operation.read(response),
  }
}
