/**
 * Counts completed and failed jobs in a write, for queue metrics. A transaction finishes a job by deleting it with its
 * claim; for a retry or dead letter it also writes the job elsewhere (client/queue/key-layout.ts). A packed
 * job is completed if it leaves its batch without getting its own key.
 */
import { fromLatin1, latin1, text } from '../../../platform/base/index.ts'
import { isTombstone } from '../version-encoding.ts'
import { mayBeStep, queueOfFailedStep, recordsFailure } from './failed-attempts.ts'
import { storedBatch } from './stored-jobs.ts'
import type { WrittenChange } from '../write.ts'

export type JobOutcomes = {
  readonly queue: string
  readonly done: number
  /** Dead-lettered jobs. */
  readonly failed: number
  /** Of jobs and of steps, with those that dead-letter a job. */
  readonly failedAttempts: number
}
type Outcome = Exclude<keyof JobOutcomes, 'queue'>

const NONE: readonly JobOutcomes[] = []
const CLAIMS = '/claims/'
const HELD = /^(.+?)\/held\/[0-9a-f]{16}\//s

/** Counts, per queue, the jobs that one write's `changes` complete or fail. Cheap if there are none. */
export function jobOutcomesIn(changes: readonly WrittenChange[]): readonly JobOutcomes[] {
  if (!changes.some(mayEndJob) && !changes.some(mayBeStep)) return NONE
  let keys: ReadonlyMap<string, WrittenChange> | undefined
  const ends = new Map<string, Record<Outcome, number>>()
  const changeOf = (key: string): WrittenChange | undefined =>
    (keys ??= new Map(changes.map((one) => [latin1(one.key), one]))).get(key)
  /** Whether a key exists now. Undefined if this write did not change it. */
  const exists = (key: string): boolean | undefined => {
    const change = changeOf(key)
    return change && !isTombstone(change.stored)
  }
  const count = (queue: string, outcome: Outcome): void => {
    const end = ends.get(queue) ?? { done: 0, failed: 0, failedAttempts: 0 }
    ends.set(queue, end)
    end[outcome]++
  }
  for (const { key, stored, before } of changes.filter(mayEndJob)) {
    const name = latin1(key)
    const [, batched] = HELD.exec(name) ?? []
    if (batched !== undefined) {
      const left = new Set(idsIn(stored))
      for (const id of idsIn(before))
        if (!left.has(id) && exists(`${batched}/jobs/${id}`) !== true) count(batched, 'done')
    }
    const at = name.indexOf(CLAIMS)
    if (at <= 0 || !isTombstone(stored)) continue
    const [queue, id] = [name.slice(0, at), name.slice(at + CLAIMS.length)]
    const isDead = exists(`${queue}/dead/${id}`) === true
    const metadata = changeOf(`${queue}/about/${id}`)
    if (isDead || (metadata !== undefined && recordsFailure(metadata))) count(queue, 'failedAttempts')
    if (exists(`${queue}/jobs/${id}`) !== false || exists(`${queue}/later/${id}`) === true) continue
    count(queue, isDead ? 'failed' : 'done')
  }
  for (const queue of changes.filter(mayBeStep).map(queueOfFailedStep))
    if (queue !== undefined) count(queue, 'failedAttempts')
  return Array.from(ends, ([queue, end]) => ({ queue: text(fromLatin1(queue)), ...end }))
}

function mayEndJob(change: WrittenChange): change is WrittenChange & { readonly before: Uint8Array } {
  const { key, stored, before } = change
  return before !== undefined && !isTombstone(before) && (isTombstone(stored) || mayBeBatch(key))
}

/** A quick test for `/h`, which spares most puts the conversion of their key to text. */
function mayBeBatch(key: Uint8Array): boolean {
  for (let at = 1; at < key.length; at++) if (key[at] === 0x68 && key[at - 1] === 0x2f) return true
  return false
}

function idsIn(stored: Uint8Array): readonly string[] {
  return isTombstone(stored) ? [] : (storedBatch(stored)?.jobs.map(({ id }) => id) ?? [])
}
