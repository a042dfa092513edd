/** Adds jobs: singly, in bulk and as flows. */
import type { ParentKeys } from 'bullmq'
import { groupBy, refuse, utf8 } from '../../platform/base/index.ts'
import { createBatcher, encodeWritableName, isTxnRejection } from '../index.ts'
import { deduplicate } from './deduplication.ts'
import type { JobError } from './errors.ts'
import { addChild, childKey, nameOfParent, releaseIfUnblocked } from './flows.ts'
import { nextIds } from './ids.ts'
import { homesOf, loadJob, makeDelayed, makeParentWait, makeWaiting, prefetchJobs, updateJob } from './job-store.ts'
import type { Job, JobName, StoredJob } from './job-store.ts'
import type { QueueKeys } from './keys.ts'
import { jobKeyOf, parseRecord, type JobRecord } from './record.ts'
import type { Session } from './session.ts'
import { transact, type Transaction } from './transaction.ts'

export type Addition = {
  readonly queue: QueueKeys
  /** Undefined for an id from the counter. */
  readonly id: string | undefined
  readonly record: JobRecord
  /** Whether the id is a UUID that BullMQ has just made up, which no job can have. */
  readonly isUnique?: boolean
  readonly waitsForChildren?: boolean
  /** The staged flow that will release the job. */
  readonly heldBy?: string
}

/** As many jobs with their own ids as need no read: each takes four compares. */
const MAX_BATCH = 20
/** The same for generated ids, which share their compares. */
const MAX_GENERATED = 64
const IDS_PER_RANGE = 10
const MAX_PRIORITY = 2 ** 21
const MAX_DELAY_MS = 3_155_760_000_000
/** Leaves room for a parent's and a child's names in one key of 1,900 bytes. */
const MAX_NAME_BYTES = 900
/** Leaves room for a result and stack traces in a request of 1.5 MiB. */
const MAX_JOB_BYTES = 1_048_576

export const parentError = ({ wording }: Session, problem: 'noParent' | 'otherParent', parent: ParentKeys): JobError =>
  wording.error(problem, { command: 'addJob', parentKey: jobKeyOf(parent) })

export function checkSize(value: unknown): void {
  const json = JSON.stringify(value) ?? ''
  // A UTF-16 unit takes at most three bytes.
  if (json.length * 3 > MAX_JOB_BYTES && utf8(json).length > MAX_JOB_BYTES)
    refuse('request-too-large', `a job has at most ${MAX_JOB_BYTES} bytes`, 'Keep large data in a bucket.')
}

export function checkPriority(priority: number | undefined): void {
  if (priority && !(Number.isInteger(priority) && priority > 0 && priority <= MAX_PRIORITY))
    refuse('invalid-request', `a priority is a whole number from 0 to ${MAX_PRIORITY}, not ${String(priority)}`)
}

export function checkDelay(delay: number | undefined): void {
  if (delay && !(typeof delay === 'number' && delay <= MAX_DELAY_MS))
    refuse('invalid-request', `a delay is a number of milliseconds, up to a hundred years, not ${String(delay)}`)
}

export function checkAddition({ queue, id, record }: Addition): void {
  checkPriority(record.priority)
  checkDelay(record.delay)
  checkSize(record)
  if (id !== undefined && encodeWritableName('the job id', queue.native('jobs', id)).length > MAX_NAME_BYTES)
    refuse('invalid-request', `a queue's name and a job's id have at most ${MAX_NAME_BYTES} bytes together`)
}

/** Corrects the timestamps, which BullMQ has read from this machine's clock. */
export async function dated(session: Session, additions: readonly Addition[]): Promise<readonly Addition[]> {
  await session.synced()
  const correctionMs = session.correctionMs()
  if (correctionMs === 0) return additions
  return additions.map((one) => ({ ...one, record: { ...one.record, timestamp: one.record.timestamp + correctionMs } }))
}

/** Resolves with each job's id, or with the reason why it was left out. */
async function addJobs(tx: Transaction, additions: readonly Addition[]): Promise<readonly (string | JobError)[]> {
  const jobs = await withIds(tx, additions)
  const generated = jobs.filter((_, i) => additions[i]?.id === undefined)
  const homes = jobs.flatMap(({ queue, id }, i) => (additions[i]?.isUnique ? [] : homesOf(queue, id)))
  if (jobs.length - generated.length <= MAX_BATCH && generated.length <= MAX_GENERATED) {
    assumeUnused(tx, generated)
    for (const key of homes) tx.assume(key, undefined)
  }
  const holders = jobs.flatMap(({ queue, record: { deduplicationId: id } }) =>
    id ? queue.own('deduplication', id) : [],
  )
  await tx.read([...homes, ...holders])
  const results: (string | JobError)[] = []
  for (const [i, job] of jobs.entries()) results.push(await addOne(tx, job, additions[i] as Addition))
  return results
}

