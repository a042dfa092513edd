/** A caller may reuse the buffer of a key or name as soon as the call that took it has returned. */
import assert from 'node:assert/strict'
import { clusterTest } from './simulated.testkit.ts'

const [A, B] = [0x61, 0x62]

clusterTest('a transaction function guards and writes each key that one buffer has held', async ({ clients }) => {
  const [rows, theirs] = [clients[0].with<number>({}), clients[1].with<number>({})]
  await rows.transact((tx) => tx.do(rows.op.put('a', 1), rows.op.put('b', 2)))
  let rival: Promise<unknown> | undefined
  await rows.transact(async (tx) => {
    const key = new Uint8Array(1)
    for (const byte of [A, B]) {
      key[0] = byte
      tx.do(rows.op.put(key, 10 * ((await tx.get(rows, key)) ?? 0)))
    }
    await (rival ??= theirs.put('a', 3))
  })
  assert.deepEqual([(await rows.get('a'))?.value, (await rows.get('b'))?.value], [30, 20])
})

clusterTest('a view, a watch and a barrier keep the name that they were given', async ({ clients }) => {
  const [client, other] = clients
  const name = Uint8Array.of(A)
  const view = client.with<number>({ prefix: name })
  const watch = client.watch({ key: name, startRevision: 1 })
  const barrier = client.barrier(name)
  name[0] = B

  await view.with<number>({ prefix: '/' }).put('n', 1)
  assert.ok(await other.get('a/n'))
  await other.put('b', 'other')
  await barrier.raise()
  for await (const { events } of watch) {
    assert.deepEqual(Array.from(events[0]?.kv.key ?? []), [A])
    break
  }
})
