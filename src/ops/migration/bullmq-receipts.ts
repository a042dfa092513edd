/**
 * Makes moving a BullMQ job to Skein idempotent. No transaction spans both, so a job is pushed together with a receipt
 * key, and then removed from Redis. An import that finds the receipt after a crash only removes the job.
 *
 * Each import also writes a fencing key, which all its writes check. Without it one import could delete a receipt that
 * a concurrent one still needs.
 */
import { failure, latin1, SkeinError } from '../../platform/base/index.ts'
import { codecs, type Client, type Comparison, type Operation, type View } from '../../client/index.ts'
import type { BullmqJob, JobVersion } from './bullmq-queue.ts'
import { replyText } from './common.ts'
import type { QuotaForecast } from './quota-forecast.ts'

/**
 * The record in Skein that a BullMQ job was already pushed. All fields are optional, because 0.4.0 wrote empty
 * receipts.
 */
export type Receipt = Partial<JobVersion> & { readonly source?: string }

const FENCE = 'run'
const MAX_SHARING_BYTES = 1_048_576

export class Receipts {
  readonly #client: Client
  readonly #view: View<string>
  readonly #source: string
  /** The keys of the jobs that a dry run would have pushed. */
  readonly #rehearsed = new Set<string>()
  #fenceRevision = 0
  /** The key of a receipt whose job has been removed from Redis. The next transaction in Skein deletes it. */
  #spent: string | undefined

  constructor(client: Client, queue: string, source: string) {
    this.#client = client
    this.#view = client.with({ codec: codecs.text, prefix: `moved-from-bullmq/${encodeURIComponent(queue)}/` })
    this.#source = source
  }

  /** Rewrites the fencing key, so that all further writes of an earlier import into this queue fail. */
  async begin(): Promise<void> {
    this.#fenceRevision = (await this.#view.put(FENCE, '')).revision
  }

  async find(job: BullmqJob): Promise<Receipt | undefined> {
    // Delete a spent receipt first, or a BullMQ job re-added with the same id and timestamp would count as already
    // moved.
    if (this.#spent === keyOf(job)) await this.#commit([], [])
    const entry = await this.#view.get(keyOf(job))
    return entry && parseReceipt(entry.value)
  }

  /** Rejects unless this user may write receipts and make this push, which is not made. */
  async requireWritable(push: Operation<string>): Promise<void> {
    await this.#rehearse([], [push, this.#view.op.put(FENCE, '')])
  }

  /**
   * Pushes a job and writes its receipt in one transaction. Resolves with its Skein id, or undefined if that id is
   * taken.
   */
  async pushWithReceipt(job: BullmqJob, push: Operation<string>): Promise<string | undefined> {
    // The deletion of the last receipt must not be what makes this job's request too large.
    if (this.#spent !== undefined && job.sizeBytes > MAX_SHARING_BYTES) await this.#commit([], [])
    const results = await this.#commit(isIdFree(push), [push, this.#receiptFor(job)])
    return results?.[0] as string | undefined
  }

  /** The dry run of `pushWithReceipt`. Resolves with whether the job's id is free, after the earlier pushes too. */
  async rehearsePush(job: BullmqJob, push: Operation<string>, forecast: QuotaForecast): Promise<boolean> {
    const conditions = isIdFree(push)
    return forecast.admit([push], async () => {
      await this.#rehearse(conditions, [push, this.#receiptFor(job)])
      const [jobKey] = conditions.map(({ compare }) => latin1(compare.key))
      if (jobKey === undefined) return true
      const inSkein = this.#client.txn().if(...conditions)
      if (this.#rehearsed.has(jobKey) || !(await inSkein.commit()).succeeded) return false
      this.#rehearsed.add(jobKey)
      return true
    })
  }

  /** Marks a job's receipt for deletion by the next transaction. Call it once the job has been removed from Redis. */
  async release(job: BullmqJob): Promise<void> {
    if (this.#spent !== undefined) await this.#commit([], [])
    this.#spent = keyOf(job)
  }

  /**
   * Deletes the import's fencing key and this BullMQ queue's receipts, except those of jobs that are still in Redis.
   */
  async finish(isInRedis: (id: string) => Promise<boolean>): Promise<void> {
    await this.#commit([], [])
    for (const { key, value } of await this.#view.scan().all()) {
      if (key === FENCE || (parseReceipt(value).source ?? this.#source) !== this.#source) continue
      if (!(await isInRedis(key.slice(0, key.lastIndexOf('/'))))) await this.#commit([], [this.#view.op.delete(key)])
    }
    await this.#commit([], [this.#view.op.delete(FENCE)])
  }

  #receiptFor(job: BullmqJob): Operation<unknown> {
    const receipt: Receipt = { source: this.#source, digest: job.digest, dueMs: job.dueMs }
    return this.#view.op.put(keyOf(job), JSON.stringify(receipt))
  }

  /** Sends the transaction of `#commit` with a fence that cannot hold. The servers check it, and write nothing. */
  async #rehearse(conditions: readonly Comparison[], operations: readonly Operation<unknown>[]): Promise<void> {
    await this.#client
      .txn()
      .if(this.#view.when(FENCE).modRevision.lessThan(0), ...conditions)
      .do(...operations)
      .else(this.#view.op.get(FENCE))
      .commit()
  }

  /**
   * Commits a transaction guarded by the fencing key. Resolves with its results, or undefined if one of `conditions` is
   * false.
   */
  async #commit(
    conditions: readonly Comparison[],
    operations: readonly Operation<unknown>[],
  ): Promise<readonly unknown[] | undefined> {
    const outcome = await this.#client
      .txn()
      .if(this.#view.when(FENCE).modRevision.equals(this.#fenceRevision), ...conditions)
      .do(...operations, ...(this.#spent === undefined ? [] : [this.#view.op.delete(this.#spent)]))
      .else(this.#view.op.get(FENCE))
      .commit()
    if (outcome.succeeded) this.#spent = undefined
    else if (outcome.results[0]?.modRevision !== this.#fenceRevision) {
      const hint = 'Nothing is lost: the newer import moves the remaining jobs.'
      throw new SkeinError({ ...failure('contended', 'another import into this queue has taken over'), hint })
    }
    return outcome.succeeded ? outcome.results : undefined
  }
}

/** A push with a taken job id is a no-op. As a condition of the whole transaction, it keeps the receipt unwritten too. */
function isIdFree({ space, request }: Operation<string>): readonly Comparison[] {
  return request.type === 'txn' ? request.txn.compare.map((compare) => ({ space, compare })) : []
}

/**
 * A receipt's key: the job's id and creation timestamp, which distinguishes it from a later job with the same custom
 * id.
 */
function keyOf({ id, fields }: BullmqJob): string {
  return `${id}/${replyText(fields.get('timestamp')) ?? ''}`
}

function parseReceipt(json: string): Receipt {
  return json === '' ? {} : (JSON.parse(json) as Receipt)
}

/**
 * Whether a job is unchanged since it was pushed to Skein. Past due times count as equal: BullMQ promotes due jobs even
 * when paused.
 */
export function matchesReceipt(
  job: JobVersion,
  { digest = job.digest, dueMs = job.dueMs }: Receipt,
  nowMs: number,
): boolean {
  return digest === job.digest && Math.max(dueMs, nowMs) === Math.max(job.dueMs, nowMs)
}
