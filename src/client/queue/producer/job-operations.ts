/**
 * `queue.op`. A transaction's operations on one job are planned together: the commit reads the job, plays them in order
 * (`job-sequence.ts`), and makes the one change that leads to the same end.
 */
import { latin1, refuse } from '../../../platform/base/index.ts'
import { isGeneratedId } from '../../../protocol/wire/index.ts'
import type { RequestOp } from '../../../protocol/etcd/index.ts'
import { inMilliseconds } from '../../base/durations.ts'
import type { OperationSubject } from '../../keys/operation.ts'
import type { Comparison, Operation } from '../../keys/transaction.ts'
import { commitUnconditionally } from '../../keys/unconditional-txn.ts'
import { isResultUnread } from '../../keys/unread-results.ts'
import type { CallOptions } from '../../rpc/index.ts'
import { observe, withDueTime } from '../inspection/observe-job.ts'
import { keyIn, type Records } from '../key-layout.ts'
import { hasCode } from '../session.ts'
import { followUpOf, isLater } from '../state/job-state.ts'
import { branch, exists, missing, placeholder } from '../state/transition.ts'
import { hasBegun, isUnchanged, resetFollowUp, type ObservedJob } from '../state/unclaimed.ts'
import { wake } from '../state/wake.ts'
import { wakeOperation } from '../steps/wake.ts'
import { cancelOperation, stillActiveError, uncancellableError } from './cancel.ts'
import { datedPush, inClusterTime } from './due-time.ts'
import { NO_JOB, runSequence, type JobCall, type PushCall, type SequenceState } from './job-sequence.ts'
import { promoteOperation } from './promote.ts'
import type { PushOutcome, PushTimes, SinglePushOptions } from './push-options.ts'
import type { Pusher } from './push.ts'
import { activeJobError, replaceOperation } from './replace.ts'

export type JobOperationHost = Parameters<typeof replaceOperation>[0] & { readonly pusher: Pusher }

type JobSubject = OperationSubject & {
  readonly call: JobCall
  /** Converts an outcome to the operation's result. */
  readonly present: (outcome: unknown) => unknown
  /** Builds the operation for another call on the same job. */
  readonly operationOf: (call: JobCall) => Operation<unknown>
}

type SequencePlan = { readonly guards: readonly Comparison[]; readonly change: Operation<unknown> | undefined }

const subjectName = ({ space, jobs }: Records, id: string): string => JSON.stringify([space, latin1(keyIn(jobs, id))])
const subjectOf = ({ subject }: Operation<unknown>): JobSubject => subject as JobSubject

export function pushOperation(
  host: JobOperationHost,
  value: Uint8Array,
  given: SinglePushOptions & { readonly withOutcome?: boolean },
): Operation<unknown> {
  const options = inMilliseconds(given)
  const call = { type: 'push', value, options } as const
  const { id } = options
  const push = plainPush(host, call)
  const present = (outcome: unknown): unknown => (options.withOutcome === true ? outcome : (outcome as PushOutcome).id)
  const operation = { ...push, read: (response: Parameters<typeof push.read>[0]) => present(push.read(response)) }
  return id === undefined ? operation : withSubject(host, id, operation, { call, present })
}

export function changeOperation(
  host: JobOperationHost,
  type: 'cancel' | 'promote' | 'wake',
  id: string,
): Operation<boolean> {
  const operation = { cancel: cancelOperation, promote: promoteOperation, wake: wakeOperation }[type](host, id)
  return withSubject(host, id, operation, { call: { type }, present: (outcome) => outcome })
}

