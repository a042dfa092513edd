/**
 * `addBulk` and flows, which a crash never leaves half added. One that exceeds a transaction is staged in chunks, and
 * committed by one write to its header. Each chunk is then consumed in the transaction that adds its jobs. Those of a flow
 * are held back, and further chunks release them. If the producer dies, a worker's stall check completes what is
 * committed, and deletes the rest. A call that repeats an interrupted one completes that first: its chunks would
 * otherwise add jobs again that have run by then.
 */
import { EMPTY, messageOf, refuse, text, toHex, utf8 } from '../../platform/base/index.ts'
import type { KeyValue } from '../../protocol/etcd/index.ts'
import { jsonObjectIn } from '../../protocol/wire/index.ts'
import { addAll, checkAddition, dated, parentError, releaseHeld, type Addition } from './add.ts'
import type { JobError } from './errors.ts'
import { nameOfParent } from './flows.ts'
import { skipIfFull } from './full-store.ts'
import { loadJob } from './job-store.ts'
import { idAfter, QueueKeys, sortable } from './keys.ts'
import { jobKeyOf } from './record.ts'
import type { BoundQueue, Session } from './session.ts'
import { hasCode, rangeOf, transact, type Transaction } from './transaction.ts'

type Header = { readonly isCommitted: boolean; readonly chunks: number; readonly touchedMs: number }
/** `queue` is a qualified name. Only the jobs of a flow have one. */
type StagedJob = Omit<Addition, 'queue'> & { readonly queue?: string }
type Release = { readonly queue: string; readonly id: string }
type Staged = StagedJob | Release
/** Flows have their own section, because workers of 0.7.0 would complete them as bulks. */
type Bulk = BoundQueue & { readonly id: string; readonly section: 'bulks' | 'flows' }
type CommittedBulk = Bulk & { readonly chunks: number }

const MAX_CHUNK_JOBS = 500
/** For jobs that are each fenced, which a transaction can do for 96 keys. */
const MAX_FENCED_JOBS = 80
const MAX_UNSTAGED_FLOW = 600
/** In UTF-16 units, of up to three bytes. A request has at most 1.5 MiB. */
const MAX_CHUNK_LENGTH = 300_000
/** A bulk whose header is this old has lost its producer. */
const ABANDONED_MS = 30_000
/** After an outage every header is old, and a live producer needs a moment to write again. */
const GRACE_MS = 5_000
/** A live producer nearly always rewrites its header within this time, which spares others the read of its chunks. */
const STEP_MS = 250
const FIRST_POLL_MS = 10
/** A call with so few jobs, in one chunk, always fits a transaction. So it repeats no staged one. */
const NEVER_STAGED_JOBS = 10
const SECTIONS = ['bulks', 'flows'] as const

/** `onAdded` gets each job that is stored, even if the call then rejects for another. */
export async function addBulk(
  { session, queue }: BoundQueue,
  given: readonly Addition[],
  onAdded?: (index: number, id: string) => void,
): Promise<string[]> {
  given.forEach(checkAddition)
  const additions = await dated(session, given)
  const results = await afterInterrupted({ session, queue }, additions, async (justAdded) => {
    // Workers may already have run and removed these.
    const isAdded = ({ id, record }: Addition): boolean => id !== undefined && !record.parent && justAdded.has(id)
    const rest = additions.filter((addition) => !isAdded(addition))
    const ofRest = (await addWholeBulk({ session, queue }, rest)).toReversed()
    return additions.map((addition) => (isAdded(addition) ? addition.id : ofRest.pop()) as string | JobError)
  })
  for (const [index, result] of results.entries()) if (typeof result === 'string') onAdded?.(index, result)
  return idsOf(results)
}

async function addWholeBulk(
  { session, queue }: BoundQueue,
  additions: readonly Addition[],
): Promise<readonly (string | JobError)[]> {
  const chunks = split(
    additions.map(({ id, record }) => ({ id, record })),
    MAX_CHUNK_JOBS,
  )
  if (chunks.length <= 1) {
    try {
      return await transact(session, async (tx) => addAll(tx, additions), { maySplit: true })
    } catch (error) {
      if (!hasCode(error, 'request-too-large')) throw error
    }
  }
  await checkParents(session, additions)
  const results = await commitStaged(newBulk({ session, queue }, 'bulks'), chunks)
  if (results.length < additions.length)
    refuse(
      'outcome-unknown',
      'the jobs were added, but their ids are unknown: another client completed this slow addBulk',
    )
  return results
}

