/**
 * Staged calls whose producer has died. A worker's stall check completes what is committed, and deletes the rest. A call
 * that repeats one completes it first: its chunks would otherwise add jobs again that have run by then.
 */
import { text } from '../../platform/base/index.ts'
import type { KeyValue } from '../../protocol/etcd/index.ts'
import { jsonObjectIn } from '../../protocol/wire/index.ts'
import type { Addition } from './add.ts'
import type { JobError } from './errors.ts'
import { skipIfFull } from './full-store.ts'
import { idAfter } from './keys.ts'
import type { BoundQueue, Session } from './session.ts'
import {
  type Bulk,
  type Header,
  type Staged,
  chunkKey,
  consume,
  MAX_CHUNK_JOBS,
  refuseInterrupted,
  split,
} from './staging.ts'
import { hasCode, rangeOf, transact } from './transaction.ts'

type CommittedBulk = Bulk & { readonly chunks: number }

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
export async function afterInterrupted<T>(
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
