/** The history pins of one snapshot, which keep each shard from compacting its revision. */
import type { Timer } from '../../platform/world/index.ts'
import { SNAPSHOT_PIN_TTL_SECONDS } from '../../protocol/wire/index.ts'
import type { CallOptions } from '../rpc/index.ts'
import { allSettled } from '../base/instant.ts'
import { sendCleanup, sendStep, unlessMoved, type ShardedCalls } from './cross-shard-calls.ts'
import type { Shard } from './shard-map.ts'

const RENEW_MS = (SNAPSHOT_PIN_TTL_SECONDS * 1_000) / 4

export interface Pins {
  /** Pins the current revision of those shards that have no pin yet. Resolves with false if one no longer exists. */
  cover(shards: readonly Shard[], options: CallOptions): Promise<boolean>
  /** Leaves the pins to expire. */
  readonly stopRenewing: () => void
  /** Never rejects. */
  release(): Promise<void>
}

export function createPins(context: ShardedCalls): Pins {
  const { clock, random } = context.calls.world
  const pin = Math.floor(random.fraction() * 2 ** 32)
  const pinned = new Map<string, { readonly shard: Shard; readonly revision: number }>()

  const renew = (): void => {
    for (const { shard, revision } of pinned.values()) void sendCleanup(context, shard, { type: 'pin', pin, revision })
    timer = clock.setTimer(RENEW_MS, renew)
  }
  let timer: Timer = clock.setTimer(RENEW_MS, renew)

  return {
    async cover(shards, options) {
      const add = async (shard: Shard): Promise<void> => {
        const step = { type: 'pin', pin, revision: 0 } as const
        const response = await unlessMoved(context, shard, sendStep(context, shard, step, options))
        if (response !== undefined) pinned.set(shard.name, { shard, revision: response.revision })
      }
      await allSettled(shards.filter(({ name }) => !pinned.has(name)).map(add))
      return shards.every(({ name }) => pinned.has(name))
    },
    stopRenewing: () => timer.cancel(),
    async release() {
      timer.cancel()
      const all = [...pinned.values()]
      pinned.clear()
      await Promise.all(all.map(async ({ shard }) => sendCleanup(context, shard, { type: 'unpin', pin })))
    },
  }
}