/**
 * A restore or an `obliterate` can lower the counter, so generated ids are fenced too. Those that differ only in their
 * last digit share a range, in which no older id lies.
 */
function assumeUnused(tx: Transaction, generated: readonly Job[]): void {
  for (const decade of groupBy(generated, ({ queue, id }) => queue.root + id.slice(0, -1)).values()) {
    const homes = decade.map(({ queue, id }) => homesOf(queue, id))
    for (const home of [0, 1, 2, 3] as const) tx.assumeEmptyRange(homes.map((keys) => keys[home]))
  }
}

async function withIds(tx: Transaction, additions: readonly Addition[]): Promise<readonly Job[]> {
  const lacking = additions.filter(({ id }) => id === undefined)
  const generated = new Map<string, string[]>()
  for (const { queue } of lacking) {
    if (generated.has(queue.name)) continue
    const count = lacking.filter((one) => one.queue.name === queue.name).length
    generated.set(queue.name, (await nextIds(tx, queue, count)).toReversed())
  }
  return additions.map(({ queue, id, record }) => ({
    queue,
    id: id ?? (generated.get(queue.name)?.pop() as string),
    record,
    state: undefined,
  }))
}

const exists = (tx: Transaction, { queue, id }: Job): boolean =>
  homesOf(queue, id).some((key) => tx.peek(key) !== undefined)

async function addOne(tx: Transaction, given: Job, addition: Addition): Promise<string | JobError> {
  let job = given
  const { queue, record } = job
  const name = record.parent && nameOfParent(record.parent)
  const parent = name && (await loadParent(tx, name))
  if (record.parent !== undefined && parent === undefined) return parentError(tx.session, 'noParent', record.parent)
  while (addition.id === undefined && exists(tx, job)) {
    job = { queue, record, state: undefined, id: (await nextIds(tx, queue, 1))[0] as string }
    await tx.read(homesOf(queue, job.id))
  }
  if (exists(tx, job)) return addDuplicate(tx, job, parent)
  for (const key of homesOf(queue, job.id)) tx.fence(key)
  const standIn = record.opts.deduplication && (await deduplicate(tx, job, record.opts.deduplication))
  if (standIn !== undefined) return standIn
  if (parent !== undefined) addChild(tx, parent, job)
  await insertJob(tx, job, addition)
  return job.id
}

/** A parent that this transaction has added needs neither a read nor a fence. */
async function loadParent(tx: Transaction, { queue, id }: JobName): Promise<StoredJob | undefined> {
  const key = queue.own('records', id)
  const added = tx.stored(key) === undefined ? tx.peek(key) : undefined
  return added === undefined
    ? loadJob(tx, queue, id)
    : { queue, id, record: parseRecord(added), state: 'waiting-children' }
}

/** Stores a job whose id is free, in the state that its options call for. */
export async function insertJob(
  tx: Transaction,
  job: Job,
  { waitsForChildren, heldBy }: Pick<Addition, 'waitsForChildren' | 'heldBy'> = {},
): Promise<void> {
  const { queue, id: jobId, record } = job
  const { name, timestamp } = record
  // Skein's own calls recognise the queue by its counter, so jobs with custom ids need one too.
  await tx.ensure(queue.single('last-id'), 0)
  tx.emit(queue, { event: 'added', jobId, name })
  if (waitsForChildren) {
    makeParentWait(tx, { ...job, record: { ...record, hasChildren: true } }, timestamp, heldBy)
    tx.emit(queue, { event: 'waiting-children', jobId })
  } else if (heldBy === undefined) await enqueue(tx, job)
  else makeParentWait(tx, job, timestamp, heldBy)
}

async function enqueue(tx: Transaction, job: Job): Promise<void> {
  const { delay = 0, priority, timestamp, opts } = job.record
  if (delay > 0) return makeDelayed(tx, job, delay, timestamp)
  await makeWaiting(tx, job, { priority, isFront: opts.lifo === true && !priority })
  tx.emit(job.queue, { event: 'waiting', jobId: job.id })
}

/** Lets the jobs run that the staged flow `heldBy` has added. */
export async function releaseHeld(tx: Transaction, names: readonly JobName[], heldBy: string): Promise<void> {
  await prefetchJobs(tx, names)
  for (const { queue, id } of names) {
    const job = await loadJob(tx, queue, id)
    if (job?.record.heldBy !== heldBy) continue
    if (job.record.hasChildren) await releaseIfUnblocked(tx, updateJob(tx, job, { heldBy: undefined }))
    else await enqueue(tx, job)
  }
}

