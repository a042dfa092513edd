/**
 * The keys of packed jobs, under `QUEUE/`. Servers write them, and clients read them to list jobs.
 *
 *   segments/REVISION-SUB  the jobs of one `enqueue`, in order (`segment-kinds.ts`)
 *   cursor                 the id of the next job, while a segment is partly taken
 *   held/LEASE/MARK        a batch: the unfinished jobs of one `take`
 *
 * Any client can write these keys, so the decoders return undefined for a value that is not theirs.
 */
import { latin1, memoizeRecent } from '../../platform/base/index.ts'
import type { JobRecords, MessageCodec } from '../etcd/index.ts'
import {
  BYTES,
  bytesField,
  JOB_RECORDS,
  message,
  messageField,
  optional,
  repeatedField,
  stringField,
  uint64Field,
} from '../etcd/index.ts'

/** The limits of a segment. A larger job gets its own key. */
export const MAX_SEGMENT_JOBS: number = 256
export const MAX_SEGMENT_BYTES: number = 262_144
export const MAX_PACKED_JOB_BYTES: number = 4_096
/** The limits of its jobs' distinct options. A record's number is one byte. */
export const MAX_RECORDS: number = 255
export const MAX_JOB_RECORD_BYTES: number = 512

/** The most jobs that a `take` claims as one batch. Completing them needs a compare for each, of 128 allowed. */
export const MAX_BATCH_JOBS: number = 64

export type Segment = {
  /** The cluster time of the push, or 0 if it was unknown. */
  readonly timeMs: number
  /** Each job's position in its `enqueue`, ascending. A cancelled job leaves a gap. */
  readonly positions: Uint8Array
  readonly jobs: readonly Uint8Array[]
  /** Releases before 0.8.0 skip this field, here and in a batch. */
  readonly records?: JobRecords | undefined
  /** The revision at which a delayed segment was promoted, which is its place in the queue. */
  readonly readyRevision?: number
  readonly readySub?: number
}

export type PackedJob = {
  readonly id: string
  readonly value: Uint8Array
  /** The revision at which the job's segment was created or promoted, which is its place in the queue. */
  readonly revision: number
  /** The value of `about/ID` if the job is unpacked. In a batch, it counts the running attempt. */
  readonly record?: Uint8Array | undefined
}

export type Batch = { readonly sinceMs: number; readonly jobs: readonly PackedJob[] }

type Tagged<T> = T & { readonly format: string }

const SEGMENT_FORMAT = 'segment1'
const BATCH_FORMAT = 'batch1'

type StoredJob = Omit<PackedJob, 'record'>
type StoredBatch = { readonly sinceMs: number; readonly jobs: readonly StoredJob[] }
type WithRecords<T> = Tagged<T> & { readonly records?: JobRecords }
type Promotion = Pick<Segment, 'readyRevision' | 'readySub'>
type PlainSegment = Omit<Segment, 'records' | keyof Promotion>

const SEGMENT_FIELDS = {
  format: stringField(1),
  timeMs: uint64Field(2),
  positions: bytesField(3),
  jobs: repeatedField(4, BYTES),
} as const

const PACKED_JOB: MessageCodec<StoredJob> = message('PackedJob', {
  id: stringField(1),
  value: bytesField(2),
  revision: uint64Field(3),
})

const BATCH_FIELDS = { format: stringField(1), sinceMs: uint64Field(2), jobs: repeatedField(3, PACKED_JOB) } as const
const RECORDS = { records: messageField(5, JOB_RECORDS) } as const

const SEGMENT: MessageCodec<WithRecords<PlainSegment & Promotion>> = message('Segment', {
  ...SEGMENT_FIELDS,
  ...RECORDS,
  readyRevision: optional(uint64Field(6)),
  readySub: optional(uint64Field(7)),
})
const BATCH: MessageCodec<WithRecords<StoredBatch>> = message('Batch', { ...BATCH_FIELDS, ...RECORDS })
// A malformed field must not hide what an older server sees, or the indexes of their replicas would differ.
const UNPROMOTED: MessageCodec<WithRecords<PlainSegment>> = message('Segment', { ...SEGMENT_FIELDS, ...RECORDS })
const PLAIN_SEGMENT: MessageCodec<Tagged<PlainSegment>> = message('Segment', SEGMENT_FIELDS)
const PLAIN_BATCH: MessageCodec<Tagged<StoredBatch>> = message('Batch', BATCH_FIELDS)

