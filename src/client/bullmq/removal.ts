/** Removes jobs: one with its descendants, those of a state, or a whole queue. */
import type { JobState } from 'bullmq'
import { refuse, text } from '../../platform/base/index.ts'
import { releaseDeduplication } from './deduplication.ts'
import { nameOfParent, readChildren, takeChild, unblockedParent } from './flows.ts'
import { changeEach, changeJob, deleteJob, homesOf, loadJob, lockOf, makeWaiting } from './job-store.ts'
import { requireJob, updateJob, visitJobs, type Job, type JobName, type StoredJob } from './job-store.ts'
import { idAfter, unescapeName } from './keys.ts'
import { listIds } from './listing.ts'
import { parseRecord } from './record.ts'
import { isScheduled } from './schedulers.ts'
import type { BoundQueue } from './session.ts'
import { readSettings } from './settings.ts'
import { transact, type Transaction } from './transaction.ts'

/** A range deletion has a limit, so `obliterate` removes the jobs beyond this many one by one. */
const MAX_DELETED_AT_ONCE = 50_000

/**
 * Stops the job's parent from waiting for it, and resolves with whether it did wait. A parent without other pending
 * children is released. `cascade` removes it instead if it is in the same queue.
 */
export async function detachFromParent(tx: Transaction, job: Job, mode: 'release' | 'cascade'): Promise<boolean> {
  const name = job.record.parent && nameOfParent(job.record.parent)
  if (name === undefined || !(await takeChild(tx, name, job, ['unprocessed']))) return false
  const parent = await unblockedParent(tx, name)
  if (parent === undefined) return true
  if (mode === 'cascade' && parent.queue.name === job.queue.name) await discard(tx, parent, mode)
  else {
    await makeWaiting(tx, parent, { isFront: true })
    if (mode === 'release') tx.emit(parent.queue, { event: 'waiting', jobId: parent.id, prev: 'waiting-children' })
  }
  return true
}

async function discard(tx: Transaction, job: Job, mode: 'release' | 'cascade'): Promise<void> {
  await detachFromParent(tx, job, mode)
  await releaseDeduplication(tx, job, 'removed')
  deleteJob(tx, job)
}

type Spared = (tx: Transaction, job: StoredJob) => boolean

/** A job's descendants, children before their parents. A spared job's own descendants are spared too. */
async function descendantsOf({ session }: BoundQueue, root: JobName, isSpared?: Spared): Promise<readonly JobName[]> {
  const found: JobName[] = []
  const seen = new Set([root.queue.native('jobs', root.id)])
  for (let parents = [root]; parents.length > 0;) {
    const children: JobName[] = []
    for (const parent of parents)
      for (const child of await readChildren(session, parent, isSpared && { kind: 'unprocessed' })) {
        const key = child.queue.native('jobs', child.id)
        if (!seen.has(key)) children.push(child)
        seen.add(key)
      }
    const jobs = await visitJobs(session, children, (tx, job) => (isSpared?.(tx, job) === true ? undefined : job))
    for (const { queue, id } of jobs) found.push({ queue, id })
    parents = jobs.filter(({ record }) => record.hasChildren)
  }
  return found.toReversed()
}

const isLocked: Spared = (tx, job) => lockOf(tx, job) !== undefined

/** Removes the jobs that are not locked. Resolves with the ids of the others. */
async function removeUnlocked(
  { session }: BoundQueue,
  names: readonly JobName[],
  isDetached: (job: Job) => boolean,
): Promise<readonly string[]> {
  return visitJobs(session, names, async (tx, job) => {
    if (isLocked(tx, job)) return job.id
    await removeOne(tx, job, isDetached(job))
    return undefined
  })
}

async function removeOne(tx: Transaction, job: StoredJob, isDetached: boolean): Promise<void> {
  if (isDetached) await detachFromParent(tx, job, 'release')
  await releaseDeduplication(tx, job, 'removed')
  deleteJob(tx, job)
  tx.emit(job.queue, { event: 'removed', jobId: job.id, prev: job.state === 'waiting' ? 'wait' : job.state })
}

/**
 * Resolves with false if the job or a descendant is locked. A tree takes several transactions, leaves first. Its parents
 * are not released on the way, so none runs without its children.
 */
export async function removeJob(bound: BoundQueue, id: string, withChildren: boolean): Promise<boolean> {
  const { session, queue } = bound
  const removeRoot = async (isLast: boolean): Promise<boolean | undefined> =>
    changeJob(bound, id, async (tx) => {
      const job = await loadJob(tx, queue, id)
      if (job === undefined) return true
      if (await isScheduled(tx, job)) throw session.wording.error('scheduled', { command: 'removeJob', jobId: id })
      if (isLocked(tx, job)) return false
      if (!isLast && job.record.hasChildren) return undefined
      await removeOne(tx, job, true)
      return true
    })
  const isRemoved = await removeRoot(!withChildren)
  if (isRemoved !== undefined) return isRemoved
  const descendants = await descendantsOf(bound, { queue, id })
  if ((await visitJobs(session, descendants, (tx, job) => lockOf(tx, job))).length > 0) return false
  const started = await removeUnlocked(bound, descendants, () => false)
  if (started.length === 0 && (await removeRoot(true)) === true) return true
  if (started.length === descendants.length) return false
  // A plain refusal would claim that nothing was removed.
  return refuse(
    'contended',
    `the flow of the job ${id} is only partly removed: a worker has started the job ${started[0] ?? id} meanwhile`,
    'Repeat the call when that job has finished. Pause the queues first to avoid this.',
  )
}