/** The job with that id stays as it is, but is adopted by the parent unless it has another. */
async function addDuplicate(tx: Transaction, job: Job, parent: StoredJob | undefined): Promise<string | JobError> {
  const { queue, id, record } = job
  if (parent !== undefined && record.parent !== undefined) {
    const existing = await loadJob(tx, queue, id)
    if (existing === undefined) refuse('internal', `the job ${id} vanished within a transaction`)
    const former = existing.record.parent
    if (former !== undefined && jobKeyOf(former) !== jobKeyOf(record.parent)) {
      const other = nameOfParent(former)
      if ((await loadJob(tx, other.queue, other.id)) !== undefined)
        return parentError(tx.session, 'otherParent', record.parent)
    }
    updateJob(tx, existing, { parent: record.parent })
    addChild(tx, parent, existing)
    if (existing.state === 'completed') {
      tx.delete(childKey(parent, 'unprocessed', existing))
      tx.put(childKey(parent, 'processed', existing), existing.record.returnvalue ?? null)
    }
  }
  tx.emit(queue, { event: 'duplicated', jobId: id })
  return id
}

/**
 * Adds jobs in one transaction. A parent is released at its end if its children have all completed before, or in a
 * whole flow if none is pending. As on Redis, one that was refused a child keeps waiting.
 */
export async function addAll(
  tx: Transaction,
  additions: readonly Addition[],
  isWholeFlow: boolean = false,
): Promise<readonly (string | JobError)[]> {
  const results = await addJobs(tx, additions)
  const [refused, settled] = [new Map<string, JobName>(), new Map<string, JobName>()]
  for (const [i, { queue, id, record }] of additions.entries()) {
    if (record.parent === undefined || id === undefined) continue
    const [key, parent] = [jobKeyOf(record.parent), nameOfParent(record.parent)]
    if (results[i] instanceof Error) refused.set(key, parent)
    else if (isWholeFlow || tx.peek(childKey(parent, 'processed', { queue, id })) !== undefined)
      settled.set(key, parent)
  }
  for (const [key, parent] of settled) if (!refused.has(key)) await releaseIfUnblocked(tx, parent)
  for (const name of refused.values()) {
    const parent = await loadParent(tx, name)
    // The end of its staged flow then passes it over.
    if (parent?.record.heldBy !== undefined) updateJob(tx, parent, { heldBy: undefined })
  }
  return results
}

type Added = { readonly result: string | JobError } | { readonly error: unknown }

/** One batch at a time, so that concurrent calls keep their order. */
function createAdder(session: Session): (addition: Addition) => Promise<Added> {
  const addBatch = async (additions: readonly Addition[]): Promise<readonly Added[]> => {
    try {
      const results = await transact(session, async (tx) => addAll(tx, additions), { maySplit: additions.length > 1 })
      return results.map((result) => ({ result }))
    } catch (error) {
      if (additions.length === 1 || !isTxnRejection(error)) return additions.map(() => ({ error }))
      const half = additions.length >> 1
      return [...(await addBatch(additions.slice(0, half))), ...(await addBatch(additions.slice(half)))]
    }
  }
  return createBatcher(async (additions) => {
    const added: Added[] = []
    for (const batch of batchesOf(await dated(session, additions))) added.push(...(await addBatch(batch)))
    return added
  }, MAX_GENERATED)
}

/** Divides additions by the compares that they need. A job that continues a run of generated ids needs none of its own. */
function batchesOf(additions: readonly Addition[]): readonly (readonly Addition[])[] {
  const batches: Addition[][] = []
  let fenced = MAX_BATCH
  for (const addition of additions) {
    const { queue, id, record } = addition
    const previous = batches.at(-1)?.at(-1)
    const isPlain = (id ?? record.parent ?? record.deduplicationId) === undefined
    const continuesRun = isPlain && previous?.id === undefined && previous?.queue.name === queue.name
    fenced += continuesRun ? 1 / IDS_PER_RANGE : 1
    if (fenced > MAX_BATCH) {
      batches.push([])
      fenced = 1
    }
    batches.at(-1)?.push(addition)
  }
  return batches
}

export async function addJob(session: Session, addition: Addition): Promise<string> {
  checkAddition(addition)
  const added = await session.part(createAdder)(addition)
  if ('error' in added) throw added.error
  if (added.result instanceof Error) throw added.result
  return added.result
}
