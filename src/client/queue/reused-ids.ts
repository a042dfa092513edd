/**
 * A custom id is free again once its job has ended, but that job's records stay: its result, its `done/` record, or the
 * job itself in the dead-letter queue. These functions keep them apart from those of a later job with the same id.
 *
 * When the later job ends, the earlier result and `done/` record are deleted. A dead job is never deleted. It is marked
 * as superseded by a rewrite of `dead/ID`, which is then newer than `why/ID`. If the later job dies too, the earlier one
 * gets another id.
 */
import { equalBytes, SkeinError } from '../../platform/base/index.ts'
import { isGeneratedId } from '../../protocol/wire/index.ts'
import type { Entry } from '../keys/entry.ts'
import { expected, type Comparison, type Operation } from '../keys/transaction.ts'
import type { StoreCalls } from '../store-calls/store-calls.ts'
import { CLAIMED, type CallOptions } from '../rpc/index.ts'
import type { View } from '../watches/view-types.ts'
import { keyIn, type Records } from './key-layout.ts'
import { dropRetained, dropRetainedBefore, renameDead, RETAINED, supersedeDead } from './state/finished.ts'
import { txnOf } from './state/transition.ts'

type QueueHost = { readonly client: StoreCalls; readonly records: Records }

/** The part of an id that is kept when a dead job is renamed, so that the new key is within the size limit. */
const MAX_RENAMED_LENGTH = 256

/** What the ids that `renameDeadJob` gives a job start with. */
export const renamedPrefix = (id: string): string => `${Array.from(id).slice(0, MAX_RENAMED_LENGTH).join('')}~`

/** Reads a key's mod revision without its value. 0 means that the key does not exist. */
export function revisionOf<T>(view: View<T>, id: string): Operation<number> {
  const { request, space } = view.op.get(id)
  return {
    space,
    request: request.type === 'range' ? { type: 'range', range: { ...request.range, keysOnly: true } } : request,
    read: (response) => expected(response, 'range').range.kvs[0]?.modRevision ?? 0,
  }
}

/** Whether a later job with a dead job's id has ended. The arguments are the mod revisions of `dead/ID` and `why/ID`. */
export const isSuperseded = (dead: number, why: number): boolean => dead > why

/**
 * Ends jobs through `commit`, which gets the operations that remove the records of earlier jobs with these ids, except
 * for the keys that `written` replaces anyway.
 */
export async function withEarlierRecords<T extends { readonly succeeded: boolean }>(
  host: QueueHost,
  { ids, written }: { readonly ids: readonly string[]; readonly written: readonly Operation<unknown>[] },
  commit: (operations: readonly Operation<unknown>[]) => Promise<T>,
): Promise<T> {
  const { why } = host.records
  const custom = ids.filter((id) => !isGeneratedId(id))
  if (custom.length === 0) return commit([])
  const dead: string[] = []
  const isWritten = (key: Uint8Array): boolean =>
    written.some(({ request }) => request.type === 'put' && equalBytes(request.put.key, key))
  const operations: Operation<unknown>[] = []
  for (const id of custom) {
    for (const section of RETAINED)
      if (!isWritten(keyIn(host.records[section], id))) operations.push(dropRetained(host.records, section, id))
    if (isWritten(keyIn(why, id))) continue
    const { read, ...reading } = revisionOf(why, id)
    operations.push({ ...reading, read: (response) => read(response) > 0 && dead.push(id) })
  }
  const outcome = await commit(operations).catch(async (error: unknown) => {
    // A role may lack these keys, and the application's own operations may fill the transaction.
    if (!(error instanceof SkeinError && ['permission-denied', 'invalid-request'].includes(error.code))) throw error
    return commit([])
  })
  // The jobs have ended, whether or not this write succeeds.
  for (const id of dead) await supersede(host, id, Number.MAX_SAFE_INTEGER).catch(() => undefined)
  return outcome
}

/** Removes the records that earlier jobs had at `revision`, at which up to 64 jobs with their ids were cancelled. */
export async function dropEarlierRecords(
  host: QueueHost,
  ids: readonly string[],
  revision: number,
  options?: CallOptions,
): Promise<void> {
  const custom = ids.filter((id) => !isGeneratedId(id))
  if (custom.length === 0) return
  const { client, records } = host
  const drops = custom.map((id) => dropRetainedBefore(records, id, revision))
  await client
    .txn()
    .do(...drops)
    .commit(options)
  const { results } = await client
    .txn()
    .do(...custom.map((id) => revisionOf(records.dead, id)))
    .commit(options)
  for (const [i, id] of custom.entries()) if (results[i] !== 0) await supersede(host, id, revision, options)
}

/** Marks the dead job with this id, if it died before revision `before`. */
async function supersede(
  { client, records }: QueueHost,
  id: string,
  before: number,
  options?: CallOptions,
): Promise<void> {
  const { dead, why } = records
  const { results } = await client.txn().do(revisionOf(dead, id), revisionOf(why, id)).commit(options)
  const [deadAt = 0, whyAt = 0] = results
  if (deadAt === 0 || deadAt >= before || isSuperseded(deadAt, whyAt)) return
  await txnOf(client, supersedeDead(records, id, deadAt)).commit(options)
}

/**
 * Gives a dead job the id `ID~REVISION`, to make room for a later one. Resolves with false, and does nothing, if the
 * claim on that later job is lost.
 */
export async function renameDeadJob(
  { client, records }: QueueHost,
  job: Entry<Uint8Array>,
  held: Comparison,
): Promise<boolean> {
  const { dead, why } = records
  const { key: id } = job
  const reason = await why.get(id)
  for (let number = job.modRevision; ; number++) {
    const renamed = `${renamedPrefix(id)}${number}`
    const move = txnOf(client, renameDead(records, job, reason?.bytes, renamed)).else(revisionOf(dead, renamed))
    const outcome = await client.txn().if(held).do(move.nested()).commit(CLAIMED)
    if (!outcome.succeeded) return false
    const [moved] = outcome.results
    const isTaken = !moved.succeeded && moved.results[0] > 0
    if (!isTaken) return true
  }
}
