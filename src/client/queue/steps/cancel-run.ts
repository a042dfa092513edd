/**
 * `cancel` with `active` or `force`: removes a job in any state. The claim goes with the job, which fences its worker.
 * Without `force`, a run is handed to a worker instead (`cancellation.ts`), so that it can compensate.
 *
 * With it, the run's descendants go too. A parent goes before its children, or it could push more, or handle their removal as their failure.
 * Its header stays until they are gone, so a repeated call or the sweep finishes what was interrupted.
 */
import { failure, isStoreFull, SkeinError } from '../../../platform/base/index.ts'
import { locateJob } from '../../../protocol/wire/index.ts'
import type { Entry } from '../../keys/entry.ts'
import { commitUnconditionally } from '../../keys/unconditional-txn.ts'
import type { CallOptions } from '../../rpc/index.ts'
import { refuseIfBullmq } from '../bullmq-queues.ts'
import { liveEntries } from '../inspection/from-index.ts'
import { metadataIn } from '../inspection/inspect.ts'
import { observe, withDueTime } from '../inspection/observe-job.ts'
import { heldJobsIn } from '../inspection/packed-listing.ts'
import { recordsOf } from '../key-layout.ts'
import { commitPlanned, type Plan } from '../producer/read-first.ts'
import { resumingPages } from '../resuming-scan.ts'
import { dropEarlierRecords, revisionOf } from '../reused-ids.ts'
import type { Session } from '../session.ts'
import { leaveBatch } from '../state/claimed.ts'
import { isLater } from '../state/job-state.ts'
import { dropCollectedResults, markCancelled, removeRun } from '../state/runs.ts'
import { cancelPacked } from '../state/segments.ts'
import { branch, txnOf, type Writes } from '../state/transition.ts'
import { interruptRun, terminate, type ObservedJob } from '../state/unclaimed.ts'
import { checkChildAccess, headerIn, ignoreDenial, type RunHost } from './cleanup.ts'
import { childPrefix, runNamedBy, runPrefix, type RunHeader } from './format.ts'
import { wakeParent } from './wake.ts'

type RemovalHost = RunHost & Pick<Session, 'transactions'>
type Children = { readonly queue: string; readonly prefix: string }
type Parent = RunHeader & { readonly run: string; readonly modRevision: number }
/** `job` is undefined for a run that stays until it has compensated. */
type Relatives = { readonly job: ObservedJob | undefined; readonly parent: Omit<Parent, 'modRevision'> | undefined }
/** After an interruption, a child may be gone although its own children are not. */
type Cancelling = { readonly options: CallOptions; readonly isResumed: boolean; readonly isForced: boolean }
type Removed = { readonly result: Relatives; readonly revision: number }

/** The children that are removed at once. */
const PAGE = 32

/** Resolves with false if no job with this id is waiting, delayed, active or half cancelled. */
export async function cancelWithDescendants(
  host: RemovalHost,
  id: string,
  options: CallOptions,
  isForced: boolean,
): Promise<boolean> {
  const how = { options, isResumed: false, isForced }
  await refuseIfBullmq(host.records, 'job.remove()', options)
  if (await cancelOrUnpack(host, id, options)) return true
  const removed = await remove(host, id, how)
  if (removed === undefined) {
    const marked = (await cancelledRuns(host, runPrefix(id), options).catch(ignoreDenial)) ?? []
    const own = marked.filter((parent) => parent.id === id)
    for (const parent of own) await resumeCancellation(host, parent, options)
    return own.length > 0
  }
  if (removed.result.job === undefined) return true
  await dropEarlierRecords(host, [id], removed.revision, options).catch(() => undefined)
  await wakeParentOf(host, removed.result.job)
  try {
    for (const parent of parentsAmong([removed])) await removeDescendants(host, parent, how)
  } catch (error) {
    throw withProgress(error, id)
  }
  return true
}

export async function resumeCancellation(host: RemovalHost, parent: Parent, options: CallOptions): Promise<void> {
  await removeDescendants(host, parent, { options, isResumed: true, isForced: true })
}

/** Cancels the children of one map. Those that have begun cancel their own. */
export async function cancelChildrenOf(host: RemovalHost, children: Children): Promise<void> {
  await removeChildren(host, children, { options: {}, isResumed: false, isForced: false })
}

/** If this fails, the parent of a cancelled child finds out at its next poll. */
export async function wakeParentOf(host: RemovalHost, { id, about }: ObservedJob): Promise<void> {
  const parent = metadataIn(about)?.parent
  if (parent !== undefined) await wakeParent(host, id, parent).catch(() => undefined)
}

/** Cancels a job in a segment, or gives one in a batch its own keys. A job never moves the other way. */
async function cancelOrUnpack(host: RunHost, id: string, options: CallOptions): Promise<boolean> {
  const { client, records } = host
  const segment = locateJob(id)?.segment
  if (segment === undefined) return false
  const [segmentAt] = (await commitUnconditionally(client, [revisionOf(records.segments, segment)], options)).results
  if (segmentAt > 0 && (await commitUnconditionally(client, [cancelPacked(records, id)], options)).results[0])
    return true
  const batches = await liveEntries(host, 'held', options)
  const batch = batches.find((entry) => heldJobsIn([entry]).some((job) => job.id === id))
  if (batch !== undefined)
    await commitUnconditionally(client, [leaveBatch(records, 'unpack', batch.key, [id])], options)
  return false
}