/** A completion ends its job first, so of its operations on that id only the push that they leave is needed. */
export function withoutRedundantOwn(
  records: Records,
  id: string,
  operations: readonly Operation<unknown>[],
  nowMs: number,
): readonly Operation<unknown>[] {
  if (operations.length < 2) return operations
  const name = subjectName(records, id)
  const own = operations.filter(({ subject }) => subject?.name === name).map(subjectOf)
  if (own.length < 2) return operations
  const calls = own.map(({ call }) => call)
  const { job } = runSequence(NO_JOB, calls, nowMs).state
  const others = operations.filter(({ subject }) => subject?.name !== name)
  return typeof job === 'object' ? [...others, (own[0] as JobSubject).operationOf(job)] : others
}

function plainPush(host: JobOperationHost, { value, options }: PushCall): Operation<PushOutcome> {
  const { time, pusher } = host
  if (options.replace === true) return replaceOperation(host, value, options)
  return datedPush(time, pusher, value, options)
}

function withSubject<R>(
  host: JobOperationHost,
  id: string,
  operation: Operation<R>,
  own: Pick<JobSubject, 'call' | 'present'>,
): Operation<R> {
  const subject: JobSubject = {
    ...own,
    name: subjectName(host.records, id),
    combine: (operations) => combine(host, id, operations),
    operationOf: (call) => (call.type === 'push' ? plainPush(host, call) : changeOperation(host, call.type, id)),
  }
  return { ...operation, subject }
}

function combine(
  host: JobOperationHost,
  id: string,
  operations: readonly Operation<unknown>[],
): readonly Operation<unknown>[] {
  const subjects = operations.map(subjectOf)
  const calls = subjects.map(({ call }) => call)
  const nothing = (read: () => unknown): Operation<unknown> => ({ ...branch(host.records, [], []), read })
  // Whatever the job's state, only the first can add it. So these need no read.
  if (calls.every((call) => call.type === 'push' && call.options.replace !== true)) {
    const { subject: _subject, ...first } = operations[0] as Operation<unknown>
    return subjects.map(({ present }, i) => (i === 0 ? first : nothing(() => present({ id, isNew: false }))))
  }
  // It may be packed, where only a cancellation reaches it, and no push can replace it.
  if (isGeneratedId(id)) return operations
  const { operation, outcomeAt } = sequenceOperation(host, id, calls)
  const resultAt = (position: number): unknown => subjects[position]?.present(outcomeAt(position))
  const read: typeof operation.read = (response) => {
    operation.read(response)
    return resultAt(0)
  }
  const first = { ...operation, read }
  return subjects.map((_, i) => (i === 0 ? first : nothing(() => resultAt(i))))
}

function sequenceOperation(
  host: JobOperationHost,
  id: string,
  calls: readonly JobCall[],
): { readonly operation: Operation<unknown>; readonly outcomeAt: (position: number) => unknown } {
  const { records, time } = host
  const largest = calls.reduce<Uint8Array | undefined>(
    (value, call) => (call.type === 'push' && call.value.length >= (value?.length ?? 0) ? call.value : value),
    undefined,
  )
  // Filled in place, because enclosing transactions already refer to it.
  const success: RequestOp[] = [placeholder(records, id, largest).request]
  let plan: SequencePlan = { guards: [], change: undefined }
  let outcomes: readonly unknown[] = []
  const prepare: NonNullable<Operation<unknown>['prepare']> = async (options, whole) => {
    await time.synced(options)
    const { stored, guards } = await readJob(host, id, calls, options)
    const dated = calls.map((call) =>
      'options' in call ? { ...call, options: inClusterTime(time, call.options) } : call,
    )
    const played = runSequence(stateOfStored(records, stored), dated, time.clusterMs())
    if (played.outcomes.includes('active')) throw activeJobError(id, hasBegun(stored))
    if (played.outcomes.includes('uncancelled')) throw uncancellableError(id, hasBegun(stored))
    const sparesJob = stored.state.type === 'active' && calls.some(({ type }) => type === 'cancel')
    if (sparesJob && isResultUnread(options)) throw stillActiveError(id)
    outcomes = played.outcomes.map((outcome) => (typeof outcome === 'object' ? { id, ...outcome } : outcome))
    plan = { guards, change: await changeTo(host, stored, played.state, options) }
    success.splice(0, success.length, ...(plan.change === undefined ? [] : [plan.change.request]))
    try {
      await plan.change?.prepare?.(options, whole)
    } catch (error) {
      // The replacement reads the job again, and a worker has taken it in between.
      if (!hasCode(error, 'already-exists')) throw error
      await prepare(options, whole)
    }
  }
  const operation: Operation<unknown> = {
    space: records.space,
    request: { type: 'txn', txn: { compare: [], success, failure: [] } },
    prepare,
    guards: () => [...plan.guards.map(({ compare }) => compare), ...(plan.change?.guards?.() ?? [])],
    excludes: () => plan.change?.excludes?.() ?? [],
    read: () => undefined,
  }
  const outcomeAt = (position: number): unknown =>
    outcomes[position] ?? refuse('invalid-request', `the job ${id} was not changed: only a transaction can do that`)
  return { operation, outcomeAt }
}

