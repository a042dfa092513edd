/** Tests that `timeoutMs: 0` tries once in every call that waits for another client. */
import assert from 'node:assert/strict'
import type { Client, Held } from './index.ts'
import { clusterTest } from './simulated.testkit.ts'

const ONCE = { timeoutMs: 0 } as const
const TIMED_OUT = { code: 'timed-out', retryable: true } as const

clusterTest(
  'a zero timeout gets a free lock or leadership, and leaves no waiter at a held one',
  async ({ clients: [ann, bob] }) => {
    const lock = async (client: Client): Promise<Held> => client.lock('a', ONCE)
    const readLock = async (client: Client): Promise<Held> => client.readLock('a', ONCE)
    const campaign = async (client: Client): Promise<Held> => client.election('b').campaign('me', ONCE)
    for (const [first, second] of [
      [lock, readLock],
      [readLock, lock],
      [campaign, campaign],
    ] as const) {
      const held = await first(ann)
      await assert.rejects(second(bob), TIMED_OUT)
      await held.release()
      assert.equal((await ann.range({ key: 'a', rangeEnd: 'c' })).count, 0)
    }
    assert.notEqual(await ann.tryLock('a', ONCE), undefined)
    assert.equal(await bob.tryLock('a', ONCE), undefined)
  },
)

clusterTest('a zero timeout passes only open barriers', async ({ clients: [ann, bob], simulation }) => {
  await ann.barrier('gate').wait(ONCE)
  await bob.barrier('gate').raise()
  await assert.rejects(ann.barrier('gate').wait(ONCE), TIMED_OUT)

  await assert.rejects(ann.doubleBarrier('pair', 2).enter(ONCE), TIMED_OUT)
  const entering = bob.doubleBarrier('pair', 2).enter()
  await simulation.sleep(1_000)
  const [last, first] = [await ann.doubleBarrier('pair', 2).enter(ONCE), await entering]
  await assert.rejects(last.leave(ONCE), TIMED_OUT)
  await first.leave(ONCE)
})
