/** The transaction operations of batched queues, which only Skein's call `Do` accepts (docs/internals/queues.md). */
import type { MessageCodec } from './protobuf-message.ts'
import {
  boolField,
  BYTES,
  bytesField,
  enumField,
  INT64,
  int64Field,
  message,
  messageField,
  optional,
  repeatedField,
  STRING,
  stringField,
} from './protobuf-message.ts'

/** The options of several jobs, each distinct record once. */
export type JobRecords = {
  /** Values of `about/ID`. */
  readonly table: readonly Uint8Array[]
  /** For each job, the number of its record from 1, or 0 if it has none. */
  readonly numbers: Uint8Array
}

/** Appends jobs to a queue, as one segment. @internal */
export type EnqueueRequest = {
  /** The queue's name. */
  readonly queue: Uint8Array
  /** The jobs' values. */
  readonly jobs: readonly Uint8Array[]
  /** The jobs' retry options, and their due time or their groups. Absent if no job has any. @internal */
  readonly records?: JobRecords
  /** The producer's time, which dates the jobs while the servers know no cluster time. @internal */
  readonly timeMs?: number
}

/** The response to an `EnqueueRequest`. @internal */
export type EnqueueResponse = {
  /** The first job's id. The others follow from it, which keeps the response small enough to cache for retries. */
  readonly firstId: string
  /** Whether the jobs were packed because the queue is set to `batched`. */
  readonly isBatched: boolean
  /** Whether they were packed automatically. If neither holds, each job got its own key. @internal */
  readonly isAutomatic?: boolean
}

export const PACKED_ACTION = {
  /** Counts the packed jobs, or with an id the waiting ones ahead of it. Writes nothing. */
  count: 0,
  /** Removes the jobs `ids` of `batch`, even if they were unpacked meanwhile. Fence it with their `held` compares. */
  complete: 1,
  /** Gives the jobs `ids` of `batch` their own keys. The worker keeps its claims. */
  unpack: 2,
  /** Requeues all jobs of `batch` without counting an attempt. */
  release: 3,
  /** Removes one waiting job from its segment. */
  cancel: 4,
  /** Unpacks some jobs of a queue that is no longer batched. Repeat it until `isChanged` is false. */
  unbatch: 5,
  /** Does nothing. A transaction with it is rejected below the feature level of these operations. */
  check: 6,
  /** Turns on the queue's flow control. Fails if the application has keys of its own under `groups/`. */
  control: 7,
  /** Lists the groups with the most jobs. Writes nothing. */
  groups: 8,
  /** Alone in a transaction, builds more of the queue's index. In any other, only requires the feature level `jobOrder`. */
  index: 9,
  /** Reads a page of job ids from the index. Writes nothing. */
  list: 10,
  /** Tells when revisions were written. Writes nothing. */
  times: 11,
  /** Reads the number of jobs in each state, and the age of the oldest waiting one, from the index. Writes nothing. */
  summary: 12,
  /** Lists the indexed queues from the key `queue` up to the key `query.after`, as in a range. Writes nothing. */
  queues: 13,
  /** Gives one job of a delayed segment its own keys. */
  extract: 14,
} as const

/**
 * The jobs that the action `list` reads: waiting ones in run order, and finished ones newest first. The
 * lists from `claims` to `due` are the live keys of that section, in key order. With `ids`, `held` has only their batches.
 * `lastWaiting` and `oldestDead` start at the other end. The former omits packed and grouped jobs. The lists from `lastDue` on
 * have `TIME-ID` in place of an id, and `completed` and `parents` are those of the BullMQ back end.
 */
export const JOB_LIST = {
  waiting: 0,
  dead: 1,
  done: 2,
  claims: 3,
  held: 4,
  workers: 5,
  due: 6,
  lastWaiting: 7,
  oldestDead: 8,
  lastDue: 9,
  completed: 10,
  lastCompleted: 11,
  parents: 12,
  lastParents: 13,
} as const

