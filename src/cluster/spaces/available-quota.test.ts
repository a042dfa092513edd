/** Each available space has its own quota on each server, like a strong space. */
import assert from 'node:assert/strict'
import { SkeinError } from '../../platform/base/index.ts'
import { cartsAt, clientOf } from './available-replicas.testkit.ts'
import { SMALL, clusterTest } from '../member/scenario.testkit.ts'

const QUOTA_BYTES = 200_000
const VALUE = 'x'.repeat(10_000)

const refusalOf = async (call: Promise<unknown>): Promise<SkeinError | undefined> =>
  call.then(
    () => undefined,
    (error: unknown) => {
      if (error instanceof SkeinError) return error
      throw error
    },
  )

clusterTest(
  'an available space accepts writes until its own quota is full, and again after deletes',
  { server: { ...SMALL, quotaBytes: QUOTA_BYTES } },
  async (it) => {
    await it.leader()
    const client = clientOf(it)
    await client.spaces.create('carts', { kind: 'available' })
    for (const name of ['orders', 'bills']) {
      await client.spaces.create(name)
      for (let i = 0; i < 15; i++) await client.space(name).put(`key${i}`, VALUE)
    }
    const [first, second] = [cartsAt(it, 'S1'), cartsAt(it, 'S2')]
    await first.counter('views').add(1)

    // Replicated writes count too, and an overwrite takes no extra space.
    for (let i = 0; i < 50; i++) await second.register('theme').put(VALUE)
    let written = 0
    while ((await refusalOf(second.register(`large ${written}`).put(VALUE))) === undefined) written++
    assert.ok(written >= 16 && written <= 19, `${written} values of ${VALUE.length} bytes were taken`)
    await it.simulation.sleep(100)
    for (const space of [first, second]) {
      const refusal = await refusalOf(space.register('one more').put(VALUE))
      assert.equal(refusal?.code, 'quota-exceeded')
      assert.match(refusal.message, /the quota of a space is 200000/)
      assert.doesNotMatch(refusal.hint, /alarm/)
    }
    assert.equal(await refusalOf(client.space('orders').put('small', '1')), undefined)

    // The periodic size scan must not change the result.
    await it.simulation.sleep(20_000)
    assert.equal((await refusalOf(first.register('one more').put(VALUE)))?.code, 'quota-exceeded')
    for (let i = 0; i < written; i++) await first.register(`large ${i}`).delete()
    await it.simulation.sleep(100)
    for (const space of [first, second])
      assert.equal(await refusalOf(space.register('one more').put(VALUE)), undefined, 'after the deletion')
  },
)
