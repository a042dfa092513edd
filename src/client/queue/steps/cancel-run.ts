/**
 * `cancel` with `active`: removes a job in any state, and then its descendants. The claim goes with the job, which fences
 * its worker. A parent goes before its children, or it could push more, or handle their removal as their failure.
 */
import { failure, SkeinError } from '../../../platform/base/index.ts'
import { locateJob } from '../../../protocol/wire/index.ts'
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
import { leaveBatch } from '../state/claimed.ts'
import { dropChildResults } from '../state/finished.ts'
import { removeRun } from '../state/runs.ts'
import { cancelPacked } from '../state/segments.ts'
import { branch } from '../state/transition.ts'
import { terminate, type ObservedJob } from '../state/unclaimed.ts'
import { checkChildAccess, headerIn, runNamedBy, type RunHost } from './cleanup.ts'
import { childPrefix } from './format.ts'
import { wakeParent } from './wake.ts'

/** The children of one run in one queue. */
type Children = RunHost & { readonly run: string }
type Relatives = { readonly job: ObservedJob; readonly children: readonly Children[] }
type Removed = { readonly result: Relatives; readonly revision: number }

/** The children that are removed at once. */
const PAGE = 32

/** Resolves with false if no job with this id is waiting, delayed or active. */
export async function cancelWithDescendants(host: RunHost, id: string, options: CallOptions): Promise<boolean> {
  await refuseIfBullmq(host.records, 'job.remove()', options)
  if (await cancelOrUnpack(host, id, options)) return true
  const removed = await remove(host, id, options)
  if (removed === undefined) return false
  await dropEarlierRecords(host, [id], removed.revision, options).catch(() => undefined)
  await wakeParentOf(host, removed.result.job)
  const pending = [...removed.result.children]
  for (let children = pending.pop(); children !== undefined; children = pending.pop())
    try {
      for (const grandchildren of await removeChildren(children, options)) pending.push(grandchildren)
    } catch (error) {
      throw withProgress(error, id, children)
    }
  return true
}

/** If this fails, the parent of a cancelled child finds out at its next poll. */
export async function wakeParentOf(host: RunHost, { id, about }: ObservedJob): Promise<void> {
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

async function remove(host: RunHost, id: string, options: CallOptions): Promise<Removed | undefined> {
  const { client, records } = host
  const plan = async (): Promise<Plan<Relatives> | undefined> => {
    const [job] = (await commitUnconditionally(client, [observe(host, id)], options)).results
    if (job.state.type === 'absent') return undefined
    const run = runNamedBy(job.about?.bytes)
    const dated = await withDueTime(host, job, options)
    const { guards, writes } = terminate(records, { ...dated, owned: removeRun(records, run) })
    const removal = branch(records, [], writes)
    if (run === undefined) return { guards, operation: { ...removal, read: () => ({ job, children: [] }) } }

    const header = await records.workflows.get(run, options)
    const children = childrenIn(host, run, header?.bytes)
    for (const some of children) await checkChildAccess(some, run, options)
    return {
      guards: [...guards, records.workflows.when(run).unchangedSince(header)],
      operation: { ...removal, read: () => ({ job, children }) },
    }
  }
  return commitPlanned(client, id, plan, options)
}

function childrenIn({ client }: RunHost, run: string, header: Uint8Array | undefined): readonly Children[] {
  const queues = headerIn(run, header)?.childQueues ?? []
  return queues.map((name) => ({ client, records: recordsOf(client, name), run }))
}

/** Resolves with their own children. */
async function removeChildren(children: Children, options: CallOptions): Promise<readonly Children[]> {
  const { client, records, run } = children
  const next: Children[] = []
  const scan = { ...options, prefix: childPrefix(run), pageSize: PAGE }
  for await (const page of resumingPages(records.about, { ...scan, keysOnly: true }))
    for (const removed of await Promise.all(page.map(async ({ key }) => remove(children, key, options))))
      next.push(...(removed?.result.children ?? []))
  // A dead child stays in the dead-letter queue, but it may have died beside an unfinished map.
  for await (const page of resumingPages(records.why, scan)) {
    const runs = page.flatMap(({ bytes }) => runNamedBy(bytes) ?? [])
    const headers = runs.length === 0 ? [] : await records.workflows.getMany(runs, options)
    for (const header of headers) if (header !== undefined) next.push(...childrenIn(children, header.key, header.bytes))
  }
  await commitUnconditionally(client, [dropChildResults(records, run)], options)
  return next
}

function withProgress(error: unknown, id: string, { records, run }: Children): unknown {
  if (!(error instanceof SkeinError)) return error
  const message = `the job ${id} was cancelled, but not all of its descendants: ${error.message}`
  const hint = `They run to their end, unless you cancel them too. Begin with the ids ${childPrefix(run)}… in the queue ${records.name}.`
  return new SkeinError({ ...failure(error.code, message), retryable: false, hint }, { cause: error })
}
