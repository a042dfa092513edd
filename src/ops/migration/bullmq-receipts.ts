/**
 * Makes moving a job idempotent. No transaction spans Redis and Skein, so a job is pushed together with a receipt, and
 * then removed from Redis. A run that finds the receipt after a crash only removes the job.
 *
 * Each run also writes a fencing key, which every write of the run checks. Without it one run could delete a receipt
 * that a concurrent one still needs.
 */
import { failure, SkeinError } from '../../platform/base/index.ts'
import type { Client, Comparison, Operation, View } from '../../client/index.ts'
import { codecs } from '../../client/index.ts'
import type { BullmqJob, JobVersion } from './bullmq-queue.ts'
import { replyText } from './common.ts'

/** Version 0.4.0 wrote empty receipts. */
export type Receipt = Partial<JobVersion> & { readonly source?: string }

const FENCE = 'run'

export class Receipts {
  readonly #client: Client
  readonly #view: View<string>
  readonly #source: string
  #fenceRevision = 0
  /** The receipt of a job that has left Redis. The next write deletes it. */
  #spent: string | undefined

  constructor(client: Client, queue: string, source: string) {
    this.#client = client
    this.#view = client.with({ codec: codecs.text, prefix: `moved-from-bullmq/${encodeURIComponent(queue)}/` })
    this.#source = source
  }

  /** Fences off earlier runs. */
  async begin(): Promise<void> {
    this.#fenceRevision = (await this.#view.put(FENCE, '')).revision
  }

  async find(job: BullmqJob): Promise<Receipt | undefined> {
    // A job that is added again with the same id and timestamp must not find the receipt of its predecessor.
    if (this.#spent === keyOf(job)) await this.#commit([], [])
    const entry = await this.#view.get(keyOf(job))
    return entry && parseReceipt(entry.value)
  }

  /** Commits `push` with the job's receipt. Resolves with the job's id in Skein, or with undefined if that is in use. */
  async pushWithReceipt(job: BullmqJob, push: Operation<string>): Promise<string | undefined> {
    // A push with an id that is in use does nothing. Its conditions must also hold back the receipt.
    const isIdFree = push.request.type === 'txn' ? push.request.txn.compare.map((compare) => ({ compare })) : []
    const receipt: Receipt = { source: this.#source, digest: job.digest, dueMs: job.dueMs }
    const results = await this.#commit(isIdFree, [push, this.#view.op.put(keyOf(job), JSON.stringify(receipt))])
    return results?.[0] as string | undefined
  }

  /** Call this once the job has left Redis. */
  async release(job: BullmqJob): Promise<void> {
    if (this.#spent !== undefined) await this.#commit([], [])
    this.#spent = keyOf(job)
  }

  /** Deletes the fencing key and this source's receipts, except those of the jobs that are still in Redis. */
  async finish(isInRedis: (id: string) => Promise<boolean>): Promise<void> {
    await this.#commit([], [])
    for (const { key, value } of await this.#view.scan().all()) {
      if (key === FENCE || (parseReceipt(value).source ?? this.#source) !== this.#source) continue
      if (!(await isInRedis(key.slice(0, key.lastIndexOf('/'))))) await this.#commit([], [this.#view.op.delete(key)])
    }
    await this.#commit([], [this.#view.op.delete(FENCE)])
  }

  /** Resolves with the results of the operations, or with undefined if one of the conditions is false. */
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

/** The timestamp tells a job from a later one with the same custom id. */
function keyOf({ id, fields }: BullmqJob): string {
  return `${id}/${replyText(fields.get('timestamp')) ?? ''}`
}

function parseReceipt(json: string): Receipt {
  return json === '' ? {} : (JSON.parse(json) as Receipt)
}

/** Whether the job is as it was when the receipt was written. BullMQ promotes due jobs even in a paused queue. */
export function matchesReceipt(
  job: JobVersion,
  { digest = job.digest, dueMs = job.dueMs }: Receipt,
  nowMs: number,
): boolean {
  return digest === job.digest && Math.max(dueMs, nowMs) === Math.max(job.dueMs, nowMs)
}
