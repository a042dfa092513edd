/**
 * Gives packed jobs their own keys where no server can: on etcd, or below the feature level of batches. Such data comes
 * from a snapshot or a backup of a newer cluster. Several clients may do this at once.
 */
import { SkeinError, text } from '../../platform/base/index.ts'
import {
  decodeBatch,
  decodeSegment,
  encodeBatch,
  encodeSegment,
  filterSegment,
  firstWaiting,
  isSegmentName,
  locateJob,
  parseBatchName,
  waitingJobsOf,
  type PackedJob,
} from '../../protocol/wire/index.ts'
import type { Entry } from '../keys/entry.ts'
import type { CallOptions } from '../rpc/index.ts'
import type { StoreCalls } from '../store-calls.ts'
import { CURSOR, type Records } from './key-layout.ts'
import { resumingPages } from './resuming-scan.ts'
import { dropCursor, unpack } from './state/segments.ts'
import { txnOf } from './state/transition.ts'

type UnpackHost = { readonly client: StoreCalls; readonly records: Records }

/** The first jobs of a packed key, and its value without them. Undefined if the key is an application's. */
type Split =
  | { readonly jobs: readonly Omit<PackedJob, 'revision'>[]; readonly rest: Uint8Array | undefined }
  | undefined

/** Each has up to two keys, and a transaction up to 128 operations. */
const JOBS_PER_TXN = 50

/** False for a user who may not read those keys. */
export async function hasPackedKeys(
  records: Records,
  sections: readonly ('segments' | 'held')[],
  options: CallOptions = {},
): Promise<boolean> {
  const first = { ...options, keysOnly: true, limit: 1, from: '0', to: 'g' }
  try {
    for (const section of sections) if ((await records[section].scan(first).all()).length > 0) return true
    return false
  } catch (error) {
    if (error instanceof SkeinError && error.code === 'permission-denied') return false
    throw error
  }
}

export async function unpackOnClient(host: UnpackHost, options: CallOptions = {}): Promise<void> {
  const { all } = host.records
  const stored = await all.get(CURSOR, options)
  const cursor = stored && text(stored.bytes)
  await unpackSection(host, 'held', splitBatch, options)
  await unpackSection(host, 'segments', (entry) => splitSegment(entry, cursor), options)
  if (cursor !== undefined && locateJob(cursor) !== undefined)
    await host.client.txn().do(dropCursor(host.records)).commit(options)
}

async function unpackSection(
  { client, records }: UnpackHost,
  section: 'held' | 'segments',
  split: (entry: Entry<Uint8Array>) => Split,
  options: CallOptions,
): Promise<void> {
  const view = records[section]
  for await (const page of resumingPages(view, { ...options, keysOnly: true }))
    for (const { key } of page)
      for (;;) {
        const entry = await view.get(key, options)
        const { jobs, rest } = (entry && split(entry)) ?? {}
        if (entry === undefined || jobs === undefined) break
        await txnOf(client, unpack(records, section, entry, jobs, rest)).commit(options)
      }
}

function splitBatch({ key, bytes }: Entry<Uint8Array>): Split {
  const batch = parseBatchName(key) && decodeBatch(bytes)
  if (batch === undefined) return undefined
  const rest = batch.jobs.slice(JOBS_PER_TXN)
  return {
    jobs: batch.jobs.slice(0, JOBS_PER_TXN),
    rest: rest.length === 0 ? undefined : encodeBatch({ ...batch, jobs: rest }),
  }
}

function splitSegment({ key, bytes }: Entry<Uint8Array>, cursor: string | undefined): Split {
  const segment = isSegmentName(key) ? decodeSegment(bytes) : undefined
  if (segment === undefined) return undefined
  const restFrom = firstWaiting(key, segment, cursor) + JOBS_PER_TXN
  const rest = restFrom < segment.jobs.length ? encodeSegment(filterSegment(segment, (i) => i >= restFrom)) : undefined
  return { jobs: waitingJobsOf(key, segment, cursor).slice(0, JOBS_PER_TXN), rest }
}
