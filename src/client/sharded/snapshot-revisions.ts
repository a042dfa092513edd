/**
 * A shard's part in finding an instant (`../base/instant.ts`). Its history is pinned, so its revision is all that it keeps. A
 * status waits for the shard's intents, so no transaction that committed by then is missing.
 */
import { invariant } from '../../platform/base/index.ts'
import { SHARD_PATHS, SHARD_QUERY, STATUS_RESPONSE, type ShardStatus } from '../../protocol/wire/index.ts'
import type { InstantSource } from '../base/instant.ts'
import type { CallOptions } from '../rpc/index.ts'
import { sendCleanup, sendStep, unlessMoved, type ShardedCalls } from './cross-shard-calls.ts'
import type { Shard } from './shard-map.ts'

/** A shard with the keys that it owned at `revision`. */
export type ShardAtRevision = Shard & Pick<ShardStatus, 'revision'>

export class ShardSource implements InstantSource {
  readonly #context: ShardedCalls
  readonly #shard: Shard
  #latest: ShardAtRevision | undefined

  constructor(context: ShardedCalls, shard: Shard) {
    this.#context = context
    this.#shard = shard
  }

  /** The result of the latest `read`, which must have had one. */
  latest(): ShardAtRevision {
    invariant(this.#latest !== undefined, 'shard-was-read')
    return this.#latest
  }

  /**
   * The shard map covers all keys, and each shard confirms its part of it. Undefined if the shard has split, or has an
   * intent whose client is gone.
   */
  async read(options: CallOptions): Promise<number | undefined> {
    const [context, shard] = [this.#context, this.#shard]
    const message = SHARD_QUERY.encode({ type: 'status', bounds: shard })
    const rpc = { path: SHARD_PATHS.query, message, writes: false, decode: STATUS_RESPONSE.decode }
    const status = await unlessMoved(context, shard, context.routing.open(shard).calls.call(rpc, options))
    if (status === undefined || status.hasIntents) return undefined
    this.#latest = { ...shard, clusterId: status.clusterId, revision: status.revision }
    return status.revision
  }

  async hold(options: CallOptions): Promise<() => Promise<void>> {
    const [context, shard] = [this.#context, this.#shard]
    const { outcome } = await sendStep(context, shard, { type: 'hold' }, options)
    return async () => {
      if (outcome.type === 'locked') await sendCleanup(context, shard, { type: 'release', hold: outcome.id.index })
    }
  }
}
