/** Reads what a transition needs to know of one job. */
import { EMPTY } from '../../../platform/base/index.ts'
import type { Operation } from '../../keys/transaction.ts'
import type { CallOptions } from '../../rpc/index.ts'
import type { View } from '../../watches/view-types.ts'
import { readDueKey } from '../key-layout.ts'
import { revisionOf } from '../reused-ids.ts'
import { hasCode } from '../session.ts'
import { isLater, laterValueOf, stateOf } from '../state/job-state.ts'
import type { ObservedJob } from '../state/unclaimed.ts'
import { runNamedBy } from '../steps/format.ts'
import { sectionPages, type IndexReader } from './from-index.ts'

type ObservedKey = { readonly modRevision: number; readonly bytes: Uint8Array } | undefined

/** Bounds the search for an entry of `due/`. A debounced job is due soon, and so among the first. */
export const MAX_DUE_SEARCHED: number = 4_096

function withoutValue<T>(view: View<T>, id: string): Operation<ObservedKey> {
  const { read, ...reading } = revisionOf(view, id)
  const keyOf = (modRevision: number): ObservedKey => (modRevision === 0 ? undefined : { modRevision, bytes: EMPTY })
  return { ...reading, read: (response) => keyOf(read(response)) }
}

/**
 * Reads a job's own keys, so a packed job is absent. A promotion needs the delayed value, but not the claim, which its
 * role may not cover.
 */
export function observe({ client, records }: IndexReader, id: string, purpose?: 'promotion'): Operation<ObservedJob> {
  const { jobs, claims, later, about } = records
  const rest: readonly Operation<ObservedKey>[] =
    purpose === 'promotion' ? [later.op.get(id)] : [withoutValue(later, id), withoutValue(claims, id)]
  const { read, ...reading } = client
    .txn()
    .do(about.op.get(id), withoutValue(jobs, id), ...rest)
    .nested()
  return {
    ...reading,
    read(response) {
      const outcome = read(response)
      const [known, ready, delayed, claim] = outcome.succeeded ? outcome.results : []
      const state = stateOf({
        ready,
        later: delayed,
        isClaimed: claim !== undefined,
        hasRun: runNamedBy(known?.bytes) !== undefined,
      })
      return { id, state, about: known, dueMs: isLater(state) ? known?.value.atMs : undefined }
    },
  }
}

export async function withDueTime(host: IndexReader, job: ObservedJob, options?: CallOptions): Promise<ObservedJob> {
  if (job.dueMs !== undefined || laterValueOf(job.state) === undefined) return job
  return { ...job, dueMs: await findDueMs(host, job.id, options) }
}

/** Only `due/` has the time of a follow-up, and of the delayed job that it becomes. */
export async function findDueMs(host: IndexReader, id: string, options?: CallOptions): Promise<number | undefined> {
  let searched = 0
  try {
    for await (const page of sectionPages(host, 'due', MAX_DUE_SEARCHED, options)) {
      const found = page.map(({ key }) => readDueKey(key)).find((entry) => entry.id === id)
      searched += page.length
      if (found !== undefined || searched >= MAX_DUE_SEARCHED) return found?.atMs
    }
  } catch (error) {
    if (!hasCode(error, 'permission-denied')) throw error
  }
  return undefined
}