async function remove(
  host: RemovalHost,
  id: string,
  { options: given, isForced }: Cancelling,
): Promise<Removed | undefined> {
  const { client, records } = host
  const plan = async (mayMark: boolean, options: CallOptions = {}): Promise<Plan<Relatives> | undefined> => {
    const [job] = (await commitUnconditionally(client, [observe(host, id)], options)).results
    if (job.state.type === 'absent') return undefined
    const run = runNamedBy(job.about?.bytes)
    const dated = await withDueTime(host, job, options)
    const planWith = (owned: Writes, parent?: Relatives['parent']): Plan<Relatives> => {
      const { guards, writes } = terminate(records, { ...dated, owned })
      return { guards, operation: { ...branch(records, [], writes), read: () => ({ job, parent }) } }
    }
    if (run === undefined) return planWith([])

    const stored = await records.workflows.get(run, options)
    const header = headerIn(run, stored?.bytes)
    if (!isForced && header !== undefined && job.about !== undefined) {
      const delayed = isLater(job.state) ? await records.later.get(id, options) : undefined
      const { guards, writes } = interruptRun(records, { ...dated, about: job.about }, run, delayed?.bytes)
      return {
        guards,
        operation: { ...branch(records, [], writes), read: () => ({ job: undefined, parent: undefined }) },
      }
    }
    for (const queue of header?.childQueues ?? [])
      await checkChildAccess({ client, records: recordsOf(client, queue) }, run, options)
    const isCancelled = mayMark && header !== undefined && header.childQueues.length > 0
    const owned = isCancelled ? markCancelled(records, run, header) : removeRun(records, run)
    const { guards, operation } = planWith(owned, header && { ...header, run, isCancelled })
    return { guards: [...guards, records.workflows.when(run).unchangedSince(stored)], operation }
  }
  try {
    return await commitPlanned(host, id, async (limits) => plan(true, limits), given)
  } catch (error) {
    // A full store accepts only deletions.
    if (!isStoreFull(error)) throw error
    return commitPlanned(host, id, async (limits) => plan(false, limits), given)
  }
}

const parentsAmong = (removed: readonly (Removed | undefined)[]): readonly Parent[] =>
  removed.flatMap((one) =>
    one?.result.parent === undefined ? [] : { ...one.result.parent, modRevision: one.revision },
  )

function parentsIn(entries: readonly (Entry<unknown> | undefined)[]): readonly Parent[] {
  return entries.flatMap((entry) => {
    const header = entry && headerIn(entry.key, entry.bytes)
    return entry === undefined || header === undefined
      ? []
      : { ...header, run: entry.key, modRevision: entry.modRevision }
  })
}

async function cancelledRuns({ records }: RunHost, prefix: string, options: CallOptions): Promise<readonly Parent[]> {
  const found: Parent[] = []
  const scan = { ...options, prefix }
  for await (const page of resumingPages(records.workflows, scan))
    found.push(...parentsIn(page).filter(({ isCancelled }) => isCancelled))
  return found
}

async function removeDescendants(host: RemovalHost, parent: Parent, how: Cancelling): Promise<void> {
  const { client, records } = host
  const { run, childQueues = [], modRevision } = parent
  for (const queue of childQueues) await removeChildren(host, { queue, prefix: childPrefix(run) }, how)
  if (parent.isCancelled !== true) return
  // An undo may have brought the run back.
  const guards = [records.workflows.when(run).modRevision.equals(modRevision)]
  await txnOf(client, { guards, writes: removeRun(records, run) }).commit(how.options)
}

async function removeChildren(
  { client, transactions }: RemovalHost,
  { queue, prefix }: Children,
  how: Cancelling,
): Promise<void> {
  const { options, isResumed } = how
  const records = recordsOf(client, queue)
  const host = { client, records, transactions }
  const parents = isResumed ? (await cancelledRuns(host, '', options)).filter(({ id }) => id.startsWith(prefix)) : []
  const scan = { ...options, prefix, pageSize: PAGE }
  for await (const page of resumingPages(records.about, { ...scan, keysOnly: true }))
    parents.push(...parentsAmong(await Promise.all(page.map(async ({ key }) => remove(host, key, how)))))
  // A dead child stays in the dead-letter queue, but it may have died beside an unfinished map.
  for await (const page of resumingPages(records.why, scan)) {
    const runs = page.flatMap(({ bytes }) => runNamedBy(bytes) ?? [])
    parents.push(...parentsIn(runs.length === 0 ? [] : await records.workflows.getMany(runs, options)))
  }
  await commitUnconditionally(client, [dropCollectedResults(records, prefix)], options)
  for (const parent of parents) await removeDescendants(host, parent, how)
}

function withProgress(error: unknown, id: string): unknown {
  if (!(error instanceof SkeinError)) return error
  const message = `the job ${id} was cancelled, but not all of its descendants: ${error.message}`
  const hint = 'Repeat the call. Otherwise a worker of its queue cancels them within minutes.'
  return new SkeinError({ ...failure(error.code, message), retryable: error.retryable, hint }, { cause: error })
}
