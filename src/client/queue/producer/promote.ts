/** Makes a delayed job ready before its time. */
import type { Operation } from '../../keys/transaction.ts'
import { commitUnconditionally } from '../../keys/unconditional-txn.ts'
import type { CallOptions } from '../../rpc/index.ts'
import { promoted, type StoredMetadata } from '../job-metadata.ts'
import { contended, MAX_CONFLICTS } from '../contention.ts'
import { dueKey, type Records } from '../key-layout.ts'
import { revisionOf } from '../reused-ids.ts'
import type { Session } from '../session.ts'
import { readFirst } from './read-first.ts'

/** Resolves with false if the job is not delayed. */
export async function promoteJob(
  { client, records }: Pick<Session, 'client' | 'records'>,
  id: string,
  options?: CallOptions,
): Promise<boolean> {
  const { jobs, later, about } = records
  const reads = [later.op.get(id), about.op.get(id), revisionOf(jobs, id)] as const
  let [delayed, known, readyAt] = (await commitUnconditionally(client, reads, options)).results
  for (let attempt = 1; attempt <= MAX_CONFLICTS; attempt++) {
    if (delayed === undefined || readyAt > 0) return false
    const outcome = await client
      .txn()
      .if(later.when(id).unchangedSince(delayed), about.when(id).unchangedSince(known), jobs.when(id).missing())
      .do(...promotionOf(records, id, delayed.bytes, known))
      .else(...reads)
      .commit(options)
    if (outcome.succeeded) return true
    ;[delayed, known, readyAt] = outcome.results
  }
  throw contended(`the job ${id}`)
}

/** `promoteJob` as a transaction operation. */
export function promoteOperation(client: Session['client'], records: Records, id: string): Operation<boolean> {
  const { jobs, later, about } = records
  return readFirst(records, id, async (options) => {
    const reads = [later.op.get(id), about.op.get(id), revisionOf(jobs, id)] as const
    const [delayed, known, readyAt] = (await commitUnconditionally(client, reads, options)).results
    const isDelayed = delayed !== undefined && readyAt === 0
    const guards = [
      later.when(id).unchangedSince(delayed),
      ...(delayed === undefined
        ? []
        : [about.when(id).unchangedSince(known), jobs.when(id).modRevision.equals(readyAt)]),
    ]
    const moves = isDelayed ? promotionOf(records, id, delayed.bytes, known) : []
    return {
      guards,
      operation: {
        ...client
          .txn()
          .do(...moves)
          .nested(),
        read: () => isDelayed,
      },
    }
  })
}

/** The operations that move a delayed job with this value and metadata. */
export function promotionOf(
  { jobs, later, due, about }: Records,
  id: string,
  value: Uint8Array,
  known: StoredMetadata | undefined,
): readonly Operation<unknown>[] {
  const move = [jobs.op.put(id, value), later.op.delete(id)]
  const atMs = known?.value.atMs
  if (known === undefined || atMs === undefined) return move
  return [about.op.put(id, promoted(known)), ...move, due.op.delete(dueKey(atMs, id))]
}
