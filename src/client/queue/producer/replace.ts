/** Replaces a waiting or delayed job, or the follow-up of an active one. */
import { equalBytes, failure, refuse, SkeinError } from '../../../platform/base/index.ts'
import { isGeneratedId } from '../../../protocol/wire/index.ts'
import { CONFLICT, retryConflicts } from '../../keys/conflicts.ts'
import { Deadline } from '../../keys/deadline.ts'
import type { Operation } from '../../keys/transaction.ts'
import { commitUnconditionally } from '../../keys/unconditional-txn.ts'
import type { CallOptions } from '../../rpc/index.ts'
import { observe, withDueTime } from '../inspection/observe-job.ts'
import type { Records } from '../key-layout.ts'
import type { Session } from '../session.ts'
import { branch, txnOf } from '../state/transition.ts'
import { add, hasBegun, replace, type NewJob, type ObservedJob, type Replacement } from '../state/unclaimed.ts'
import { newJobOf, type PushHost } from './addition.ts'
import { inClusterTime } from './due-time.ts'
import { checkOptions, type PushOutcome, type PushTimes } from './push-options.ts'
import { changeIn, isPushOf, readFirst, type JobChange, type Sibling } from './read-first.ts'

type ReplaceHost = Pick<Session, 'client' | 'records'>

export function replacingJob(
  host: Pick<PushHost, 'records' | 'random'>,
  value: Uint8Array,
  options: PushTimes,
  nowMs: number,
): NewJob {
  const { id } = options
  if (id === undefined || isGeneratedId(id))
    refuse('invalid-request', 'replace needs an id of your own, which names the job to replace')
  return newJobOf(host, id, value, options, nowMs)
}

function additionOf(records: Records, job: NewJob, nowMs: number): Operation<boolean> {
  const { guards, writes } = add(records, job, nowMs)
  return branch(records, guards, writes)
}

/** Resolves with true if there was no job to replace. */
export async function replaceJob(host: PushHost, job: NewJob, given: CallOptions): Promise<boolean> {
  const { client, records, clock } = host
  const deadline = new Deadline(host.transactions, given)
  return retryConflicts({ deadline, action: () => `replace the job ${job.id}` }, async () => {
    const options = deadline.limit(given)
    const first = [additionOf(records, job, clock.wallMs()), observe(host, job.id)] as const
    const [isNew, old] = (await commitUnconditionally(client, first, options)).results
    if (isNew) return true
    const { promotion, ...replacement } = await planReplacement(host, old, job, clock.wallMs(), options)
    const { succeeded, revision } = await txnOf(client, replacement).commit(deadline.limit(given))
    if (!succeeded) return CONFLICT
    // If this fails, the next take promotes the job.
    if (promotion !== undefined)
      await txnOf(client, promotion(revision))
        .commit(deadline.limit(given))
        .catch(() => undefined)
    return false
  })
}

/** `replaceJob` as a transaction operation. A delay counts from the commit. */
export function replaceOperation(
  host: ReplaceHost & Pick<Session, 'time'> & Pick<PushHost, 'random'>,
  value: Uint8Array,
  given: PushTimes,
): Operation<PushOutcome> {
  const { client, records, time } = host
  checkOptions(given, true)
  const dated = (): NewJob => replacingJob(host, value, inClusterTime(time, given), time.clusterMs())
  const job = dated()
  const { id } = job
  const change = {
    type: 'replace',
    records,
    id,
    value,
    addition: additionOf(records, job, time.clusterMs()).request,
  } as const
  return readFirst(change, async (options, siblings) => {
    if (siblings.some((sibling) => isOtherChangeOf(change, sibling)))
      refuse(
        'invalid-request',
        `a transaction that replaces the job ${id} cannot also push, promote or cancel it under other conditions`,
      )
    await time.synced(options)
    const [old] = (await commitUnconditionally(client, [observe(host, id)], options)).results
    const { guards, writes } = await planReplacement(host, old, dated(), time.clusterMs(), options)
    const read = (): PushOutcome => ({ id, isNew: old.state.type === 'absent' })
    return { guards, operation: { ...branch(records, [], writes), read } }
  })
}

function isOtherChangeOf(own: JobChange, { request }: Sibling): boolean {
  const other = changeIn(request)
  if (other === undefined) return isPushOf(own, request)
  return other !== own && other.id === own.id && equalBytes(other.records.nameBytes, own.records.nameBytes)
}

async function planReplacement(
  host: ReplaceHost,
  found: ObservedJob,
  job: NewJob,
  nowMs: number,
  options: CallOptions | undefined,
): Promise<Replacement> {
  const old = found.state.type === 'active' ? found : await withDueTime(host, found, options)
  const replacement = replace(host.records, old, job, nowMs)
  if (replacement === undefined) throw activeJobError(job.id, hasBegun(found))
  return replacement
}

export function activeJobError(id: string, isRun: boolean): SkeinError {
  const reason = isRun ? 'has begun its steps: cancel it with active: true first' : 'is active'
  const hint = isRun
    ? 'Send the run an event, or push again once it has ended.'
    : 'Its handler has the old value. With afterActive: true, the new one runs afterwards.'
  return new SkeinError({ ...failure('already-exists', `the job ${id} was not replaced, because it ${reason}`), hint })
}
