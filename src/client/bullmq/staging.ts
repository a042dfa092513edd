/**
 * An `addBulk` or flow that exceeds a transaction is staged in chunks, and committed by one write to its header. Each
 * chunk is then consumed in the transaction that adds its jobs. Those of a flow are held back, and further chunks
 * release them.
 */
import { messageOf, refuse, toHex } from '../../platform/base/index.ts'
import { addAll, releaseHeld, type Addition } from './add.ts'
import type { JobError } from './errors.ts'
import { QueueKeys, sortable } from './keys.ts'
import type { BoundQueue } from './session.ts'
import { hasCode, transact, type Transaction } from './transaction.ts'

export type Header = { readonly isCommitted: boolean; readonly chunks: number; readonly touchedMs: number }
/** `queue` is a qualified name. Only the jobs of a flow have one. */
type StagedJob = Omit<Addition, 'queue'> & { readonly queue?: string }
type Release = { readonly queue: string; readonly id: string }
export type Staged = StagedJob | Release
/** Flows have their own section, because they are completed differently from bulks. */
export type Bulk = BoundQueue & { readonly id: string; readonly section: 'bulks' | 'flows' }

export const MAX_CHUNK_JOBS = 500
/** In UTF-16 units, of up to three bytes. A request has at most 1.5 MiB. */
const MAX_CHUNK_LENGTH = 300_000

export function newBulk(bound: BoundQueue, section: Bulk['section']): Bulk {
  return { ...bound, section, id: toHex(bound.session.internals.world.random.bytes(8)) }
}

export async function commitStaged(
  bulk: Bulk,
  chunks: readonly (readonly Staged[])[],
): Promise<readonly (string | JobError)[]> {
  await stage(bulk, chunks)
  return consume(bulk, chunks.length).catch((error: unknown) => refuseInterrupted(bulk, error))
}

export function refuseInterrupted(bulk: Bulk, error: unknown): never {
  return refuse(
    'outcome-unknown',
    `this ${bulk.section === 'flows' ? 'flow' : 'addBulk'} is committed, but was interrupted: ${messageOf(error)}`,
    `Repeat it only if every job has a jobId. The stall check of a worker of ${bulk.queue.name} adds the remaining jobs.`,
  )
}

export function split(jobs: readonly Staged[], most: number): readonly (readonly Staged[])[] {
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

export const chunkKey = ({ queue, id }: Bulk, index: number): string => queue.under('chunks', id) + sortable(index)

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
export async function consume(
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
