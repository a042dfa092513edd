/** Reads a queue's packed jobs, for operators. */
import { text } from '../../../platform/base/index.ts'
import {
  decodeBatch,
  decodeSegment,
  isSegmentName,
  parseBatchName,
  placeIn,
  waitingJobsOf,
  type PackedJob,
} from '../../../protocol/wire/index.ts'
import type { Entry } from '../../keys/entry.ts'
import type { CallOptions } from '../../rpc/index.ts'
import { readClaim } from '../claims.ts'
import { CURSOR, type Records } from '../key-layout.ts'
import { liveEntries, type IndexReader } from './from-index.ts'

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

/** The jobs of a segment that no worker has taken, which may be delayed. */
export function waitingIn(
  entry: Entry<Uint8Array> | undefined,
  cursor: Entry<Uint8Array> | undefined,
): readonly WaitingPackedJob[] {
  const segment = entry !== undefined && isSegmentName(entry.key) ? decodeSegment(entry.bytes) : undefined
  if (entry === undefined || segment === undefined) return []
  return waitingJobsOf(entry.key, segment, cursor && text(cursor.bytes))
}

/** Returns the first `limit` waiting packed jobs. */
export async function firstPackedJobs(
  { all, segments }: Records,
  limit: number,
  options: CallOptions = {},
): Promise<readonly WaitingPackedJob[]> {
  const found: WaitingPackedJob[] = []
  let cursor: Entry<Uint8Array> | undefined
  for await (const entry of segments.scan({ ...options, pageSize: PAGE })) {
    if (found.length === 0) cursor = await all.get(CURSOR, options)
    const ready = waitingIn(entry, cursor).filter(({ record }) => placeIn(record).atMs === undefined)
    if (found.push(...ready) >= limit) break
  }
  return found.slice(0, limit)
}