/** Only a cancellation or a replacement depends on the claim, which the role of other calls need not cover. */
async function readJob(
  host: JobOperationHost,
  id: string,
  calls: readonly JobCall[],
  options: CallOptions | undefined,
): Promise<{ readonly stored: ObservedJob; readonly guards: readonly Comparison[] }> {
  const { client, records } = host
  const needsClaim = calls.some(
    (call) => call.type === 'cancel' || (call.type === 'push' && call.options.replace === true),
  )
  const [found] = (
    await commitUnconditionally(client, [observe(host, id, needsClaim ? undefined : 'promotion')], options)
  ).results
  if (!needsClaim) return { stored: found, guards: isUnchanged(records, found) }
  const { type } = found.state
  const ofClaim =
    type === 'active' ? [exists(records.claims, id)] : type === 'waiting' ? [missing(records.claims, id)] : []
  return { stored: found, guards: [...isUnchanged(records, found), ...ofClaim] }
}

function stateOfStored(records: Records, stored: ObservedJob): SequenceState {
  const { state } = stored
  if (state.type === 'absent') return NO_JOB
  return {
    job: 'stored',
    isDelayed: isLater(state),
    isWakeable: wake(records, stored).writes.length > 0,
    worker: state.type === 'active' ? 'running' : hasBegun(stored) ? 'paused' : 'none',
    isRun: hasBegun(stored),
    followUp: followUpOf(state) && { push: 'stored', dueMs: 'stored' },
    movedBy: undefined,
  }
}

/** The one operation that turns the stored job into `state`. Undefined if it stays as it is. */
async function changeTo(
  host: JobOperationHost,
  stored: ObservedJob,
  { job, followUp, movedBy }: SequenceState,
  options: CallOptions | undefined,
): Promise<Operation<unknown> | undefined> {
  const { id, state } = stored
  const replacement = ({ value, options: given }: PushCall, more: PushTimes): Operation<unknown> =>
    plainPush(host, { type: 'push', value, options: { ...given, replace: true, ...more } })
  if (job === undefined) return state.type === 'absent' ? undefined : cancelOperation(host, id)
  if (job !== 'stored' && state.type === 'absent') return plainPush(host, job)
  if (job !== 'stored') return replacement(job, state.type === 'active' ? { afterActive: false } : {})
  if (movedBy !== undefined) return (movedBy === 'wake' ? wakeOperation : promoteOperation)(host, id)
  if (followUp === undefined) return followUpOf(state) === undefined ? undefined : cancelOperation(host, id)
  const { push, dueMs } = followUp
  if (push === 'stored') return dueMs === 'stored' ? undefined : promoteOperation(host, id)
  if (dueMs === 'stored') return replacement(push, {})
  const writes = resetFollowUp(host.records, await withDueTime(host, stored, options), push.value, dueMs)
  return branch(host.records, [], writes)
}
