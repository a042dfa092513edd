/**
 * The kinds of segments. The kind follows from the records of a segment's jobs, which every release keeps when it
 * rewrites one.
 *
 *   ready    its jobs are taken in order, by moving the cursor
 *   delayed  its jobs have one due time, at which a `take` rewrites it as a ready one
 *   grouped  its jobs leave in the order of their groups' turns, and each `take` rewrites it without them
 */
import { fromLatin1, latin1, memoizeRecent } from '../../platform/base/index.ts'
import type { JobRecords } from '../etcd/index.ts'
import { MAX_JOB_RECORD_BYTES, recordAt } from './packed-jobs.ts'
import { isGroupName, isJobMetadata, jsonObjectIn } from './queue-flow.ts'

export type SegmentKind =
  | { readonly type: 'ready' }
  | { readonly type: 'delayed'; readonly dueMs: number }
  /** `groups` has one name for each job. */
  | { readonly type: 'grouped'; readonly groups: readonly string[] }

export const READY_SEGMENT: SegmentKind = { type: 'ready' }

/** Producers keep a grouped segment this small, because each `take` writes its remaining jobs again. */
export const MAX_GROUPED_SEGMENT_JOBS: number = 16
export const MAX_GROUPED_SEGMENT_BYTES: number = 4_096

/** The length of the longest id of a packed job, for which a group's name must leave room in keys. */
export const MAX_PACKED_ID_BYTES: number = 45

/** The largest time that fits a key under `due/`. */
const MAX_DUE_MS = 10 ** 15 - 1
const MAX_CACHED_PLACES = 4_096
/** A JSON escape could spell either word. */
const MAY_HAVE_PLACE = /atMs|group|\\/

type Place = { readonly atMs: number | undefined; readonly group: string | undefined }
const NO_PLACE: Place = { atMs: undefined, group: undefined }

/** The due time and the group in a packed job's record. Any client can write one, so it may have neither. */
export function placeIn(record: Uint8Array | undefined): Place {
  if (record === undefined) return NO_PLACE
  return record.length <= MAX_JOB_RECORD_BYTES ? recentPlace(latin1(record)) : parsePlace(latin1(record))
}

/** A job's record is read again whenever its segment or its batch is rewritten. */
const recentPlace = memoizeRecent(MAX_CACHED_PLACES, parsePlace)

function parsePlace(record: string): Place {
  const fields = MAY_HAVE_PLACE.test(record) ? jsonObjectIn(fromLatin1(record)) : undefined
  if (!isJobMetadata(fields)) return NO_PLACE
  const { atMs, group } = fields
  return {
    atMs: typeof atMs === 'number' && atMs >= 0 && atMs <= MAX_DUE_MS ? atMs : undefined,
    group: isGroupName(group) ? group : undefined,
  }
}

/** Takes a segment or an `enqueue`. Jobs with several due times, which servers do not accept, wait for the last. */
export function kindOf({
  jobs,
  records,
}: {
  readonly jobs: readonly Uint8Array[]
  readonly records?: JobRecords | undefined
}): SegmentKind {
  if (records === undefined) return READY_SEGMENT
  const places = new Map<Uint8Array | undefined, Place>()
  const groups: string[] = []
  let dueMs = -1
  for (let i = 0; i < jobs.length; i++) {
    const record = recordAt(records, i)
    const place = places.get(record) ?? placeIn(record)
    places.set(record, place)
    if (place.atMs !== undefined) dueMs = Math.max(dueMs, Math.ceil(place.atMs))
    if (place.group !== undefined) groups.push(place.group)
  }
  if (dueMs >= 0) return { type: 'delayed', dueMs }
  return groups.length === jobs.length ? { type: 'grouped', groups } : READY_SEGMENT
}
