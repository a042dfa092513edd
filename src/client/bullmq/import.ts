/** Plans the writes that add a job from Redis. The importer commits them together with its receipt. */
import type { JobsOptions } from 'bullmq'
import type { Client, Operation } from '../index.ts'
import { checkAddition } from './add.ts'
import { holderOf, putHolder } from './deduplication.ts'
import { loadJob, makeDelayed, makeWaiting } from './job-store.ts'
import { QueueKeys } from './keys.ts'
import type { JobRecord } from './record.ts'
import { sessionOf, type Session } from './session.ts'
import { Transaction } from './transaction.ts'

export type ImportedJob = {
  /** Undefined for an id from the counter. */
  readonly id: string | undefined
  readonly record: Omit<JobRecord, 'opts'> & { readonly opts: object }
  /** 0 unless the job is delayed. */
  readonly dueMs: number
  /** If the job holds its deduplication id: for how much longer, or Infinity until it finishes. */
  readonly deduplicatesMs: number | undefined
}

export class ImportTarget {
  readonly nativeName: string
  readonly #session: Session
  readonly #queue: QueueKeys
  /** No job in Redis has a generated id above this, and this import has given none. */
  #lastId: number

  constructor(client: Client, qualifiedName: string, lastRedisId: number, applicationMs: () => number) {
    this.#session = sessionOf(client, { applicationMs, loadBullmq: () => undefined })
    this.#queue = new QueueKeys(qualifiedName)
    this.#lastId = lastRedisId
    this.nativeName = this.#queue.nativeName
  }

  /** Resolves with undefined if the id is taken. The operation's conditions fail after a conflict. */
  async plan({ dueMs, deduplicatesMs, ...given }: ImportedJob): Promise<Operation<string> | undefined> {
    const [session, queue] = [this.#session, this.#queue]
    const record = { ...given.record, opts: given.record.opts as JobsOptions }
    checkAddition({ queue, id: given.id, record })
    await session.synced()
    const tx = new Transaction(session, false, undefined)
    const counterKey = queue.single('last-id')
    await tx.read([counterKey])
    const counter = Number(tx.peek(counterKey) ?? -1)
    if (given.id === undefined) this.#lastId = Math.max(this.#lastId, counter) + 1
    const id = given.id ?? String(this.#lastId)
    if ((await loadJob(tx, queue, id)) !== undefined) return undefined
    // Producers would otherwise have to skip the imported ids one by one.
    if (counter < this.#lastId) {
      tx.fence(counterKey)
      tx.put(counterKey, this.#lastId)
    }

    const { name, deduplicationId, priority, delay = 0 } = record
    if (deduplicationId && deduplicatesMs !== undefined && (await holderOf(tx, queue, deduplicationId)) === undefined) {
      const untilMs = deduplicatesMs === Infinity ? undefined : session.clusterMs() + deduplicatesMs
      putHolder(tx, queue, deduplicationId, { jobId: id, untilMs })
    }
    const job = { queue, id, record, state: undefined }
    tx.emit(queue, { event: 'added', jobId: id, name })
    if (dueMs > 0) await makeDelayed(tx, job, delay, dueMs - delay)
    else {
      await makeWaiting(tx, job, { priority })
      tx.emit(queue, { event: 'waiting', jobId: id })
    }
    return { space: session.internals.space, request: tx.toRequest(), read: () => id }
  }
}
