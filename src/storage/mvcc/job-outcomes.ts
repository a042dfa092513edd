/**
 * Counts completed and failed jobs in a write, for queue metrics. A transaction finishes a job by deleting it with its
 * claim; for a retry or dead letter it also writes the job elsewhere (client/queue/key-layout.ts).
 */
import { fromLatin1, latin1, text } from '../../platform/base/index.ts'
import { isTombstone } from './version-encoding.ts'
import type { WrittenChange } from './write.ts'

export type JobOutcomes = { readonly queue: string; readonly done: number; readonly failed: number }

const CLAIMS = '/claims/'

/** Counts, per queue, the jobs that one write's `changes` complete or dead-letter. Cheap if there are none. */
export function jobOutcomesIn(changes: readonly WrittenChange[]): readonly JobOutcomes[] {
  let keys: ReadonlyMap<string, boolean> | undefined
  const ends = new Map<string, { done: number; failed: number }>()
  for (const { key, stored, before } of changes) {
    if (before === undefined || !isTombstone(stored)) continue
    const name = latin1(key)
    const at = name.indexOf(CLAIMS)
    if (at <= 0) continue
    /** Whether each changed key exists now. */
    keys ??= new Map(changes.map((one) => [latin1(one.key), !isTombstone(one.stored)]))
    const [queue, id] = [name.slice(0, at), name.slice(at + CLAIMS.length)]
    if (keys.get(`${queue}/jobs/${id}`) !== false || keys.get(`${queue}/later/${id}`) === true) continue
    const end = ends.get(queue) ?? { done: 0, failed: 0 }
    ends.set(queue, end)
    end[keys.get(`${queue}/dead/${id}`) === true ? 'failed' : 'done']++
  }
  return Array.from(ends, ([queue, end]) => ({ queue: text(fromLatin1(queue)), ...end }))
}