/** Resolves with each job's id, or BullMQ's code for the reason why it was left out. */
export async function addFlow(session: Session, given: readonly Addition[]): Promise<readonly (string | number)[]> {
  given.forEach(checkAddition)
  const additions = await dated(session, given)
  const queue = additions[0]?.queue
  if (queue === undefined) return []
  const results = await afterInterrupted({ session, queue }, additions, async () => addWholeFlow(session, additions))
  return results.map((result) => (result instanceof Error ? result.code : result))
}

async function addWholeFlow(session: Session, additions: readonly Addition[]): Promise<readonly (string | JobError)[]> {
  if (additions.length <= MAX_UNSTAGED_FLOW) {
    try {
      return await transact(session, async (tx) => addAll(tx, additions, true), { maySplit: true })
    } catch (error) {
      if (!hasCode(error, 'request-too-large')) throw error
    }
  }
  await checkRights(session, additions)
  const bulk = newBulk({ session, queue: (additions[0] as Addition).queue }, 'flows')
  const jobs = additions.map((job) => ({ ...job, queue: job.queue.name, heldBy: bulk.id }))
  // BullMQ has given each job of a flow its id.
  const releases = jobs.map(({ queue, id }) => ({ queue, id: id as string }))
  const most = jobs.filter(({ isUnique }) => !isUnique).length > MAX_FENCED_JOBS ? MAX_FENCED_JOBS : MAX_CHUNK_JOBS
  const results = await commitStaged(bulk, [...split(jobs, most), ...split(releases, MAX_FENCED_JOBS)])
  if (results.length < jobs.length)
    refuse(
      'outcome-unknown',
      `another client completed this slow flow, or ${bulk.queue.name} was obliterated meanwhile`,
    )
  return results
}

/** A committed flow must not stop at a queue that the user may not write. Servers check both branches of a transaction. */
async function checkRights(session: Session, additions: readonly Addition[]): Promise<void> {
  const names = new Set(additions.flatMap(({ queue, record }) => [queue.name, record.parent?.queueKey ?? queue.name]))
  for (const name of names) {
    const deleteRange = { key: utf8(new QueueKeys(name).own('flows')), rangeEnd: EMPTY, prevKv: true }
    await session.client.txn({ compare: [], success: [], failure: [{ type: 'deleteRange', deleteRange }] })
  }
}

function newBulk(bound: BoundQueue, section: Bulk['section']): Bulk {
  return { ...bound, section, id: toHex(bound.session.internals.world.random.bytes(8)) }
}

async function commitStaged(
  bulk: Bulk,
  chunks: readonly (readonly Staged[])[],
): Promise<readonly (string | JobError)[]> {
  await stage(bulk, chunks)
  return consume(bulk, chunks.length).catch((error: unknown) => refuseInterrupted(bulk, error))
}

function refuseInterrupted(bulk: Bulk, error: unknown): never {
  return refuse(
    'outcome-unknown',
    `this ${bulk.section === 'flows' ? 'flow' : 'addBulk'} is committed, but was interrupted: ${messageOf(error)}`,
    `Repeat it only if every job has a jobId. The stall check of a worker of ${bulk.queue.name} adds the remaining jobs.`,
  )
}

function idsOf(results: readonly (string | JobError)[]): string[] {
  return results.map((result) => {
    if (result instanceof Error) throw result
    return result
  })
}

function split(jobs: readonly Staged[], most: number): readonly (readonly Staged[])[] {
  const chunks: Staged[][] = []
  let length = 0
  for (const job of jobs) {
    const json = JSON.stringify(job)
    const last = chunks.at(-1)
    const fits = last !== undefined && last.length < most && length + json.length <= MAX_CHUNK_LENGTH
    length = (fits ? length : 0) + json.length
    if (fits) last.push(job)
    else chunks.push([job])
  }
  return chunks
}

async function checkParents(session: Session, additions: readonly Addition[]): Promise<void> {
  const parents = new Map(additions.flatMap(({ record: { parent } }) => (parent ? [[jobKeyOf(parent), parent]] : [])))
  for (const parent of parents.values()) {
    const { queue, id } = nameOfParent(parent)
    if ((await transact(session, async (tx) => loadJob(tx, queue, id))) === undefined)
      throw parentError(session, 'noParent', parent)
  }
}

const chunkKey = ({ queue, id }: Bulk, index: number): string => queue.under('chunks', id) + sortable(index)

function touch(tx: Transaction, { session, queue, id, section }: Bulk, header: Omit<Header, 'touchedMs'>): void {
  tx.put(queue.own(section, id), { ...header, touchedMs: session.clusterMs() })
}

