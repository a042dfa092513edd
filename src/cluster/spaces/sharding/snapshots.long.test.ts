/** Snapshots of a sharded space, and the backups that use them, in a simulated cluster. */
import assert from 'node:assert/strict'
import { text } from '../../../platform/base/index.ts'
import { connectClient, type Client, type ShardedSpace } from '../../../client/index.ts'
import { isShardedKey, saveShardedSpace, shardedSpacesIn } from '../../../ops/backup/formats/index.ts'
import { verifiedChunks } from '../../../ops/backup/index.ts'
import type { BackupPair } from '../../../protocol/wire/index.ts'
import { SMALL, clusterTest, type ClusterTest } from '../../member/scenario.testkit.ts'
import { bank, shardsOf, splitAt, SPACE } from './cross-shard.testkit.ts'

const BRIEF = { server: { tuning: { ...SMALL.tuning, givenKeptMs: 500 } } } as const

clusterTest('a snapshot is one instant of a space whose writers never rest', {}, async (it) => {
  const { space } = await bank(it)
  const stop = new AbortController()
  const writers = [0, 1, 2].map(async (writer) => {
    for (let n = 1; !stop.signal.aborted; n++)
      for (const key of [`a/${writer}`, `z/${writer}`]) await space.put(key, String(n))
  })
  for (let round = 0; round < 5; round++) {
    await it.simulation.sleep(10)
    const snapshot = await space.snapshot()
    await it.simulation.sleep(10)
    for (const writer of [0, 1, 2]) {
      const [a, z] = [await snapshot.get(`a/${writer}`), await snapshot.get(`z/${writer}`)]
      const ahead = Number(a?.value ?? 0) - Number(z?.value ?? 0)
      assert.ok(ahead === 0 || ahead === 1, `a is ${a?.value} and z is ${z?.value}`)
    }
    await snapshot.close()
    await assert.rejects(snapshot.get('a/0'), { code: 'invalid-request' })
  }
  stop.abort()
  await Promise.all(writers)
})

clusterTest('a snapshot outlasts a split and its pin’s TTL, and closing it frees the history', BRIEF, async (it) => {
  const { client, space } = await bank(it)
  const snapshot = await space.snapshot()
  await space.put('zoe/balance', 'new')
  await splitAt(it, client, 'x/')
  await it.simulation.sleep(70_000)
  const entries = await snapshot.scan({ reverse: true }).all()
  assert.deepEqual(
    entries.map(({ key, value }) => `${key} ${value}`),
    ['zoe/balance 100', 'ann/balance 100'],
  )
  assert.equal((await snapshot.with({ prefix: 'zoe/' }).get('balance'))?.value, '100')

  const parent = client.space((await shardsOf(client))[1]?.name ?? '')
  const readOld = async (): Promise<unknown> =>
    parent.range({ key: 'zoe/balance', revision: entries[0]?.modRevision ?? 0 })
  await readOld()
  await snapshot.close()
  await it.simulation.sleep(2_000)
  await assert.rejects(readOld(), { code: 'compacted' })
})

clusterTest('the holds of a client that dies delay writes only briefly', {}, async (it) => {
  const { space, step } = await bank(it)
  await step(0, { type: 'hold' })
  const startMs = it.simulation.nowMs
  await space.put('ann/balance', '1')
  const waitedMs = it.simulation.nowMs - startMs
  assert.ok(waitedMs > 900 && waitedMs < 2_000, `${waitedMs} ms`)
})

clusterTest('a snapshot does not keep a shard full', { server: { quotaBytes: 400_000 } }, async (it) => {
  const { space } = await bank(it)
  const snapshot = await space.snapshot()
  for (let n = 0; n < 60; n++) await space.put('ann/large', 'x'.repeat(10_000), { timeoutMs: 30_000 })
  await assert.rejects(snapshot.get('ann/balance'), { code: 'compacted' })
  await snapshot.close()
})

/** Two partition keys in two shards, each larger than the first page of a scan. */
async function setAll(space: ShardedSpace, value: string): Promise<void> {
  for (const owner of ['ann', 'zoe']) {
    const puts = Array.from({ length: 110 }, (_, n) => space.op.put(`${owner}/${n}`, value))
    await space
      .txn()
      .do(...puts, space.op.put(`${owner}/balance`, value))
      .commit()
  }
}

/** Runs `meanwhile` after the backup's first page. Resolves with each partition key's distinct values, and the warnings. */
async function backUp(it: ClusterTest, meanwhile: () => Promise<void>): Promise<readonly string[]> {
  const process = it.simulation.process('backup')
  const { world } = process
  let stalled: Promise<void> | undefined
  let reads = 0
  const client: Client = connectClient(world, {
    endpoints: it.cluster.endpoints,
    onCall({ method }) {
      // The first read is that of the restore marker.
      if (method === 'KV/Range' && ++reads === 2) stalled = meanwhile().finally(process.pause())
    },
  })
  const found = new Set<string>()
  const onPairs = (pairs: readonly BackupPair[]): void => {
    for (const { key, value } of pairs.filter(isShardedKey)) found.add(`${text(key.subarray(1, 4))} ${text(value)}`)
  }
  const shards = shardedSpacesIn(await client.spaces.list()).get(SPACE) ?? []
  const warn = (message: string): void => void found.add(message.replace(/: .*/, ''))
  const chunks = verifiedChunks({ world }, saveShardedSpace(world, client, SPACE, shards, warn), { onPairs })
  while ((await chunks.next()).done !== true);
  await (stalled ?? assert.fail('the backup was not interrupted'))
  client.close()
  return [...found].toSorted()
}

const NO_SNAPSHOT = `the backup of ${SPACE} is consistent only within each partition key, because it has no snapshot`

clusterTest('a backup is a snapshot, and says so if it is not', BRIEF, async (it) => {
  const { client, space } = await bank(it)
  await setAll(space, '1')
  const split = async (): Promise<void> => {
    await setAll(space, '2')
    await splitAt(it, client, 'x/')
    await it.simulation.sleep(2_000)
  }
  assert.deepEqual(await backUp(it, split), ['ann 1', 'zoe 1'])

  const compact = async (value: string): Promise<void> => {
    await setAll(space, value)
    const first = client.space((await shardsOf(client))[0]?.name ?? '')
    await first.compact((await space.put('ann/0', value)).revision)
  }
  assert.deepEqual(await backUp(it, async () => compact('3')), ['ann 3', NO_SNAPSHOT, 'zoe 3'])
})