/** In the lists of waiting jobs, the position between those of priority 0 and those of a lower one. */
export const BEFORE_LOW_PRIORITIES: Uint8Array = Uint8Array.of(10)

/** The name of the counter of a BullMQ queue's waiting jobs with this priority, or with any but 0. */
export const priorityCounter = (priority: number | 'any'): string => `priority/${priority}`

export const isReadOnlyAction = (action: number): boolean =>
  action === PACKED_ACTION.count ||
  action === PACKED_ACTION.groups ||
  action === PACKED_ACTION.list ||
  action === PACKED_ACTION.times ||
  action === PACKED_ACTION.summary ||
  action === PACKED_ACTION.queues

/** Acts on packed jobs: those in a segment, or in a worker's batch. @internal */
export type PackedRequest = {
  /** The queue's name. */
  readonly queue: Uint8Array
  /** One of `PACKED_ACTION`. */
  readonly action: number
  /** `LEASE/MARK` of the `take` that claimed the jobs. */
  readonly batch: string
  /** The ids of the jobs to act on. */
  readonly ids: readonly string[]
  /** The arguments of the actions `list` and `times`. @internal */
  readonly query?: JobQuery
}

/** What the actions `list` and `times` read. */
export type JobQuery = {
  /** One of `JOB_LIST`. */
  readonly list: number
  /** The `next` of the previous page. Empty for the first. */
  readonly after: Uint8Array
  /** The most jobs of the page. */
  readonly limit: number
  /** For the action `times`, the revisions to date. */
  readonly revisions: readonly number[]
  /** For the action `summary`, counters of the BullMQ back end: prefixes under `bullmq/`, or those of priorities. */
  readonly counters?: readonly Uint8Array[]
}

/** The response to a `JobQuery`. */
export type JobPage = {
  /** False if the action `index` must run first. */
  readonly isIndexed: boolean
  /** The jobs' ids. */
  readonly ids: readonly Uint8Array[]
  /** The position after this page. Empty if it is the last. */
  readonly next: Uint8Array
  /** For the action `times`, the cluster time of each revision, or 0 if it is unknown. */
  readonly timesMs: readonly number[]
  /** For the list of a section, its keys as encoded `KeyValue`s. */
  readonly kvs: readonly Uint8Array[]
  /** For the action `queues`. */
  readonly queues: readonly IndexedName[]
}

/** A queue whose index is complete. An empty one has no jobs, schedules or workers. */
export type IndexedName = {
  readonly name: Uint8Array
  readonly isEmpty: boolean
  /** True only if no key under its prefix can be another queue's, except in its own sections. */
  readonly isAlone: boolean
  /** True only if no key lies between the prefixes of the previous queue of the page and this one. */
  readonly isAdjacent: boolean
}

/** The response to the action `summary`. */
export type QueueSummary = Readonly<Record<'waiting' | 'active' | 'delayed' | 'dead' | 'done', number>> & {
  /** When the oldest waiting job was pushed. 0 if there is none, or the servers have not dated its push yet. */
  readonly oldestMs: number
  /** The values of the query's `counters`. */
  readonly counters?: readonly number[]
}

/** A group's jobs by state. `slots` counts those that have started, and `readyWithSlot` those of them that are ready again. */
export type GroupSummary = {
  /** The group's name. */
  readonly name: string
  /** The number of jobs that are ready to run. */
  readonly ready: number
  /** The number of ready jobs that have started before. */
  readonly readyWithSlot: number
  /** The number of jobs that workers hold. */
  readonly claimed: number
  /** The number of delayed jobs. */
  readonly delayed: number
  /** The number of unfinished jobs that have started. */
  readonly slots: number
  /** The cluster time from which the group's rate allows another start. */
  readonly nextStartMs: number
}

