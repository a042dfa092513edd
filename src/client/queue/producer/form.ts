/** Finds out in which form the servers accept a queue's jobs from this client. */
import { SkeinError } from '../../../platform/base/index.ts'
import type { EnqueueResponse } from '../../../protocol/etcd/index.ts'
import { commitUnconditionally } from '../../keys/unconditional-txn.ts'
import type { CallOptions } from '../../rpc/index.ts'
import { lacksIndex } from '../inspection/from-index.ts'
import { SETTINGS } from '../key-layout.ts'
import { lacksBatches, packedOperation } from '../packed.ts'
import { batchingIn } from '../settings.ts'
import type { PushHost } from './addition.ts'
import type { Form } from './push-plan.ts'

export const KEYS_ONLY: Form = { enqueues: 'none', packs: false }

/** How long to do without what the servers, or the user's role, have ruled out. */
const REFUSED_RECHECK_MS = 60_000
/** How often a producer checks whether a queue on older servers has become batched. */
const RECHECK_MS = 5_000

/** Servers may drop the index of a queue that has been empty for this long. */
const IDLE_MS = 60_000

export const isDenied = (error: unknown): boolean => error instanceof SkeinError && error.code === 'permission-denied'

export class FormFinder {
  readonly #host: PushHost
  /** The monotonic times from which to ask again. */
  #probeMs = 0
  #settingsMs = 0
  #usedMs = Number.POSITIVE_INFINITY

  constructor(host: PushHost) {
    this.#host = host
  }

  /** The form by the last responses. */
  known(): Form {
    const { hasPacking, isOn, isAutomatic, stored } = this.#host.batching
    if (hasPacking === true) return { enqueues: 'all', packs: isOn || (isAutomatic && stored === true) }
    return isOn ? { enqueues: 'plain', packs: true } : KEYS_ONLY
  }

  /** Asks the servers, unless they responded recently. Without `mayEnqueue`, only whether they have an index. */
  async find(mayEnqueue: boolean, options: CallOptions | undefined): Promise<Form> {
    const { batching, clock, records } = this.#host
    // In the background, so that no later push overtakes this one. Only the queue's metrics need it.
    if (batching.hasPacking === true && clock.monotonicMs() - this.#usedMs >= IDLE_MS)
      this.#reindex().catch(() => undefined)
    this.#usedMs = clock.monotonicMs()
    if (batching.hasPacking !== true && clock.monotonicMs() >= this.#probeMs) await this.#probe(options)
    if (!mayEnqueue || batching.hasPacking === true || batching.isOn || clock.monotonicMs() < this.#settingsMs)
      return this.known()
    try {
      const { stored, isAutomatic } = batchingIn((await records.all.get(SETTINGS, options))?.bytes)
      batching.isOn = stored === true && !isAutomatic
      this.#settingsMs = clock.monotonicMs() + RECHECK_MS
    } catch (error) {
      if (!this.fallBackOn(error)) throw error
    }
    return this.known()
  }

  /** Returns true if the error rules out `enqueue`, which the next pushes then do without. */
  fallBackOn(error: unknown): boolean {
    if (!lacksBatches(error) && !isDenied(error)) return false
    Object.assign(this.#host.batching, { isOn: false, hasPacking: false })
    this.#probeMs = this.#settingsMs = this.#host.clock.monotonicMs() + REFUSED_RECHECK_MS
    return true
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
    const { client, records, batching, clock } = this.#host
    try {
      const reads = [packedOperation(records, 'summary'), records.all.op.get(SETTINGS)] as const
      const [{ summary }, settings] = (await commitUnconditionally(client, reads, options)).results
      const { stored, isAutomatic } = batchingIn(settings?.bytes)
      if (summary === undefined) await commitUnconditionally(client, [packedOperation(records, 'index')], options)
      Object.assign(batching, { hasPacking: true, stored, isAutomatic, isOn: stored === true && !isAutomatic })
    } catch (error) {
      if (!lacksIndex(error)) throw error
      batching.hasPacking = false
      this.#probeMs = clock.monotonicMs() + REFUSED_RECHECK_MS
    }
  }
}