async function stage(bulk: Bulk, chunks: readonly (readonly Staged[])[]): Promise<void> {
  for (const [index, chunk] of chunks.entries())
    await transact(bulk.session, async (tx) => {
      if (index > 0 && (await tx.get(bulk.queue.own(bulk.section, bulk.id))) === undefined)
        refuse('cancelled', 'no job was added: this call was taken for abandoned, or its queue was obliterated')
      tx.put(chunkKey(bulk, index), chunk)
      touch(tx, bulk, { isCommitted: index === chunks.length - 1, chunks: chunks.length })
    })
}

/** Resolves with the results of the jobs that this call has added. */
async function consume(
  bulk: Bulk,
  chunks: number,
  upTo: 'releases' | 'end' = 'end',
): Promise<readonly (string | JobError)[]> {
  const { session, queue, id, section } = bulk
  const results: (string | JobError)[] = []
  const limits = { adding: MAX_CHUNK_JOBS, releasing: MAX_CHUNK_JOBS }
  for (let index = 0; index < chunks;) {
    const key = chunkKey(bulk, index)
    const tried: { phase: keyof typeof limits; jobs: number } = { phase: 'adding', jobs: 1 }
    try {
      const step = await transact(
        session,
        async (tx) => {
          const staged = (await tx.get<readonly Staged[]>(key)) ?? []
          if (staged.length === 0) return { added: [], isDone: true }
          tried.phase = staged.every(isRelease) ? 'releasing' : 'adding'
          if (tried.phase === 'releasing' && upTo === 'releases') return undefined
          const most = (tried.jobs = Math.min(limits[tried.phase], staged.length))
          const isDone = staged.length <= most
          if (isDone) tx.delete(key)
          else tx.put(key, staged.slice(most))
          if (isDone && index === chunks - 1) tx.delete(queue.own(section, id))
          else touch(tx, bulk, { isCommitted: true, chunks })
          return { added: await apply(tx, bulk, staged.slice(0, most)), isDone }
        },
        { maySplit: limits.adding > 1 && limits.releasing > 1 },
      )
      if (step === undefined) break
      results.push(...step.added)
      if (step.isDone) index++
    } catch (error) {
      if (!hasCode(error, 'request-too-large') || tried.jobs === 1) throw error
      limits[tried.phase] = tried.jobs >> 1
    }
  }
  return results
}

const isRelease = (staged: Staged): staged is Release => !('record' in staged)

/** A chunk has only jobs, or only releases. */
async function apply(tx: Transaction, bulk: Bulk, staged: readonly Staged[]): Promise<readonly (string | JobError)[]> {
  const located = <Item extends Staged>(item: Item): Omit<Item, 'queue'> & { readonly queue: QueueKeys } => ({
    ...item,
    queue: item.queue === undefined ? bulk.queue : new QueueKeys(item.queue),
  })
  await releaseHeld(tx, staged.filter(isRelease).map(located), bulk.id)
  return addAll(tx, staged.filter((item): item is StagedJob => !isRelease(item)).map(located))
}

export async function recoverBulks(bound: BoundQueue): Promise<void> {
  for (const section of SECTIONS) await recoverSection(bound, section)
}

async function recoverSection({ session, queue }: BoundQueue, section: Bulk['section']): Promise<void> {
  const prefix = queue.own(section)
  const isOld = (header: Header | undefined): boolean =>
    header !== undefined && header.touchedMs + ABANDONED_MS <= session.clusterMs()
  const headers = await session.client.scan({ prefix }).all()
  const old = headers.filter(({ value }) => isOld(jsonObjectIn(value) as Header | undefined))
  if (old.length > 0) await session.pause(GRACE_MS)
  for (const { key, modRevision } of old) {
    const bulk = { session, queue, section, id: idAfter(prefix, key) }
    const committed = await transact(session, async (tx) => {
      const header = await tx.get<Header>(text(key))
      if (header === undefined || tx.stored(text(key))?.modRevision !== modRevision) return undefined
      if (header.isCommitted) return header
      tx.delete(text(key))
      tx.deletePrefix(queue.under('chunks', bulk.id))
      return undefined
    })
    if (committed !== undefined) await takeOver({ ...bulk, chunks: committed.chunks }, 'end')
  }
}

async function takeOver(bulk: CommittedBulk, upTo: 'releases' | 'end'): Promise<readonly (string | JobError)[]> {
  return consume(bulk, bulk.chunks, upTo).catch((error: unknown) => {
    if (!hasCode(error, 'permission-denied')) throw error
    const warning = `an interrupted flow of ${bulk.queue.name} needs a worker that may write all its queues`
    bulk.session.warn('permission-denied', warning)
    return []
  })
}

