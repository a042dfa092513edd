/**
 * Read-your-writes for operations that a client has accepted but not sent: a worker collects the completions of
 * prefetched jobs. A request that uses their keys commits them first.
 */
import { failure, latin1, SkeinError } from '../../platform/base/index.ts'
import { isReadOnlyAction, type RequestOp } from '../../protocol/etcd/index.ts'
import type { CallOptions } from '../rpc/index.ts'
import { Deadline, type DeadlineHost } from './deadline.ts'
import { footprintOf, type Footprint, type WriteSet } from './footprint.ts'

export type DeferredBatch = {
  readonly written: WriteSet
  /** Resolves once all writes so far have been committed or given up. Never rejects. */
  flush(): Promise<unknown>
}

const IS_FLUSH: unique symbol = Symbol.for('skein.isFlush')
type MarkedOptions = CallOptions & { readonly [IS_FLUSH]?: true }

/** The options of the requests that commit deferred writes, which would otherwise wait for themselves. */
export const FLUSHING: MarkedOptions = { [IS_FLUSH]: true }

export const isFlush = (options: MarkedOptions | undefined): boolean => options?.[IS_FLUSH] === true

/** A read of a queue's index names no keys, but depends on all under `NAME/`. */
function queuesReadBy(request: RequestOp): Footprint['reads'] {
  if (request.type === 'txn') return request.txn.success.flatMap(queuesReadBy)
  if (request.type !== 'packed' || !isReadOnlyAction(request.packed.action)) return []
  const name = latin1(request.packed.queue)
  return [{ key: `${name}/`, end: `${name}0` }]
}

export class DeferredWrites {
  readonly batches: Set<DeferredBatch> = new Set()
  readonly #host: DeadlineHost

  constructor(host: DeadlineHost) {
    this.#host = host
  }

  /** If the request must wait, resolves with its options for the time that is left. */
  before(request: RequestOp, options: MarkedOptions | undefined): Promise<CallOptions> | undefined {
    if (this.batches.size === 0 || isFlush(options)) return undefined
    const footprint = footprintOf([request])
    footprint.reads.push(...queuesReadBy(request))
    const earlier = [...this.batches].filter(({ written }) => written.conflictsWith(footprint))
    return earlier.length === 0 ? undefined : this.#flush(earlier, options)
  }

  /**
   * Like `before`, for a read of several requests. Its first fixes the revision, so a flush for the keys of a later one
   * would come too late.
   */
  beforeSnapshot(options: MarkedOptions | undefined): Promise<CallOptions> | undefined {
    return this.batches.size === 0 || isFlush(options) ? undefined : this.#flush([...this.batches], options)
  }

  async #flush(batches: readonly DeferredBatch[], options: CallOptions | undefined): Promise<CallOptions> {
    const deadline = new Deadline(this.#host, options)
    const message = 'the call was not sent: an earlier job’s writes did not commit in time'
    await deadline.race(
      Promise.all(batches.map(async (batch) => batch.flush())),
      () => new SkeinError(failure('unreachable', message)),
    )
    return { ...options, ...deadline.limits() }
  }
}
