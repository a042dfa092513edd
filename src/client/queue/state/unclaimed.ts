/** The transitions that producers and operators make. Only `terminate` and `interruptRun` change a job that a worker is running. */
import type { Entry } from '../../keys/entry.ts'
import { optionalPut } from '../../keys/optional-puts.ts'
import { expected, type Operation } from '../../keys/transaction.ts'
import { promoted, replaced, withAttempts, type JobMetadata, type StoredMetadata } from '../job-metadata.ts'
import { dueKey, type Records } from '../key-layout.ts'
import { runNamedBy } from '../steps/format.ts'
import { isLater, laterValueOf, readyValueOf, type LiveState } from './job-state.ts'
import { branch, delay, exists, missing, removeJob, type JobTransition, type Writes } from './transition.ts'

/** A job's own keys, as they were read at one revision. */
export type ObservedJob = {
  readonly id: string
  /** Only a promotion needs `bytes`, so other reads leave them empty. */
  readonly state: LiveState<Pick<Entry<Uint8Array>, 'modRevision' | 'bytes'>>
  readonly about: Entry<JobMetadata> | undefined
  /** The time of its entry in `due/`, if that is known. An entry that is left behind is dropped when it is due. */
  readonly dueMs: number | undefined
  /** Deletes the steps that `about` names (`../steps/cleanup.ts`). */
  readonly owned?: Writes
}

/** Whether the job has called a step. It may have had effects, so only an explicit cancellation removes it. */
export const hasBegun = ({ state, about }: ObservedJob): boolean =>
  state.type !== 'absent' && runNamedBy(about?.bytes) !== undefined

export type NewJob = {
  readonly id: string
  readonly value: Uint8Array
  readonly metadata: JobMetadata
  /** Without options, a key only serves to store a nonce, which a role that lacks `about/` does without (STEP-12). */
  readonly metadataKey: 'required' | 'optional' | 'none'
  readonly hasCustomId: boolean
  /** For a grouped job, the operation that turns on the queue's flow control. */
  readonly control: Writes
}

/** Adds a job with a generated id and no options. */
export const addPlain = ({ jobs }: Records, id: string, value: Uint8Array): Operation<unknown> => jobs.op.put(id, value)

/** Adds a job. The guards fail if its id is in use. */
export function add(records: Records, job: NewJob, nowMs: number): JobTransition {
  const { jobs, later } = records
  const { id, value, metadata } = job
  const { atMs = nowMs } = metadata
  return {
    // Servers with automatic packing do not count a packed job as missing.
    guards: job.hasCustomId ? [missing(jobs, id), missing(later, id)] : [],
    writes: [
      ...beforeAdding(records, job),
      // The metadata goes first, so that the servers index the job once, in its final place.
      ...putMetadata(records, job),
      ...(atMs > nowMs ? delay(records, id, value, atMs) : [jobs.op.put(id, value)]),
    ],
  }
}

function putMetadata({ about }: Records, { id, metadata, metadataKey }: NewJob): Writes {
  if (metadataKey === 'none') return []
  const put = about.op.put(id, metadata)
  return [metadataKey === 'optional' ? optionalPut(put) : put]
}

function beforeAdding({ results }: Records, { id, metadata, hasCustomId, control }: NewJob): Writes {
  const mayHaveStaleResult = hasCustomId && metadata.keepResult !== undefined
  return mayHaveStaleResult ? [...control, results.op.delete(id)] : control
}

export function isUnchanged({ jobs, later, about }: Records, job: ObservedJob): JobTransition['guards'] {
  const { id, state } = job
  return [
    about.when(id).unchangedSince(job.about),
    jobs.when(id).modRevision.equals(readyValueOf(state)?.modRevision ?? 0),
    later.when(id).modRevision.equals(laterValueOf(state)?.modRevision ?? 0),
  ]
}