/** Completes the queue's interrupted calls, for one that must see all their jobs. A full store cannot add them. */
export async function finishInterrupted(bound: BoundQueue): Promise<void> {
  for (const bulk of await findInterrupted(bound, () => true))
    await takeOver(bulk, 'end').catch(skipIfFull(bound.session, 'leaves an interrupted addBulk or flow unfinished'))
}

/**
 * Runs `add` once the interrupted calls with any of the same jobs have added theirs. Those of a flow are released only
 * afterwards, so `add` finds each as a duplicate. Those of a bulk can run at once, so `add` gets their ids.
 */
async function afterInterrupted<T>(
  bound: BoundQueue,
  additions: readonly Addition[],
  add: (justAdded: ReadonlySet<string | JobError>) => Promise<T>,
): Promise<T> {
  const own = new Set(additions.flatMap((addition) => identitiesOf(addition.queue.name, addition)))
  if (own.size === 0 || isNeverStaged(additions)) return add(new Set())
  const isRepeated = (staged: Staged): boolean =>
    identitiesOf(staged.queue ?? bound.queue.name, staged).some((identity) => own.has(identity))
  const interrupted = await findInterrupted(bound, isRepeated)
  const justAdded = new Set<string | JobError>()
  for (const bulk of interrupted) {
    const added = await takeOver(bulk, 'releases')
    if (bulk.section === 'bulks') for (const id of added) justAdded.add(id)
  }
  const results = await add(justAdded)
  for (const bulk of interrupted)
    if (bulk.section === 'flows') await takeOver(bulk, 'end').catch((error: unknown) => refuseInterrupted(bulk, error))
  return results
}

const isNeverStaged = (additions: readonly Addition[]): boolean =>
  additions.length <= NEVER_STAGED_JOBS &&
  split(
    additions.map(({ id, record }) => ({ id, record })),
    MAX_CHUNK_JOBS,
  ).length <= 1

/** The names by which another call can mean the same job. */
function identitiesOf(queue: string, { id, isUnique, record }: Partial<Omit<Addition, 'queue'>>): readonly string[] {
  const byId = id === undefined || isUnique ? [] : [`job ${queue}:${id}`]
  return record?.deduplicationId === undefined ? byId : [...byId, `deduplication ${queue}:${record.deduplicationId}`]
}

/**
 * The committed calls, oldest first, that make no progress and still have a job that `matches`. A live producer is left
 * alone, because it needs the results of all its chunks.
 */
async function findInterrupted(
  { session, queue }: BoundQueue,
  matches: (staged: Staged) => boolean,
): Promise<readonly CommittedBulk[]> {
  const inspect = async (section: Bulk['section'], stored: KeyValue): Promise<readonly CommittedBulk[]> => {
    const header = jsonObjectIn(stored.value) as Header | undefined
    if (header?.isCommitted !== true || !(await staysUnchanged(session, stored, STEP_MS))) return []
    const bulk = { session, queue, section, id: idAfter(queue.own(section), stored.key), chunks: header.chunks }
    return (await hasStaged(bulk, matches)) && (await staysUnchanged(session, stored, GRACE_MS)) ? [bulk] : []
  }
  const ranges = await transact(session, async (tx) =>
    tx.ranges(SECTIONS.map((section) => rangeOf(queue.own(section)))),
  )
  const headers = SECTIONS.flatMap((section, i) => (ranges[i]?.kvs ?? []).map((stored) => ({ section, stored })))
  headers.sort((a, b) => a.stored.createRevision - b.stored.createRevision)
  return (await Promise.all(headers.map(async ({ section, stored }) => inspect(section, stored)))).flat()
}

async function staysUnchanged(session: Session, { key, modRevision }: KeyValue, forMs: number): Promise<boolean> {
  for (let waitedMs = 0; waitedMs < forMs;) {
    const pauseMs = Math.min(Math.max(FIRST_POLL_MS, waitedMs), forMs - waitedMs)
    await session.pause(pauseMs)
    waitedMs += pauseMs
    const { kvs } = await session.client.range({ key, keysOnly: true })
    if (kvs[0]?.modRevision !== modRevision) return false
  }
  return true
}

async function hasStaged(bulk: CommittedBulk, matches: (staged: Staged) => boolean): Promise<boolean> {
  // From the end, because the first chunks are consumed first.
  for (let index = bulk.chunks - 1; index >= 0; index--) {
    const staged = await transact(bulk.session, async (tx) => tx.get<readonly Staged[]>(chunkKey(bulk, index)))
    if (staged === undefined) return false
    if (staged.some(matches)) return true
  }
  return false
}
