/**
 * `addBulk`, which adds all of its jobs or none. One that exceeds a transaction is staged in chunks, and committed by one
 * write to its header. Each chunk is then consumed in the transaction that adds its jobs. If the producer dies, a
 * worker's stall check completes a committed bulk, and deletes any other.
 */
import { messageOf, refuse, text, toHex } from '../../platform/base/index.ts'
import { addAll, checkAddition, dated, parentError, type Addition } from './add.ts'
import type { JobError } from './errors.ts'
import { nameOfParent } from './flows.ts'
import { loadJob } from './job-store.ts'
import { idAfter, sortable } from './keys.ts'
import { jobKeyOf } from './record.ts'
import type { BoundQueue, Session } from './session.ts'
import { hasCode, transact, type Transaction } from './transaction.ts'

type Header = { readonly isCommitted: boolean; readonly chunks: number; readonly touchedMs: number }
type Staged = Pick<Addition, 'id' | 'record'>
type Bulk = BoundQueue & { readonly id: string }

const MAX_CHUNK_JOBS = 500
/** In UTF-16 units, of up to three bytes. A request has at most 1.5 MiB. */
const MAX_CHUNK_LENGTH = 300_000
/** A bulk whose header is this old has lost its producer. */
const ABANDONED_MS = 30_000

export async function addBulk({ session, queue }: BoundQueue, given: readonly Addition[]): Promise<string[]> {
  given.forEach(checkAddition)
  const additions = await dated(session, given)
  const chunks = split(additions.map(({ id, record }) => ({ id, record })))
  if (chunks.length <= 1) {
    try {
      return await transact(session, async (tx) => idsOf(await addAll(tx, additions)), { maySplit: true })
    } catch (error) {
      if (!hasCode(error, 'request-too-large')) throw error
    }
  }
  await checkParents(session, additions)
  const bulk = { session, queue, id: toHex(session.internals.world.random.bytes(8)) }
  await stage(bulk, chunks)
  const results = await consume(bulk, chunks.length).catch((error: unknown) =>
    refuse(
      'outcome-unknown',
      `this addBulk is committed, but was interrupted: ${messageOf(error)}`,
      "Do not repeat it. A worker's stall check adds the remaining jobs.",
    ),
  )
  if (results.length < additions.length)
    refuse('outcome-unknown', 'the jobs were added, but their ids are unknown: a worker completed this slow addBulk')
  return idsOf(results)
}

function idsOf(results: readonly (string | JobError)[]): string[] {
  return results.map((result) => {
    if (result instanceof Error) throw result
    return result
  })
}

function split(jobs: readonly Staged[]): readonly (readonly Staged[])[] {
  const chunks: Staged[][] = []
  let length = 0
  for (const job of jobs) {
    const json = JSON.stringify(job)
    const last = chunks.at(-1)
    const fits = last !== undefined && last.length < MAX_CHUNK_JOBS && length + json.length <= MAX_CHUNK_LENGTH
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

function touch(tx: Transaction, { session, queue, id }: Bulk, header: Omit<Header, 'touchedMs'>): void {
  tx.put(queue.own('bulks', id), { ...header, touchedMs: session.clusterMs() })
}

async function stage(bulk: Bulk, chunks: readonly (readonly Staged[])[]): Promise<void> {
  for (const [index, chunk] of chunks.entries())
    await transact(bulk.session, async (tx) => {
      if (index > 0 && (await tx.get(bulk.queue.own('bulks', bulk.id))) === undefined)
        refuse('cancelled', 'no job was added: this addBulk was taken for abandoned, or its queue was obliterated')
      tx.put(chunkKey(bulk, index), chunk)
      touch(tx, bulk, { isCommitted: index === chunks.length - 1, chunks: chunks.length })
    })
}

/** Resolves with the results of the jobs that this call has added. */
async function consume(bulk: Bulk, chunks: number): Promise<readonly (string | JobError)[]> {
  const { session, queue, id } = bulk
  const results: (string | JobError)[] = []
  for (let index = 0, most = MAX_CHUNK_JOBS; index < chunks;) {
    const key = chunkKey(bulk, index)
    try {
      const step = await transact(
        session,
        async (tx) => {
          const staged = (await tx.get<readonly Staged[]>(key)) ?? []
          if (staged.length === 0) return { added: [], isDone: true }
          const additions = staged.slice(0, most).map((job) => ({ queue, id: job.id, record: job.record }))
          const isDone = staged.length <= most
          if (isDone) tx.delete(key)
          else tx.put(key, staged.slice(most))
          if (isDone && index === chunks - 1) tx.delete(queue.own('bulks', id))
          else touch(tx, bulk, { isCommitted: true, chunks })
          return { added: await addAll(tx, additions), isDone }
        },
        { maySplit: most > 1 },
      )
      results.push(...step.added)
      if (step.isDone) index++
    } catch (error) {
      if (!hasCode(error, 'request-too-large') || most === 1) throw error
      most >>= 1
    }
  }
  return results
}

export async function recoverBulks({ session, queue }: BoundQueue): Promise<void> {
  const prefix = queue.own('bulks')
  for (const { key } of await session.client.scan({ prefix, keysOnly: true }).all()) {
    const bulk = { session, queue, id: idAfter(prefix, key) }
    const committed = await transact(session, async (tx) => {
      const header = await tx.get<Header>(text(key))
      if (header === undefined || header.touchedMs + ABANDONED_MS > session.clusterMs()) return undefined
      if (header.isCommitted) return header
      tx.delete(text(key))
      tx.deletePrefix(queue.under('chunks', bulk.id))
      return undefined
    })
    if (committed !== undefined) await consume(bulk, committed.chunks)
  }
}
