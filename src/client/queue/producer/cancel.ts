/** Cancels a job that has not started, or the follow-up of one that has. */
import { equalBytes, failure, refuse, refuseMistake, SkeinError } from '../../../platform/base/index.ts'
import { locateJob } from '../../../protocol/wire/index.ts'
import { codecs } from '../../base/codec.ts'
import type { Comparison, Operation } from '../../keys/transaction.ts'
import { commitUnconditionally } from '../../keys/unconditional-txn.ts'
import { isResultUnread } from '../../keys/unread-results.ts'
import type { CallOptions } from '../../rpc/index.ts'
import { refuseIfBullmq } from '../bullmq-queues.ts'
import { readJobs, unfinishedStatusOf } from '../inspection/job-status.ts'
import { observe, withDueTime } from '../inspection/observe-job.ts'
import { keyIn } from '../key-layout.ts'
import { dropEarlierRecords, revisionOf } from '../reused-ids.ts'
import type { Session } from '../session.ts'
import { cancelPacked } from '../state/segments.ts'
import { branch, missing } from '../state/transition.ts'
import { cancel, hasBegun, type ObservedJob } from '../state/unclaimed.ts'
import { cancelWithDescendants, wakeParentOf } from '../steps/cancel-run.ts'
import { planPackedCancellations, type Cancellation } from './cancel-packed.ts'
import { checkBoolean } from './push-options.ts'
import { changeIn, commitPlanned, isPushOf, readFirst, type Plan, type Sibling } from './read-first.ts'

type CancelHost = Pick<Session, 'client' | 'records'>

const USE_REPLACE = 'To move or change a job, use op.push(value, { id, replace: true }) alone.'

/** Resolves with false if nothing with this id is waiting or delayed. */
export async function cancelJob(
  host: CancelHost & Pick<Session, 'transactions'>,
  id: string,
  given?: CallOptions & { readonly active?: boolean; readonly force?: boolean },
): Promise<boolean> {
  const { client, records } = host
  const { active, force, ...options } = given ?? {}
  checkBoolean('active', active)
  checkBoolean('force', force)
  if (active === true || force === true) return cancelWithDescendants(host, id, options, force === true)
  await refuseIfBullmq(records, 'job.remove()', options)
  let owner: ObservedJob | undefined
  const plan = async (limits: CallOptions | undefined): Promise<Plan<boolean>> => {
    const segment = locateJob(id)?.segment
    const reads = [
      observe(host, id),
      ...(segment === undefined ? [] : [revisionOf(records.segments, segment)]),
    ] as const
    const [job, segmentAt = 0] = (await commitUnconditionally(client, reads, limits)).results
    owner = job
    const { guards, removal } = cancel(records, await withDueTime(host, owner, limits))
    return { guards, operation: segmentAt === 0 ? removal : either(host, removal, cancelPacked(records, id)) }
  }
  const outcome = await commitPlanned(host, id, plan, options)
  if (outcome?.result !== true) return false
  // The job is cancelled even if this fails, as it does for a role that lacks those keys.
  await dropEarlierRecords(host, [id], outcome.revision, options).catch(() => undefined)
  if (owner !== undefined) await wakeParentOf(host, owner)
  return true
}

/** A run's cancellation takes several commits, and a push that follows a failed cancellation would be a duplicate. */
export function uncancellableError(id: string, isRun: boolean): SkeinError {
  const reason = isRun ? 'it has begun its steps' : 'it is active, and the push of its id would be dropped'
  const hint = isRun
    ? 'Call queue.cancel(id, { active: true }) outside the transaction. A reminder that moves with its record is a delayed job without steps: op.push(value, { id, delay, replace: true, afterActive: true }).'
    : 'Use op.push(value, { id, replace: true, afterActive: true }) in place of both, which runs after the active job.'
  return new SkeinError({
    ...failure('already-exists', `a transaction cannot cancel the job ${id}, because ${reason}`),
    hint,
  })
}

/** The worker's attempt may fail and be retried, long after a commit that seemed to have cancelled the job. */
export function stillActiveError(id: string): SkeinError {
  return new SkeinError({
    ...failure('already-exists', `a transaction cannot cancel the job ${id}, because it is active`),
    hint: 'Call queue.cancel(id, { active: true }) before the transaction.',
  })
}

/** Refuses an active job. The guards keep a worker from claiming one that has its own keys. */
async function guardUnclaimed(
  host: CancelHost,
  { id, state }: ObservedJob,
  options: CallOptions | undefined,
): Promise<readonly Comparison[]> {
  if (state.type === 'active') throw stillActiveError(id)
  if (state.type !== 'absent' || locateJob(id) === undefined) return [missing(host.records.claims, id)]
  const [packed] = await readJobs(host, [id], undefined, options)
  if (packed !== undefined && unfinishedStatusOf(codecs.bytes, packed)?.state === 'active') throw stillActiveError(id)
  return []
}

/** `cancelJob` as a transaction operation. It refuses a run that has begun. */
export function cancelOperation(host: CancelHost, id: string): Operation<boolean> {
  const { client, records } = host
  const change: Cancellation = { type: 'cancel', records, id, wasPacked: false }
  return readFirst(change, async (options, siblings) => {
    await refuseIfBullmq(records, 'job.remove()', options)
    // Like its push, a handler's cancellation of its own id yields to a follow-up, which gets the job's metadata.
    if (isCompletedBy(siblings, change))
      return { guards: [], operation: { ...branch(records, [], []), read: () => false } }
    checkPushes(change, siblings)
    const [{ results }, packed] = await Promise.all([
      commitUnconditionally(client, [observe(host, id)], options),
      planPackedCancellations(client, change, siblings, options),
    ])
    if (hasBegun(results[0])) throw uncancellableError(id, true)
    const unclaimed = isResultUnread(options) ? await guardUnclaimed(host, results[0], options) : []
    const { guards, removal } = cancel(records, await withDueTime(host, results[0], options))
    const { read, ...both } = packed === undefined ? removal : either(host, removal, packed.operation)
    return {
      guards: [...guards, ...unclaimed, ...(packed?.guards ?? [])],
      operation: { ...both, read: (response) => read(response) || change.wasPacked },
    }
  })
}

/** A job may leave its segment for keys of its own until the commit, so both are tried. */
function either({ client }: CancelHost, keyed: Operation<boolean>, packed: Operation<unknown>): Operation<boolean> {
  const { read, ...both } = client.txn().do(keyed, packed).nested()
  return { ...both, read: (response) => read(response).results.some((result) => result === true) }
}

function isCompletedBy(siblings: readonly Sibling[], { records, id }: Cancellation): boolean {
  const claim = keyIn(records.claims, id)
  return siblings.some(({ request }) => request.type === 'deleteRange' && equalBytes(request.deleteRange.key, claim))
}

/** Servers reject a push after the cancellation. One before it is valid, but hardly meant. */
function checkPushes(change: Cancellation, siblings: readonly Sibling[]): void {
  const place = siblings.findIndex(({ request }) => changeIn(request) === change)
  if (siblings.slice(place).some(({ request }) => isPushOf(change, request)))
    refuse('invalid-request', `a transaction cannot cancel the job ${change.id} and push it again`, USE_REPLACE)
  if (siblings.some(({ request, isInSameBranch }) => isInSameBranch && isPushOf(change, request)))
    refuseMistake('operation-dropped', `a transaction pushes a job and cancels it, which leaves none. ${USE_REPLACE}`)
}
