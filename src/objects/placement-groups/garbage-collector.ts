/**
 * Garbage-collects the blobs of deleted objects, normally on the leader of the object metadata space. After a grace
 * period for reads in progress it deletes the blob records, and each server's watch then removes the chunks. Blobs of
 * objects deleted after a backup pin was created are kept.
 *
 * The grace period counts the space's uptime. Followers free what the leader has left overdue. A follower reads only the
 * first page, unless that has an overdue entry.
 */
import { fromLatin1, invariant, labChecksEnabled, latin1, whenAll } from '../../platform/base/index.ts'
import type { BlobName } from '../../storage/blobs/index.ts'
import type { KeyValue, RangeRequest } from '../../protocol/etcd/index.ts'
import {
  type StepDone,
  type Task,
  type Tasks,
  FIRST_POLL_MS,
  revisionOlderThan,
  sampleRevision,
  type Uptime,
  type UptimeTimers,
} from '../../platform/tasks/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { MetadataSpace } from '../metadata/index.ts'
import {
  checkGarbageEntry,
  latin1PrefixEnd,
  decodeBlobList,
  deleteOp,
  GARBAGE,
  PINS,
  lostKey,
  blobKey,
  range,
  prefixRange,
  unchanged,
} from '../metadata/index.ts'
import type { GroupScanContext } from './group-scan.ts'

const POLL_MS = 60_000
/** The grace period in which reads of a deleted or overwritten object can finish. */
export const FREE_AFTER_MS = 600_000
/** How long a follower waits, so that it frees nothing while the leader does. */
const OVERDUE_AFTER_MS = FREE_AFTER_MS + 3 * POLL_MS
const PAGE = 100
/** Blobs per transaction: each has two keys, and the limit is 128 operations. */
const BLOBS_PER_TXN = 50
/** Garbage entries per transaction. With `BLOBS_PER_TXN` blobs among them, that makes 125 operations. */
const ENTRIES_PER_TXN = 25
const TIMEOUT_MS = 15_000

/** A garbage entry, and those of its blobs that still have a record. */
type Garbage = { readonly entry: KeyValue; readonly blobs: readonly BlobName[] }

/** Groups garbage entries into transactions. An entry with too many blobs for one stands alone. */
function inBatches(entries: readonly KeyValue[]): readonly (readonly Garbage[])[] {
  const batches: Garbage[][] = []
  let blobCount = 0
  for (const entry of entries) {
    if (labChecksEnabled()) checkGarbageEntry(entry.key, entry.value)
    const list = decodeBlobList(entry.value)
    const blobs = list.ok ? list.value.blobs : []
    const open = batches.at(-1)
    const fits = open !== undefined && open.length < ENTRIES_PER_TXN && blobCount + blobs.length <= BLOBS_PER_TXN
    if (fits) open.push({ entry, blobs })
    else batches.push([{ entry, blobs }])
    blobCount = (fits ? blobCount : 0) + blobs.length
  }
  return batches
}

export type GarbageContext = Pick<GroupScanContext, 'pageRecords'> & {
  readonly world: Pick<World, 'clock'>
  readonly tasks: Tasks
  readonly metadata: MetadataSpace
  /** Whether this server leads the object metadata space. */
  readonly leads: () => boolean
  /** The uptime of that space. */
  readonly uptime: Uptime
}

export function collectGarbage(context: GarbageContext): Task {
  const { world, tasks, metadata, leads, uptime, pageRecords = PAGE } = context
  const { clock } = world
  const untilMs = (): number => clock.monotonicMs() + TIMEOUT_MS
  const pageFrom = (from: string): RangeRequest =>
    range(fromLatin1(from), fromLatin1(latin1PrefixEnd(GARBAGE)), pageRecords)

  const scan = (samples: UptimeTimers, from: string, done: StepDone): void =>
    // Garbage entries and backup pins are read at one revision, so a pin created later cannot cover these entries.
    metadata.read([pageFrom(from), prefixRange(PINS)], untilMs(), (responses) => {
      if (!responses.ok) return done(responses)
      const [listed, pins] = responses.value
      const entries = listed?.kvs ?? []
      const pinnedFrom = Math.min(...(pins?.kvs ?? []).map(({ createRevision }) => createRevision))
      // A rewritten entry has a new revision, and so a new grace period.
      const newest = Math.max(0, ...entries.map(({ modRevision }) => modRevision))
      sampleRevision(samples, newest, { everyMs: 0, maxAgeMs: OVERDUE_AFTER_MS })
      const isLeader = leads()
      const expiredThrough = revisionOlderThan(samples, isLeader ? FREE_AFTER_MS : OVERDUE_AFTER_MS)
      const old: KeyValue[] = []
      for (const entry of entries) {
        const name = latin1(entry.key)
        // An object's blob list has the same format, and would be freed just the same.
        invariant(name.startsWith(GARBAGE), 'collects-only-garbage', name)
        if (entry.modRevision <= expiredThrough && entry.modRevision < pinnedFrom) old.push(entry)
      }
      const batches = inBatches(old)
      // Free all batches concurrently, because cross-region writes are slow.
      const freed = whenAll(batches.length, (result) => {
        const last = entries.at(-1)
        if (!result.ok) return done(result)
        const isLastPage = last === undefined || entries.length < pageRecords
        const isLeftToLeader = !isLeader && from === GARBAGE && old.length === 0
        return isLastPage || isLeftToLeader ? done() : scan(samples, `${latin1(last.key)}\0`, done)
      })
      for (const batch of batches) free(batch, freed)
    })

  /**
   * Deletes blob records, and their garbage entries with the last of them. Each transaction requires the entries as they
   * were read: a restore removes one when an object takes over its blobs. The others then wait for the next scan.
   */
  const free = (batch: readonly Garbage[], done: StepDone): void => {
    const blobs = batch.flatMap((garbage) => garbage.blobs)
    const isLast = blobs.length <= BLOBS_PER_TXN
    invariant(isLast || batch.length === 1, 'large-garbage-entry-alone')
    const records = blobs.slice(0, BLOBS_PER_TXN).flatMap((blob) => [blobKey(blob), lostKey(blob)])
    const success = [...records, ...(isLast ? batch.map(({ entry }) => entry.key) : [])].map(deleteOp)
    const compare = batch.map(({ entry }) => unchanged(entry.key, entry.modRevision))
    metadata.commit({ compare, success, failure: [] }, { untilMs: untilMs() }, (response) => {
      if (!response.ok || !response.value.succeeded || isLast) return done(response)
      const rest = batch.map(({ entry }) => ({ entry, blobs: blobs.slice(BLOBS_PER_TXN) }))
      return free(rest, done)
    })
  }

  const step = (done: StepDone): void => {
    const samples = uptime.timers('garbage')
    return samples === undefined ? done() : scan(samples, GARBAGE, done)
  }
  return tasks.begin({ name: 'free-deleted-files', everyMs: POLL_MS, firstDelayMs: FIRST_POLL_MS, step })
}
