/** The completions that a slot holds back while it runs the rest of its batch. */
import { latin1, utf8 } from '../../../platform/base/index.ts'
import type { DeferredBatch } from '../../keys/deferred-writes.ts'
import { footprintOf, WriteSet } from '../../keys/footprint.ts'
import type { Claim } from '../claims.ts'
import type { Session } from '../session.ts'
import { commitInOrder, type PendingCompletion } from './committer.ts'

export class DeferredCompletions implements DeferredBatch {
  readonly written: WriteSet = new WriteSet()
  /** Those that no flush has taken. */
  readonly pending: PendingCompletion[] = []
  flushed: Promise<unknown> | undefined
  readonly #session: Session
  readonly #batch: readonly { readonly claim: Claim }[]

  constructor(session: Session, batch: readonly { readonly claim: Claim }[]) {
    this.#session = session
    this.#batch = batch
  }

  add(finished: PendingCompletion): void {
    this.pending.push(finished)
    const { operations } = finished.completion
    if (operations.length === 0 || this.#batch.length === 1) return
    const footprint = footprintOf(operations.map(({ request }) => request))
    this.written.add({ ...footprint, writes: footprint.writes.filter(({ key }) => !this.#isOfBatch(key)) })
    this.#session.deferredWrites.batches.add(this)
  }

  async flush(): Promise<unknown> {
    const completions = this.pending.splice(0)
    this.flushed = Promise.resolve(this.flushed).then(async () => commitInOrder(this.#session, completions))
    return this.flushed
  }

  /** Flushes if an earlier handler has returned operations. */
  flushWrites(): Promise<unknown> | undefined {
    return this.#session.deferredWrites.batches.has(this) ? this.flush() : undefined
  }

  /** Call it once the batch has run. The slot commits the rest before it starts another handler. */
  close(): void {
    this.#session.deferredWrites.batches.delete(this)
  }

  /** A flush writes these keys if a completion is refused, and must not wait for itself. */
  #isOfBatch(key: string): boolean {
    const isInQueue = key.startsWith(`${latin1(this.#session.records.nameBytes)}/`)
    return isInQueue && this.#batch.some(({ claim }) => key.endsWith(`/${latin1(utf8(claim.job.key))}`))
  }
}
