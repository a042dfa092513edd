/** Finds out in which form the servers accept a queue's jobs from this client. */
import { SkeinError } from '../../../platform/base/index.ts'
import type { EnqueueResponse } from '../../../protocol/etcd/index.ts'
import { commitUnconditionally } from '../../keys/unconditional-txn.ts'
import type { CallOptions } from '../../rpc/index.ts'
import { lacksIndex } from '../inspection/from-index.ts'
import { SETTINGS } from '../key-layout.ts'
import { explainLackOfQueues, packedOperation } from '../packed.ts'
import { hasCode } from '../session.ts'
import { batchingIn } from '../settings.ts'
import type { PushHost } from './addition.ts'
import type { Form } from './push-plan.ts'

export const KEYS_ONLY: Form = { enqueues: false, packs: false }

/** How long to do without what the user's role has ruled out. */
const REFUSED_RECHECK_MS = 60_000

/** Servers may drop the index of a queue that has been empty for this long. */
const IDLE_MS = 60_000

export const isDenied = (error: unknown): boolean => error instanceof SkeinError && error.code === 'permission-denied'

export class FormFinder {
  readonly #host: PushHost
  /** The monotonic time from which to ask again. */
  #probeMs = 0
  #usedMs = Number.POSITIVE_INFINITY

  constructor(host: PushHost) {
    this.#host = host
  }

  /** The form by the last responses. */
  known(): Form {
    const { mayEnqueue, isOn, isAutomatic, stored } = this.#host.batching
    return mayEnqueue === true ? { enqueues: true, packs: isOn || (isAutomatic && stored === true) } : KEYS_ONLY
  }

  /** Asks the servers, unless they responded recently. Rejects on etcd, where no worker could run the jobs. */
  async find(options: CallOptions | undefined): Promise<Form> {
    const { batching, clock } = this.#host
    // In the background, so that no later push overtakes this one. Only the queue's metrics need it.
    if (batching.mayEnqueue === true && clock.monotonicMs() - this.#usedMs >= IDLE_MS)
      this.#reindex().catch(() => undefined)
    this.#usedMs = clock.monotonicMs()
    if (batching.mayEnqueue !== true && clock.monotonicMs() >= this.#probeMs) await this.#probe(options)
    return this.known()
  }

  /** For a user who may not `enqueue`. The next pushes do without. */
  onRefused(): void {
    Object.assign(this.#host.batching, { isOn: false, mayEnqueue: false })
    this.#probeMs = this.#host.clock.monotonicMs() + REFUSED_RECHECK_MS
  }

  onEnqueued({ isBatched, isAutomatic = false }: EnqueueResponse): void {
    const { batching } = this.#host
    batching.isOn = isBatched
    if (isAutomatic) Object.assign(batching, { isAutomatic, stored: true })
    else if (batching.isAutomatic) batching.stored = false
  }

  async #reindex(): Promise<void> {
    const { client, records } = this.#host
    const [{ summary }] = (await commitUnconditionally(client, [packedOperation(records, 'summary')])).results
    if (summary === undefined) await commitUnconditionally(client, [packedOperation(records, 'index')])
  }

  /** A queue that is indexed from its first push never needs a scan to be counted. */
  async #probe(options: CallOptions | undefined): Promise<void> {
    const { client, records, batching } = this.#host
    try {
      const reads = [packedOperation(records, 'summary'), records.all.op.get(SETTINGS)] as const
      const [{ summary }, settings] = (await commitUnconditionally(client, reads, options)).results
      const { stored, isAutomatic } = batchingIn(settings?.bytes)
      if (summary === undefined) await commitUnconditionally(client, [packedOperation(records, 'index')], options)
      Object.assign(batching, { mayEnqueue: true, stored, isAutomatic, isOn: stored === true && !isAutomatic })
    } catch (error) {
      if (hasCode(error, 'unimplemented') || !lacksIndex(error)) throw explainLackOfQueues(records, error)
      this.onRefused()
    }
  }
}
