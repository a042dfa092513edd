/**
 * Keeps an application's keys out of the sections whose keys a queue runs and deletes. It works like a foreign key
 * constraint, so it holds for every writer: a job has a generated id, or its metadata.
 *
 * Once a queue is guarded, a put that would create any other key there is rejected. A queue whose backfill finds one
 * under `jobs/` is not registered, so no worker takes it.
 */
import { concatBytes, EMPTY, excerpt, failure, latin1, startsWith, text, utf8 } from '../../../platform/base/index.ts'
import type { Failure } from '../../../platform/base/index.ts'
import type { PutRequest } from '../../../protocol/etcd/index.ts'
import { isGeneratedId, isJobMetadata, jsonObjectIn } from '../../../protocol/wire/index.ts'
import { keyFits } from '../key-layout.ts'
import type { Work } from '../time-slice.ts'
import { storedLease, storedValue } from '../version-encoding.ts'
import { backfillRange, type Backfill } from './backfill.ts'
import { sectionKey, type IndexedQueue, type QueueKey, type Section } from './indexed-queue.ts'
import { liveOf } from './stored-jobs.ts'

/** What this file needs of the queues' index. */
type QueueLookups = {
  visitQueuesOf(key: Uint8Array, visit: (found: QueueKey) => void): void
  live(key: Uint8Array): Uint8Array | undefined
}

/** The BullMQ back end keeps a job's metadata in its value. */
const BULLMQ_MARKER = utf8('bullmq/last-id')
/** A dead job that has made way for a later one with its id. */
const RENAMED = /~\d+$/

/** The error if a client's put creates a foreign key. In a transaction, call it after the last change. */
export function checkQueuePut(
  queues: QueueLookups,
  write: { earlier(key: Uint8Array): Uint8Array | undefined },
  { key, lease }: PutRequest,
): Failure | undefined {
  let problem: Failure | undefined
  queues.visitQueuesOf(key, (found) => {
    if (isForeign(queues, found, lease !== 0n) && keyFits(key) && liveOf(write.earlier(key)) === undefined)
      problem ??= foreignPut(found)
  })
  return problem
}

/** The error if the next step of a queue's backfill would index a foreign key as a job. */
export function* checkBackfill(
  queues: QueueLookups,
  queue: IndexedQueue,
  source: Omit<Backfill, 'onKey'>,
): Work<Failure | undefined> {
  const { prefix, restFrom, isGuarded } = queue
  if (!isGuarded || restFrom === undefined) return undefined
  const jobsPrefix = sectionKey(prefix, 'jobs', EMPTY)
  let problem: Failure | undefined
  const onKey = (key: Uint8Array, stored: Uint8Array): void => {
    const found = { queue, section: 'jobs', id: key.slice(jobsPrefix.length) } as const
    const isJob = startsWith(key, jobsPrefix) && found.id.length > 0
    if (isJob && isForeign(queues, found, storedLease(stored) !== 0n)) problem ??= foreignJob(found)
  }
  yield* backfillRange(restFrom, concatBytes([prefix, utf8('jobs0')]), { ...source, onKey })
  return problem
}

function isForeign(queues: QueueLookups, { queue, section, id }: QueueKey, hasLease: boolean): boolean {
  if (!queue.isGuarded) return false
  if (section !== 'jobs' && section !== 'later' && section !== 'dead' && section !== 'claims') return false
  // Under `jobs/` that is a lock, which no worker takes.
  if (hasLease && (section === 'claims' || section === 'jobs')) return false
  if (section !== 'claims' && isGeneratedId(latin1(id))) return false
  const beside = (other: Section): Uint8Array | undefined => queues.live(sectionKey(queue.prefix, other, id))
  if (section === 'dead' && (beside('why') !== undefined || RENAMED.test(latin1(id)))) return false
  // The follow-up of an active job has no metadata yet.
  if (section === 'later' && beside('jobs') !== undefined) return false
  const about = section === 'jobs' || section === 'later' ? beside('about') : undefined
  if (about !== undefined && isJobMetadata(jsonObjectIn(storedValue(about)))) return false
  return queues.live(concatBytes([queue.prefix, BULLMQ_MARKER])) === undefined
}

const nameOf = ({ queue }: QueueKey): string => excerpt(text(queue.prefix.subarray(0, -1)))
const keyOf = ({ queue, section, id }: QueueKey): string => excerpt(text(sectionKey(queue.prefix, section, id)))

function foreignPut(found: QueueKey): Failure {
  const remedy = 'use another prefix, or push jobs as a user whose role covers the whole queue'
  return failure('invalid-request', `the key ${keyOf(found)} belongs to the queue ${nameOf(found)}: ${remedy}`)
}

function foreignJob(found: QueueKey): Failure {
  const problem = `the queue ${nameOf(found)} would run and delete the key ${keyOf(found)}, which no push has marked as a job`
  const remedy = 'give the queue another name, or if that key is a job, push it again with its id and replace: true'
  return failure('invalid-request', `${problem}: ${remedy}`)
}