/** The table for jobs with these records. Equal ones must be the same object. Undefined if no job has one. */
export function tableOf(records: readonly (Uint8Array | undefined)[]): JobRecords | undefined {
  const table = [...new Set(records)].filter((record) => record !== undefined)
  if (table.length === 0) return undefined
  return {
    table,
    numbers: Uint8Array.from(records, (record) => (record === undefined ? 0 : table.indexOf(record) + 1)),
  }
}

/** The record of the job at `index`, if it has one. */
export function recordAt(records: JobRecords | undefined, index: number): Uint8Array | undefined {
  const number = records?.numbers[index] ?? 0
  return number === 0 ? undefined : records?.table[number - 1]
}

export function encodeSegment({ records, ...segment }: Segment): Uint8Array {
  return SEGMENT.encode({ ...segment, ...(records && { records }), format: SEGMENT_FORMAT })
}

export function encodeBatch({ sinceMs, jobs }: Batch): Uint8Array {
  const records = tableOf(jobs.map(({ record }) => record))
  return BATCH.encode({ sinceMs, jobs, ...(records && { records }), format: BATCH_FORMAT })
}

export function decodeSegment(bytes: Uint8Array): Segment | undefined {
  let decoded: ReturnType<typeof SEGMENT.decode> = SEGMENT.decode(bytes)
  if (!decoded.ok) decoded = UNPROMOTED.decode(bytes)
  if (!decoded.ok) decoded = PLAIN_SEGMENT.decode(bytes)
  if (!decoded.ok) return undefined
  const { format, positions, jobs } = decoded.value
  const ascends = positions.every((position, i) => i === 0 || position > (positions[i - 1] as number))
  return format === SEGMENT_FORMAT && ascends && jobs.length > 0 && jobs.length === positions.length
    ? decoded.value
    : undefined
}

export function decodeBatch(bytes: Uint8Array): Batch | undefined {
  const whole = BATCH.decode(bytes)
  const decoded = whole.ok ? whole : PLAIN_BATCH.decode(bytes)
  if (!decoded.ok) return undefined
  const { format, sinceMs, jobs } = decoded.value
  const isValid = jobs.length > 0 && jobs.length <= MAX_BATCH_JOBS && jobs.every(({ id }) => PACKED_ID.test(id))
  if (format !== BATCH_FORMAT || !isValid) return undefined
  const records = whole.ok ? whole.value.records : undefined
  if (records === undefined) return decoded.value
  return {
    sinceMs,
    jobs: jobs.map(({ id, value, revision }, i) => ({ id, value, revision, record: recordAt(records, i) })),
  }
}

/** A segment with only the jobs whose index `isKept`. */
export function filterSegment(segment: Segment, isKept: (index: number) => boolean): Segment {
  const keeps = (_item: unknown, index: number): boolean => isKept(index)
  const records = tableOf(segment.jobs.map((_job, i) => recordAt(segment.records, i)).filter(keeps))
  return {
    ...segment,
    positions: segment.positions.filter(keeps),
    jobs: segment.jobs.filter(keeps),
    records,
  }
}

/** The jobs of a segment that no worker has taken. `cursor` is the value of the cursor key. */
export function waitingJobsOf(
  name: string,
  segment: Segment,
  cursor: string | undefined,
): readonly Omit<PackedJob, 'revision'>[] {
  const { positions, jobs, timeMs, records } = segment
  return jobs
    .map((value, i) => ({ id: packedId(name, positions[i] as number, timeMs), value, record: recordAt(records, i) }))
    .slice(firstWaiting(name, segment, cursor))
}

/** A packed job's id has the form of any generated id: its segment's name, its position, and the time of its push. */
const PACKED_ID = /^\d{16}-[0-9a-f]{16}(?:-[0-9a-z]{1,11})?$/
const SEGMENT_NAME = /^\d{16}-[0-9a-f]{14}$/
const NAME_LENGTH = 31
const BATCH_NAME = /^[0-9a-f]{16}\/\S+$/
const LEASE_DIGITS = 16
/** Converting a bigint is slow, and a job's worker is named a dozen times. */
const MAX_CACHED_LEASES = 256

const hex = (value: number, digits: number): string => value.toString(16).padStart(digits, '0')