/** Deletes the job's entry in `due/`, unless the one for `nextMs` overwrites it. */
function dropDue({ due }: Records, { id, dueMs }: Pick<ObservedJob, 'id' | 'dueMs'>, nextMs?: number): Writes {
  if (dueMs === undefined) return []
  const key = dueKey(dueMs, id)
  return nextMs !== undefined && key === dueKey(nextMs, id) ? [] : [due.op.delete(key)]
}

export type Replacement = JobTransition & {
  /** If the new job is due, but stored as a delayed one: promotes it, given the revision of the replacement. */
  readonly promotion?: (revision: number) => JobTransition
}

/** Puts `job` in the place of `old`. Undefined if that is active or has begun, and `job` may not follow it. */
export function replace(records: Records, old: ObservedJob, job: NewJob, nowMs: number): Replacement | undefined {
  const { state } = old
  switch (state.type) {
    case 'absent':
      return add(records, job, nowMs)
    case 'waiting':
    case 'delayed':
    case 'suspended':
      return hasBegun(old) ? undefined : overwrite(records, old, job, nowMs)
    case 'active':
      return job.metadata.afterActive === true ? addFollowUp(records, job, nowMs) : undefined
    // Their ids are generated, which `replace` refuses.
    case 'in-segment':
    case 'in-batch':
      return undefined
    default:
      return state satisfies never
  }
}

function overwrite(records: Records, old: ObservedJob, job: NewJob, nowMs: number): Replacement {
  const { jobs, claims, later, about } = records
  const { id, value } = job
  const atMs = job.metadata.atMs ?? Math.floor(nowMs)
  const version = old.about?.version ?? 0
  const guards = [...isUnchanged(records, old), ...(old.state.type === 'waiting' ? [missing(claims, id)] : [])]
  const before = beforeAdding(records, job)
  if (atMs <= nowMs && isLater(old.state)) {
    const removal = [...removeJob(records, id, ['later']), ...dropDue(records, old)]
    const ready = [about.op.put(id, withAttempts(job.metadata, version, 0)), jobs.op.put(id, value)]
    return { guards, writes: [...before, ...removal, ...ready] }
  }
  // A transaction cannot delete and recreate `jobs/ID`, and a put would keep the old job's place.
  const metadata = replaced(job.metadata, version, atMs)
  const removal = [...removeJob(records, id, ['jobs']), ...dropDue(records, old, atMs)]
  const writes = [...before, ...removal, about.op.put(id, metadata), ...delay(records, id, value, atMs)]
  if (atMs > nowMs) return { guards, writes }
  const promotion = (revision: number): JobTransition => ({
    guards: [later.when(id).modRevision.equals(revision), missing(jobs, id)],
    writes: makeReady(records, { id, dueMs: atMs }, value, { value: metadata, version: version + 1 }),
  })
  return { guards, writes, promotion }
}

/** An earlier follow-up keeps its due time, so that a stream of pushes cannot postpone it for ever. */
function addFollowUp(records: Records, { id, value, metadata }: NewJob, nowMs: number): JobTransition {
  const { claims, later } = records
  const first = delay(records, id, value, metadata.atMs ?? Math.floor(nowMs))
  return {
    guards: [exists(claims, id)],
    writes: [branch(records, [exists(later, id)], [later.op.put(id, value)], first)],
  }
}

/** Gives an active job a follow-up with this due time, in place of any that it has. */
export function resetFollowUp(records: Records, job: ObservedJob, value: Uint8Array, atMs: number): Writes {
  return [...dropDue(records, job, atMs), ...delay(records, job.id, value, atMs)]
}

/** Ends the delay of a job or a follow-up. Without either, it has no writes. */
export function promote(records: Records, job: ObservedJob, nowMs: number): JobTransition {
  const { id, state } = job
  if (laterValueOf(state) === undefined) return { guards: [missing(records.later, id)], writes: [] }
  const guards = isUnchanged(records, job)
  if (isLater(state)) return { guards, writes: makeReady(records, job, state.value.bytes, job.about) }
  const atMs = Math.floor(nowMs)
  return { guards, writes: [...dropDue(records, job, atMs), records.due.op.put(dueKey(atMs, id), '')] }
}

