/**
 * Keeps an application's keys out of the sections whose keys a queue runs and deletes. It works like a foreign key
 * constraint, so it holds for every writer, and clients of 0.11.0 satisfy it: a job has a generated id, or its metadata.
 *
 * Once a queue is guarded, a put that would create any other key there is rejected. A queue whose backfill finds one
 * under `jobs/` is not registered, so no worker takes it.
 */
import { concatBytes, excerpt, failure, latin1, text, utf8, type Failure } from '../../../platform/base/index.ts'
import { isGeneratedId, isJobMetadata, jsonObjectIn } from '../../../protocol/wire/index.ts'
import { storedValue } from '../version-encoding.ts'
import { sectionKey, type QueueKey, type Section } from './indexed-queue.ts'

/** A key's newest version, unless that is a tombstone. */
type LiveVersionOf = (key: Uint8Array) => Uint8Array | undefined

/** The BullMQ back end keeps a job's metadata in its value. */
const BULLMQ_MARKER = utf8('bullmq/last-id')
/** A dead job that has made way for a later one with its id. */
const RENAMED = /~\d+$/

export function isForeign({ queue, section, id }: QueueKey, hasLease: boolean, live: LiveVersionOf): boolean {
  if (section !== 'jobs' && section !== 'later' && section !== 'dead' && section !== 'claims') return false
  // Under `jobs/` that is a lock, which no worker takes.
  if (hasLease && (section === 'claims' || section === 'jobs')) return false
  if (section !== 'claims' && isGeneratedId(latin1(id))) return false
  const beside = (other: Section): Uint8Array | undefined => live(sectionKey(queue.prefix, other, id))
  if (section === 'dead' && (beside('why') !== undefined || RENAMED.test(latin1(id)))) return false
  // The follow-up of an active job has no metadata yet.
  if (section === 'later' && beside('jobs') !== undefined) return false
  const about = section === 'jobs' || section === 'later' ? beside('about') : undefined
  if (about !== undefined && isJobMetadata(jsonObjectIn(storedValue(about)))) return false
  return live(concatBytes([queue.prefix, BULLMQ_MARKER])) === undefined
}

const nameOf = ({ queue }: QueueKey): string => excerpt(text(queue.prefix.subarray(0, -1)))
const keyOf = ({ queue, section, id }: QueueKey): string => excerpt(text(sectionKey(queue.prefix, section, id)))

export function foreignPut(found: QueueKey): Failure {
  const remedy = 'use another prefix, or push jobs with a client of 0.11.0 or newer whose role covers the whole queue'
  return failure('invalid-request', `the key ${keyOf(found)} belongs to the queue ${nameOf(found)}: ${remedy}`)
}

export function foreignJob(found: QueueKey): Failure {
  const problem = `the queue ${nameOf(found)} would run and delete the key ${keyOf(found)}, which no push has marked as a job`
  const remedy = 'give the queue another name, or if that key is a job, push it again with its id and replace: true'
  return failure('invalid-request', `${problem}: ${remedy}`)
}