/** The time keeps names unique after a restore by value, which uses revisions a second time. */
export function segmentName(revision: number, sub: number, timeMs: number): string {
  return `${String(revision).padStart(16, '0')}-${hex(sub, 6)}${hex(timeMs % 2 ** 32, 8)}`
}

export const isSegmentName = (name: string): boolean => SEGMENT_NAME.test(name)

/** The revision and sub revision at which a packed job's id, or a segment's name, was assigned. */
export function originOf(id: Uint8Array): { readonly revision: number; readonly sub: number } {
  return { revision: Number(latin1(id, 16)), sub: Number.parseInt(latin1(id, 23, 17), 16) || 0 }
}

export function packedId(segment: string, position: number, timeMs: number): string {
  return `${segment}${hex(position, 2)}${timeMs === 0 ? '' : `-${timeMs.toString(36)}`}`
}

/** The id of another job of the same segment. */
export function siblingId(id: string, position: number): string {
  return `${id.slice(0, NAME_LENGTH)}${hex(position, 2)}${id.slice(NAME_LENGTH + 2)}`
}

/** The segment that a job would be in, and its position there. Undefined if a packed job cannot have this id. */
export function locateJob(id: string): { readonly segment: string; readonly position: number } | undefined {
  if (!PACKED_ID.test(id)) return undefined
  return { segment: id.slice(0, NAME_LENGTH), position: Number.parseInt(id.slice(NAME_LENGTH, NAME_LENGTH + 2), 16) }
}

/** The index in `segment.jobs` of the first job that no worker has taken. `cursor` is the value of the cursor key. */
export function firstWaiting(name: string, { positions }: Segment, cursor: string | undefined): number {
  const next = cursor?.startsWith(name) === true ? locateJob(cursor) : undefined
  const index = next === undefined ? 0 : positions.findIndex((position) => position >= next.position)
  return index < 0 ? positions.length : index
}

/** A lease id as it appears in the keys `held/LEASE/MARK` and `workers/LEASE`. */
export const leaseName: (lease: bigint) => string = memoizeRecent(MAX_CACHED_LEASES, (lease) =>
  BigInt.asUintN(64, lease).toString(16).padStart(LEASE_DIGITS, '0'),
)

const leaseNamed = memoizeRecent(MAX_CACHED_LEASES, (digits: string) => BigInt.asIntN(64, BigInt(`0x${digits}`)))

export const batchName = (lease: bigint, mark: string): string => `${leaseName(lease)}/${mark}`

/** Splits `LEASE/MARK`. Undefined if `name` has another form. */
export function parseBatchName(name: string): { readonly lease: bigint; readonly mark: string } | undefined {
  if (!BATCH_NAME.test(name)) return undefined
  return { lease: leaseNamed(name.slice(0, LEASE_DIGITS)), mark: name.slice(LEASE_DIGITS + 1) }
}

/** Whether a job id was generated by a client or a server, and so encodes the job's priority. */
export function isGeneratedId(id: string): boolean {
  return /^(?:[!~]\d)?\d{16}-[0-9a-f]{16}/.test(id)
}

/** The push time in a generated id, if it has one. */
export function pushedMsIn(id: string): number | undefined {
  const [, time] = /^\d{16}-[0-9a-f]{16}-([0-9a-z]{1,10})$/.exec(id) ?? []
  return time === undefined ? undefined : Number.parseInt(time, 36)
}

/**
 * Whether the servers, and not a user, have set `batched` in these fields of `QUEUE/settings`. They write that field
 * because older clients look for packed jobs only if it is there, and repeat its value in `autoBatched`.
 */
export const isAutoBatched = ({ batched, autoBatched }: Readonly<Record<string, unknown>>): boolean =>
  typeof autoBatched === 'boolean' && autoBatched === batched

const SETTING_NAMES: readonly string[] = ['paused', 'keepDone', 'keepDead', 'batched', 'autoBatched', 'flow']

/** Whether these fields of `QUEUE/settings` are a queue's, and not an application's own. */
export const areQueueSettings = (fields: Readonly<Record<string, unknown>>): boolean =>
  Object.keys(fields).every((name) => SETTING_NAMES.includes(name))

/** The sub-prefixes that grow with a queue's jobs, or with its past. */
export const GROWING_SECTIONS: readonly string[] = [
  'about',
  'bullmq',
  'claims',
  'dead',
  'done',
  'due',
  'groups',
  'held',
  'jobs',
  'later',
  'results',
  'schedules',
  'segments',
  'timetable',
  'why',
  'workers',
]
