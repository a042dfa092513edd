/** Finding a predecessor on etcd, which does not know `waitersOnly`. */
import assert from 'node:assert/strict'
import { text, utf8 } from '../../platform/base/index.ts'
import { clusterTest } from '../simulated.testkit.ts'
import { readRanges, readWaiter } from './wait-queue.ts'

clusterTest('an unrelated key does not hide the holder if the server cannot filter it', async ({ clients: [ann] }) => {
  await ann.put('lock/1', 'older than the holder')
  const held = await ann.lock('lock')
  const { revision } = await ann.put('lock/2', 'newer than the holder')
  const find = async (end: 'oldest' | 'newest', before: number): Promise<string | undefined> => {
    const { kv } = await readWaiter([utf8('lock/')], end, before, async (ranges) =>
      readRanges(
        ann,
        ranges.map((range) => ({ ...range, waitersOnly: false })),
        undefined,
      ),
    )
    return kv && text(kv.key)
  }
  assert.equal(await find('newest', revision + 1), held.key)
  assert.equal(await find('oldest', revision + 1), held.key)
  assert.equal(await find('newest', held.token), undefined)
})
