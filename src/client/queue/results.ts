/**
 * Job results. If a job was pushed with `keepResult`, its completing transaction also writes `results/ID` with a TTL:
 * JSON that has the handler's result, or why it could not be kept.
 */
import { concatBytes, failure, messageOf, SkeinError, text, utf8 } from '../../platform/base/index.ts'
import { codecs } from '../base/codec.ts'
import { commitUnconditionally } from '../keys/unconditional-txn.ts'
import type { StoreCalls } from '../store-calls/store-calls.ts'
import { createWaitScope, nextChange, type ClientEnvironment, type WaitOptions } from '../base/wait-scope.ts'
import { keyIn, type Records } from './key-layout.ts'
import { isSuperseded, revisionOf } from './reused-ids.ts'
import { followUpOf, isLater, stateOf } from './state/job-state.ts'
import { runNamedBy } from './steps/format.ts'

/** The limit on a job's result as JSON. It shares a size-limited request with the application's writes. */
export const MAX_RESULT_BYTES = 262_144

export type StoredResult = { readonly result?: unknown; readonly problem?: string }

/** A result that cannot be kept does not fail the job, whose side effects have already happened. */
export function resultRecordOf(result: unknown): Uint8Array {
  const record = (stored: StoredResult): Uint8Array => utf8(JSON.stringify(stored))
  if (result === undefined) return record({})
  try {
    const json = codecs.json().encode(result)
    if (json.length > MAX_RESULT_BYTES)
      return record({ problem: `it has ${json.length} bytes, above ${MAX_RESULT_BYTES}` })
    return concatBytes([utf8('{"result":'), json, utf8('}')])
  } catch (error) {
    return record({ problem: `it is not JSON: ${messageOf(error).slice(0, 200)}` })
  }
}

export async function awaitResult(
  {
    world,
    client,
    records,
  }: { readonly world: ClientEnvironment; readonly client: StoreCalls; readonly records: Records },
  id: string,
  options: WaitOptions,
): Promise<unknown> {
  const { about, why, results, jobs, later } = records
  const job = `the job ${id} of the queue ${records.name}`
  const none = (reason: string): SkeinError => new SkeinError(failure('no-result', `${job} has no result: ${reason}`))
  /** The revision at which the job was last seen unfinished. Older records are those of an earlier job. */
  let seenAt = 0
  const scope = createWaitScope(world, `waiting for ${job}`, options)
  try {
    for (;;) {
      const places = [revisionOf(jobs, id), revisionOf(later, id), revisionOf(records.dead, id)] as const
      const reads = [about.op.get(id), why.op.get(id), results.op.get(id), ...places] as const
      const read = await scope.retry(async () => commitUnconditionally(client, reads, { signal: scope.signal }))
      const [live, dead, kept, readyAt, delayedAt, deadAt] = read.results
      const state = stateOf({
        ready: readyAt || undefined,
        later: delayedAt || undefined,
        hasRun: runNamedBy(live?.bytes) !== undefined,
      })
      // A follow-up that was pushed before this call is the latest job with the id. A later one is not awaited.
      if (seenAt === 0 && followUpOf(state) !== undefined) {
        if (live?.value.keepResult === undefined)
          throw none('it has the options of a job without keepResult, which it follows')
        scope.beforeWaiting()
        const readyRevision = await awaitFollowUp(client, records, id, read.revision, scope)
        if (readyRevision === 'cancelled') throw none('it was cancelled')
        seenAt = readyRevision
        continue
      }
      // The job that has this id now may be the successor of the awaited one.
      const hasCompleted = seenAt > 0 && (kept?.modRevision ?? 0) > seenAt
      if (state.type !== 'absent' && !hasCompleted) {
        seenAt = read.revision
        if (live?.value.keepResult === undefined) throw none('it was pushed without keepResult')
        // The job leaves this key whenever its state changes.
        const key = keyIn(isLater(state) ? later : jobs, id)
        scope.beforeWaiting()
        await nextChange(client, { key }, read.revision, scope.signal, true)
        continue
      }
      const isLatest = dead !== undefined && dead.modRevision > Math.max(seenAt, kept?.modRevision ?? 0)
      if (isLatest && !isSuperseded(deadAt, dead.modRevision))
        throw new SkeinError(
          failure('job-failed', `${job} was dead-lettered: ${dead.value.error ?? 'no error is known'}`),
        )
      if (kept === undefined || kept.modRevision <= seenAt)
        throw none('it expired, or the job was cancelled, pushed without keepResult, or completed by an older worker')
      const { result, problem } = JSON.parse(text(kept.bytes)) as StoredResult
      if (problem !== undefined) throw none(`the job completed, but ${problem}`)
      return result
    }
  } catch (error) {
    throw scope.explain(error)
  } finally {
    scope.end()
  }
}

/**
 * Resolves with the revision at which a follow-up became ready, or with 0 if the history no longer tells. Any result
 * before that is its predecessor's.
 */
async function awaitFollowUp(
  client: StoreCalls,
  { jobs, later }: Records,
  id: string,
  since: number,
  scope: ReturnType<typeof createWaitScope>,
): Promise<number | 'cancelled'> {
  const { signal } = scope
  const revision = await nextChange(client, { key: keyIn(later, id) }, since, signal, true)
  if (revision === undefined) return 0
  return scope.retry(async () => {
    try {
      const { kvs } = await client.range({ key: keyIn(jobs, id), keysOnly: true, revision }, { signal })
      return kvs[0]?.createRevision === revision ? revision : 'cancelled'
    } catch (error) {
      // `retry` would repeat this read for ever.
      if (error instanceof SkeinError && error.code === 'compacted') return 0
      throw error
    }
  })
}