function makeReady(
  records: Records,
  job: Pick<ObservedJob, 'id' | 'dueMs'>,
  value: Uint8Array,
  known: StoredMetadata | undefined,
): Writes {
  const { jobs, later, about } = records
  const move = [jobs.op.put(job.id, value), later.op.delete(job.id), ...dropDue(records, job)]
  return known?.value.atMs === undefined ? move : [about.op.put(job.id, promoted(known)), ...move]
}

/**
 * Removes all that waits under the job's id, except a run. The result of `removal` is whether there was anything. The server chooses
 * by the state, so one guard, for the due time, is enough, and a transaction has room for many.
 */
export function cancel(
  records: Records,
  job: ObservedJob,
): Pick<JobTransition, 'guards'> & { readonly removal: Operation<boolean> } {
  const { jobs, claims, later, about } = records
  const { id } = job
  const index = dropDue(records, job)
  const isActive = [exists(claims, id), exists(jobs, id)]
  const whole = [...removeJob(records, id, ['later', 'jobs', 'about']), ...index]
  const read: Operation<boolean>['read'] = (response) => {
    const { succeeded, responses } = expected(response, 'txn').txn
    const ofValues = responses.slice(0, succeeded ? 1 : 2)
    return ofValues.some((one) => expected(one, 'deleteRange').deleteRange.deleted > 0)
  }
  const followUp = [later.op.delete(id), ...index]
  // With `jobs/ID`, the delayed value is a follow-up. Without it, that is the run itself.
  const removal = hasBegun(job)
    ? branch(records, [exists(jobs, id)], followUp)
    : branch(records, isActive, followUp, whole)
  return { guards: [about.when(id).unchangedSince(job.about)], removal: { ...removal, read } }
}

/** Removes a job in any state, with its follow-up. Without the claim, its worker can commit nothing more. */
export function terminate(records: Records, job: ObservedJob): JobTransition {
  const removal = removeJob(records, job.id, ['later', 'jobs', 'claims', 'about'], job.owned)
  return { guards: isUnchanged(records, job), writes: [...removal, ...dropDue(records, job)] }
}

/**
 * Makes a run ready, so that a worker cancels it. That fences the worker that has it, and drops its follow-up.
 * `delayedValue` is the job's value if it is suspended.
 */
export function interruptRun(
  records: Records,
  job: ObservedJob & { readonly about: StoredMetadata },
  run: string,
  delayedValue: Uint8Array | undefined,
): JobTransition {
  const { jobs, claims, later, about } = records
  const { id, state } = job
  const { atMs: _atMs, suspension: _suspension, ...kept } = job.about.value
  const guards = isUnchanged(records, job)
  if (kept.cancellation?.run === run) return { guards, writes: [] }
  const marked = withAttempts(
    { ...kept, cancellation: { run, wasActive: state.type === 'active' } },
    job.about.version,
    0,
  )
  const ready = delayedValue === undefined ? claims.op.delete(id) : jobs.op.put(id, delayedValue)
  return { guards, writes: [about.op.put(id, marked), ready, later.op.delete(id), ...dropDue(records, job)] }
}

/** Removes the delayed job or the follow-up that an entry of `due/` names. The metadata is not a follow-up's. */
export function purgeDelayed(records: Records, id: string, dueMs: number, owned?: Writes): JobTransition {
  const { jobs, later } = records
  const removal = branch(records, [missing(jobs, id)], removeJob(records, id, ['later', 'about'], owned), [
    later.op.delete(id),
  ])
  return { guards: [exists(later, id)], writes: [...dropDue(records, { id, dueMs }), removal] }
}

/** Spares a later job with the same id. */
export function purgeWaiting(records: Records, id: string, createRevision: number, owned?: Writes): JobTransition {
  return {
    guards: [missing(records.claims, id), records.jobs.when(id).createRevision.equals(createRevision)],
    writes: removeJob(records, id, ['jobs', 'about'], owned),
  }
}