/** The response to a `PackedRequest`. @internal */
export type PackedResponse = {
  /** Whether the action changed anything. */
  readonly isChanged: boolean
  /** For a count, the number of waiting jobs. */
  readonly waiting: number
  /** For a count, the number of jobs that workers hold. */
  readonly held: number
  /** For a count, the number of jobs in delayed segments. @internal */
  readonly delayed?: number
  /** For the action `groups`: the largest groups, the number of all, and when the queue's rate allows another start. */
  readonly groups: readonly GroupSummary[]
  /** For the action `groups`, the number of all groups. */
  readonly groupCount?: number
  /** For the action `groups`, the cluster time from which the queue's rate allows another start. */
  readonly nextStartMs?: number
  /** The response to a `query`. @internal */
  readonly page?: JobPage
  /** For the action `summary`. Absent if the action `index` must run first. @internal */
  readonly summary?: QueueSummary
}

// Replicas that skipped an unknown field would diverge from those that know it.
const STRICT = { refusesUnknown: true } as const

export const JOB_RECORDS: MessageCodec<JobRecords> = message(
  'JobRecords',
  { table: repeatedField(1, BYTES), numbers: bytesField(2) },
  STRICT,
)

export const ENQUEUE_REQUEST: MessageCodec<EnqueueRequest> = message(
  'EnqueueRequest',
  {
    queue: bytesField(1),
    jobs: repeatedField(2, BYTES),
    records: messageField(3, JOB_RECORDS),
    timeMs: optional(int64Field(4)),
  },
  STRICT,
)

export const ENQUEUE_RESPONSE: MessageCodec<EnqueueResponse> = message('EnqueueResponse', {
  firstId: stringField(1),
  isBatched: boolField(2),
  isAutomatic: optional(boolField(3)),
})

const JOB_QUERY: MessageCodec<JobQuery> = message(
  'JobQuery',
  {
    list: enumField(1),
    after: bytesField(2),
    limit: int64Field(3),
    revisions: repeatedField(4, INT64),
    counters: repeatedField(5, BYTES),
  },
  STRICT,
)

const INDEXED_NAME: MessageCodec<IndexedName> = message('IndexedName', {
  name: bytesField(1),
  isEmpty: boolField(2),
  isAlone: boolField(3),
  isAdjacent: boolField(4),
})

const QUEUE_SUMMARY: MessageCodec<QueueSummary> = message('QueueSummary', {
  waiting: int64Field(1),
  active: int64Field(2),
  delayed: int64Field(3),
  dead: int64Field(4),
  done: int64Field(5),
  oldestMs: int64Field(6),
  counters: repeatedField(7, INT64),
})

const JOB_PAGE: MessageCodec<JobPage> = message('JobPage', {
  isIndexed: boolField(1),
  ids: repeatedField(2, BYTES),
  next: bytesField(3),
  timesMs: repeatedField(4, INT64),
  kvs: repeatedField(5, BYTES),
  queues: repeatedField(6, INDEXED_NAME),
})

export const PACKED_REQUEST: MessageCodec<PackedRequest> = message(
  'PackedRequest',
  {
    queue: bytesField(1),
    action: enumField(2),
    batch: stringField(3),
    ids: repeatedField(4, STRING),
    query: messageField(5, JOB_QUERY),
  },
  STRICT,
)

const GROUP_SUMMARY: MessageCodec<GroupSummary> = message('GroupSummary', {
  name: stringField(1),
  ready: int64Field(2),
  readyWithSlot: int64Field(3),
  claimed: int64Field(4),
  delayed: int64Field(5),
  slots: int64Field(6),
  nextStartMs: int64Field(7),
})

export const PACKED_RESPONSE: MessageCodec<PackedResponse> = message('PackedResponse', {
  isChanged: boolField(1),
  waiting: int64Field(2),
  held: int64Field(3),
  groups: repeatedField(4, GROUP_SUMMARY),
  groupCount: optional(int64Field(5)),
  nextStartMs: optional(int64Field(6)),
  page: messageField(7, JOB_PAGE),
  summary: messageField(8, QUEUE_SUMMARY),
  delayed: optional(int64Field(9)),
})
