/** Reads and writes a queue's keys inside a transaction. The layout is in client/queue/key-layout.ts. */
import { concatBytes, failure, text, utf8, type Failure } from '../../../platform/base/index.ts'
import { PUT_DEFAULTS } from '../../../protocol/etcd/index.ts'
import type { PackedJob } from '../../../protocol/wire/index.ts'
import { firstRecord } from './job-record.ts'
import { keyFits } from '../key-layout.ts'
import { sectionKey, type IndexedQueue } from './indexed-queue.ts'
import type { QueueIndex } from './queue-index.ts'
import { isTombstone } from '../version-encoding.ts'
import type { Write } from '../write.ts'

/** A write on an indexed queue. */
export type QueueWrite = { readonly write: Write; readonly queues: QueueIndex; readonly queue: IndexedQueue }

export type TakeContext = QueueWrite & { readonly timeMs: number }

/** An unclaimed job, with its metadata record (`about/ID`) if it has one. */
export type ReadyJob = { readonly id: Uint8Array; readonly job: Uint8Array; readonly about: Uint8Array | undefined }

/** A job that a client with a skewed clock promoted before `atMs`. */
export type EarlyJob = ReadyJob & { readonly atMs: number }

/** A write on a queue that need not be indexed. Older servers skip the records of packed jobs, so older commands must too. */
export type PackedWrite = Omit<QueueWrite, 'queue'> & { readonly queue: Queue; readonly withRecords: boolean }

/** A queue that need not be indexed. `prefix` is its name and a slash. */
export type Queue = Pick<IndexedQueue, 'prefix'>

type QueueSection =
  | 'jobs'
  | 'claims'
  | 'later'
  | 'due'
  | 'about'
  | 'segments'
  | 'held'
  | 'workers'
  | 'groups'
  | 'dead'
  | 'why'

const CURSOR = utf8('cursor')

export const queueNamed = (name: Uint8Array): Queue => ({ prefix: concatBytes([name, utf8('/')]) })

export function keyOf({ prefix }: Queue, section: QueueSection, id: Uint8Array | string): Uint8Array {
  return sectionKey(prefix, section, typeof id === 'string' ? utf8(id) : id)
}

export const settingsKey = ({ prefix }: Queue): Uint8Array => concatBytes([prefix, utf8('settings')])

export const cursorKey = ({ prefix }: Queue): Uint8Array => concatBytes([prefix, CURSOR])

/** A key's current version, including this transaction's changes. Undefined if the key does not exist. */
export function live(write: Write, key: Uint8Array): Uint8Array | undefined {
  const stored = keyFits(key) ? write.newest(key) : undefined
  return stored === undefined || isTombstone(stored) ? undefined : stored
}

/**
 * Gives a packed job its own keys, backdated so that it keeps its place. Returns false if a job with this id exists: a
 * producer pushed it with that id, which makes the two duplicates.
 */
export function unpackJob(write: Write, queue: Queue, { id, value, revision, record }: PackedJob): boolean {
  const key = keyOf(queue, 'jobs', id)
  // A batch may come from a backup of another cluster, whose revisions were higher.
  const createdAt = Math.max(1, Math.min(revision, write.next.main))
  if (live(write, key) !== undefined) return false
  if (record !== undefined) {
    const about = keyOf(queue, 'about', id)
    if (live(write, about) === undefined && !write.hasChanged(about))
      write.put({ ...PUT_DEFAULTS, key: about, value: record })
  }
  return write.put({ ...PUT_DEFAULTS, key, value }, createdAt).ok
}

/** Counts the attempt of a lost worker, unless the job has an `about/ID` record, whose version already counted it. */
export function recordLostAttempt(write: Write, queues: QueueIndex, queue: Queue, id: Uint8Array | string): void {
  const key = keyOf(queue, 'about', id)
  if (live(write, key) === undefined && !write.hasChanged(key))
    write.put({ ...PUT_DEFAULTS, key, value: firstRecord(queues.defaults(queue)) })
}

export function changedTwice(key: Uint8Array): Failure {
  return failure('invalid-request', `the transaction changes the key ${text(key)} twice`, { etcd: 'ErrDuplicateKey' })
}
