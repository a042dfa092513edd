/** Reads a queue's packed jobs, for operators. */
import { text } from '../../../platform/base/index.ts'
import type { PackedResponse } from '../../../protocol/etcd/index.ts'
import {
  decodeBatch,
  decodeSegment,
  isSegmentName,
  locateJob,
  parseBatchName,
  waitingJobsOf,
  type PackedJob,
} from '../../../protocol/wire/index.ts'
import type { Entry } from '../../keys/entry.ts'
import type { Operation } from '../../keys/transaction.ts'
import { commitUnconditionally } from '../../keys/unconditional-txn.ts'
import type { StoreCalls } from '../../store-calls.ts'
import type { CallOptions } from '../../rpc/index.ts'
import { readClaim } from '../claims.ts'
import { CURSOR, type Records } from '../key-layout.ts'
import { liveEntries, type IndexReader } from './from-index.ts'
import { lacksBatches, packedOperation } from '../packed.ts'

export type WaitingPackedJob = Omit<PackedJob, 'revision'>

export type HeldJob = WaitingPackedJob & {
  readonly lease: bigint
  readonly worker: string | undefined
  readonly sinceMs: number
}

/** Segments per read: at most 4 MiB. */
const PAGE = 16

/** The jobs in the entries of `held/`. */
export function heldJobsIn(entries: readonly Entry<Uint8Array>[]): readonly HeldJob[] {
  return entries.flatMap(({ key, bytes }) => {
    const owner = parseBatchName(key)
    const batch = owner && decodeBatch(bytes)
    if (owner === undefined || batch === undefined) return []
    const { worker } = readClaim(owner.mark)
    return batch.jobs.map(({ id, value, record }) => ({
      id,
      value,
      record,
      lease: owner.lease,
      worker,
      sinceMs: batch.sinceMs,
    }))
  })
}

export async function heldJobs(host: IndexReader, options: CallOptions = {}): Promise<readonly HeldJob[]> {
  return heldJobsIn(await liveEntries(host, 'held', options))
}

/** The jobs of a segment that no worker has taken. */
export function waitingIn(
  entry: Entry<Uint8Array> | undefined,
  cursor: Entry<Uint8Array> | undefined,
): readonly WaitingPackedJob[] {
  const segment = entry !== undefined && isSegmentName(entry.key) ? decodeSegment(entry.bytes) : undefined
  if (entry === undefined || segment === undefined) return []
  return waitingJobsOf(entry.key, segment, cursor && text(cursor.bytes))
}

/** Reads the segment that a job would be in. For any other id it reads a key that is no segment. */
function segmentOf({ segments }: Records, id: string): Operation<Entry<Uint8Array> | undefined> {
  return segments.op.get(locateJob(id)?.segment ?? '')
}

/** Whether a packed job has this id. A job moves from its segment to a batch and never back, so the order matters. */
export async function isPacked(
  client: StoreCalls,
  records: Records,
  id: string,
  options: CallOptions,
): Promise<boolean> {
  if (locateJob(id) === undefined) return false
  const hasId = (job: WaitingPackedJob): boolean => job.id === id
  const { results } = await commitUnconditionally(client, [segmentOf(records, id), records.all.op.get(CURSOR)], options)
  return waitingIn(...results).some(hasId) || (await heldJobs({ client, records }, options)).some(hasId)
}

/** Returns the first `limit` waiting packed jobs. */
export async function firstPackedJobs(
  { all, segments }: Records,
  limit: number,
  options: CallOptions = {},
): Promise<readonly WaitingPackedJob[]> {
  const found: WaitingPackedJob[] = []
  let cursor: Entry<Uint8Array> | undefined
  for await (const entry of segments.scan({ ...options, limit, pageSize: Math.min(limit, PAGE) })) {
    if (found.length === 0) cursor = await all.get(CURSOR, options)
    if (found.push(...waitingIn(entry, cursor)) >= limit) break
  }
  return found.slice(0, limit)
}

/**
 * Runs `reads` together with a count of the packed jobs. Resolves
 * with undefined if the servers do not support batched queues.
 */
export async function countPackedWith(
  client: StoreCalls,
  records: Records,
  reads: readonly Operation<number>[],
  options?: CallOptions,
): Promise<(PackedResponse & { readonly counts: readonly number[] }) | undefined> {
  const count = packedOperation(records, 'count')
  try {
    const [packed, ...counts] = (await commitUnconditionally(client, [count, ...reads], options)).results
    return { ...packed, counts }
  } catch (error) {
    if (lacksBatches(error)) return undefined
    throw error
  }
}
