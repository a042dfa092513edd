/** Cancels a waiting or delayed job. */
import { locateJob } from '../../../protocol/wire/index.ts'
import type { Operation } from '../../keys/transaction.ts'
import { commitUnconditionally } from '../../keys/unconditional-txn.ts'
import type { StoreCalls } from '../../store-calls.ts'
import type { CallOptions } from '../../rpc/index.ts'
import { refuseIfBullmq } from '../bullmq-queues.ts'
import { contended, MAX_CONFLICTS } from '../contention.ts'
import { dueKey, type Records } from '../key-layout.ts'
import { segmentOf } from '../inspection/packed-listing.ts'
import { packedOperation } from '../packed.ts'
import { dropEarlierRecords } from '../reused-ids.ts'
import { readFirst } from './read-first.ts'

/** Cancels a job. Resolves with false if a worker has claimed it, or it is neither waiting nor delayed. */
export async function cancelJob(
  client: StoreCalls,
  records: Records,
  id: string,
  options?: CallOptions,
): Promise<boolean> {
  await refuseIfBullmq(records, 'job.remove()', options)
  const { jobs, claims, later, due, about } = records
  const { results } = await commitUnconditionally(client, [about.op.get(id), segmentOf(records, id)], options)
  let [known] = results
  // A job may leave its segment for its own keys but never returns, so look in that order.
  if (results[1] !== undefined && locateJob(id) !== undefined) {
    const packed = await commitUnconditionally(client, [packedOperation(records, 'cancel', { ids: [id] })], options)
    if (packed.results[0].isChanged) return true
  }
  for (let attempt = 1; attempt <= MAX_CONFLICTS; attempt++) {
    // A delayed job's due time, from its metadata, is needed to delete its key in the `due/` index.
    const atMs = known?.value.atMs
    const outcome = await client
      .txn()
      .if(claims.when(id).missing(), about.when(id).unchangedSince(known))
      .do(
        jobs.op.delete(id),
        later.op.delete(id),
        about.op.delete(id),
        ...(atMs === undefined ? [] : [due.op.delete(dueKey(atMs, id))]),
      )
      .else(claims.op.get(id), about.op.get(id))
      .commit(options)
    if (outcome.succeeded) {
      const [waiting, delayed] = outcome.results
      if (waiting.deleted + delayed.deleted === 0) return false
      // The job is cancelled even if this fails, as it does for a role that lacks those keys.
      await dropEarlierRecords({ client, records }, [id], outcome.revision, options).catch(() => undefined)
      return true
    }
    const [claim, now] = outcome.results
    if (claim !== undefined) return false
    known = now
  }
  throw contended(`the job ${id}`)
}

/** `cancelJob` as a transaction operation. */
export function cancelOperation(client: StoreCalls, records: Records, id: string): Operation<boolean> {
  const { jobs, claims, later, due, about } = records
  return readFirst(records, id, async (options) => {
    await refuseIfBullmq(records, 'job.remove()', options)
    const [known, segment] = (await commitUnconditionally(client, [about.op.get(id), segmentOf(records, id)], options))
      .results
    const atMs = known?.value.atMs
    const mayBePacked = segment !== undefined && locateJob(id) !== undefined
    const packed = mayBePacked ? [packedOperation(records, 'cancel', { ids: [id] })] : []
    const index = atMs === undefined ? [] : [due.op.delete(dueKey(atMs, id))]
    const { read, ...removal } = client
      .txn()
      .if(claims.when(id).missing())
      .do(jobs.op.delete(id), later.op.delete(id), about.op.delete(id), ...packed, ...index)
      .nested()
    const isCancelled: Operation<boolean>['read'] = (response) => {
      const outcome = read(response)
      if (!outcome.succeeded) return false
      const [waiting, delayed, , fromSegment] = outcome.results
      const wasPacked = fromSegment !== undefined && 'isChanged' in fromSegment && fromSegment.isChanged
      return waiting.deleted + delayed.deleted > 0 || wasPacked
    }
    return { guards: [about.when(id).unchangedSince(known)], operation: { ...removal, read: isCancelled } }
  })
}