export async function removePendingChildren(bound: BoundQueue, id: string): Promise<void> {
  const { queue } = bound
  const descendants = await descendantsOf(
    bound,
    { queue, id },
    (tx, job) => job.state === 'failed' || isLocked(tx, job),
  )
  await removeUnlocked(
    bound,
    descendants,
    ({ record: { parent } }) => parent?.queueKey === queue.name && parent.id === id,
  )
}

export async function removeDependency(bound: BoundQueue, jobId: string, parentKey: string): Promise<boolean> {
  const command = 'removeChildDependency'
  return changeJob(bound, jobId, async (tx) => {
    const job = await requireJob(tx, bound.queue, jobId, command)
    if (job.record.parent === undefined && parentKey) return false
    const parent = job.record.parent && nameOfParent(job.record.parent)
    if (parent === undefined || (await loadJob(tx, parent.queue, parent.id)) === undefined)
      throw bound.session.wording.error('noParent', { command, jobId, parentKey })
    if (!(await detachFromParent(tx, job, 'release'))) return false
    updateJob(tx, job, { parent: undefined })
    return true
  })
}

async function discardWhere(
  bound: BoundQueue,
  ids: readonly string[],
  state: JobState,
  isChosen: Spared,
): Promise<string[]> {
  return changeEach(bound, ids, async (tx, job) => {
    if (job.state !== state || !isChosen(tx, job)) return false
    if (state !== 'completed' && state !== 'failed' && (await isScheduled(tx, job))) return false
    await discard(tx, job, 'cascade')
    return true
  })
}

export async function drain(bound: BoundQueue, withDelayed: boolean): Promise<void> {
  const states: readonly JobState[] = withDelayed ? ['waiting', 'delayed', 'prioritized'] : ['waiting', 'prioritized']
  for (const state of states) await discardWhere(bound, await listIds(bound, state), state, () => true)
}

/** Looks at the first `limit` jobs of a state, and removes those whose last step was at `givenMs` or earlier. */
export async function clean(bound: BoundQueue, state: JobState, givenMs: number, limit: number): Promise<string[]> {
  await bound.session.synced()
  const untilMs = givenMs + bound.session.correctionMs()
  const isOld: Spared = (tx, job) => {
    const { finishedOn, processedOn, timestamp } = job.record
    if (state === 'completed' || state === 'failed') return (finishedOn ?? 0) <= untilMs
    return !isLocked(tx, job) && (state === 'prioritized' ? timestamp : (processedOn ?? timestamp)) <= untilMs
  }
  const ids = await listIds(bound, state, { limit: limit || Infinity, untilMs })
  // BullMQ reports the jobs of these states newest first.
  const removed = await discardWhere(
    bound,
    state === 'waiting' || state === 'active' ? ids.toReversed() : ids,
    state,
    isOld,
  )
  await transact(bound.session, (tx) => tx.emit(bound.queue, { event: 'cleaned', count: removed.length }))
  return removed
}

/** Deletes a paused queue. Parents in other queues stop waiting for its jobs. */
export async function obliterate(bound: BoundQueue, isForced: boolean): Promise<void> {
  const { session, queue } = bound
  const check = async (tx: Transaction): Promise<void> => {
    if (!isForced && (await tx.hasAny(queue.native('claims'))))
      refuse(
        'invalid-request',
        session.wording.cannotObliterate('active') ?? `the queue ${queue.name} has active jobs`,
        'Wait for them, or pass force: true.',
      )
    if ((await readSettings(tx, queue)).paused !== true)
      refuse(
        'invalid-request',
        session.wording.cannotObliterate('paused') ?? `the queue ${queue.name} is not paused, so it is not obliterated`,
      )
  }
  await transact(session, check)
  let scanned = 0
  for (const prefix of homesOf(queue, '')) {
    const ids: string[] = []
    for await (const { key, value } of session.client.scan({ prefix })) {
      const { parent } = parseRecord(text(value))
      const hasForeignParent = parent !== undefined && parent.queueKey !== queue.name
      if (++scanned > MAX_DELETED_AT_ONCE || hasForeignParent) ids.push(idAfter(prefix, key))
    }
    await changeEach(bound, ids, async (tx, job) => discard(tx, job, 'cascade').then(() => true))
  }
  await transact(session, async (tx) => {
    await check(tx)
    tx.delete(queue.settings())
    for (const prefix of queue.dataPrefixes()) tx.deletePrefix(prefix)
  })
}

/** Deletes the logs and lists of children whose job was removed by Skein's own tools. Resolves with the number of jobs. */
export async function removeOrphans({ session, queue }: BoundQueue, limit: number): Promise<number> {
  const owners = new Set<string>()
  for (const prefix of [queue.under('logs'), queue.under('children')])
    for await (const { key } of session.client.scan({ prefix, keysOnly: true }))
      owners.add(unescapeName(text(key).slice(prefix.length, text(key).indexOf('%/', prefix.length))))
  let removed = 0
  for (const id of owners) {
    if (removed === (limit || Infinity)) break
    removed += await transact(session, async (tx) => {
      if ((await loadJob(tx, queue, id)) !== undefined) return 0
      for (const section of ['logs', 'children'] as const) tx.deletePrefix(queue.under(section, id))
      return 1
    })
  }
  return removed
}
