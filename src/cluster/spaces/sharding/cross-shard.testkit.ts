/** A sharded space with two accounts in two shards, and a coordinator that takes single steps. */
import assert from 'node:assert/strict'
import { compareBytes, EMPTY } from '../../../platform/base/index.ts'
import type { Client, ShardedSpace, SpaceInfo } from '../../../client/index.ts'
import { createCalls } from '../../../client/rpc/index.ts'
import type { ShardStep, StepOutcome } from '../../../protocol/wire/index.ts'
import { SHARD_PATHS, SHARD_STEP, SPACE_METADATA, STEP_RESPONSE } from '../../../protocol/wire/index.ts'
import type { ClusterTest } from '../../member/scenario.testkit.ts'
import { clientOf } from '../available-replicas.testkit.ts'

export const SPACE = 'bank'

export type Bank = {
  readonly client: Client
  readonly space: ShardedSpace
  /** Sends a step in a new session to the first or second shard. */
  readonly step: (shard: 0 | 1, step: ShardStep) => Promise<StepOutcome>
}

export async function bank(it: ClusterTest): Promise<Bank> {
  await it.leader()
  const client = clientOf(it)
  const shards = await client.spaces.createSharded(SPACE, { splits: ['n/'] })
  const space = client.space(SPACE, { kind: 'sharded' })
  for (const owner of ['ann', 'zoe']) await space.put(`${owner}/balance`, '100')
  const { world } = it.simulation.process('coordinator')
  return {
    client,
    space,
    async step(shard, step) {
      const metadata = { [SPACE_METADATA]: shards[shard]?.name ?? '' }
      const calls = createCalls(world, { endpoints: it.cluster.endpoints, metadata })
      const rpc = {
        path: SHARD_PATHS.step,
        message: SHARD_STEP.encode(step),
        writes: true,
        decode: STEP_RESPONSE.decode,
      }
      return (await calls.call(rpc, undefined).finally(() => calls.invoker.close())).outcome
    },
  }
}

/** In key order. */
export async function shardsOf(client: Client): Promise<readonly SpaceInfo[]> {
  const shards = (await client.spaces.list()).filter(({ shard }) => shard?.of === SPACE)
  return shards.toSorted((a, b) => compareBytes(a.shard?.from ?? EMPTY, b.shard?.from ?? EMPTY))
}

/** Resolves once the split has completed. */
export async function splitAt(it: ClusterTest, client: Client, key: string): Promise<void> {
  await client.spaces.split(SPACE, key)
  const endMs = it.simulation.nowMs + 30_000
  while ((await shardsOf(client)).some(({ shard }) => shard?.parent !== undefined)) {
    assert.ok(it.simulation.nowMs < endMs, 'the split does not complete')
    await it.simulation.sleep(50)
  }
}
