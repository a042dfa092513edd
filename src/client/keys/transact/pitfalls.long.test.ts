/** Transaction functions that would not do what they seem to say. */
import assert from 'node:assert/strict'
import { z } from 'zod'
import { asyncContext } from '../../../platform/world/node/index.ts'
import { codecs, type Operation, type Tx } from '../../index.ts'
import { clusterTest, type Scene } from '../../simulated.testkit.ts'

const contextTest = (name: string, tell: (scene: Scene) => Promise<void>): void =>
  clusterTest(name, tell, {}, { asyncContext })

contextTest('a function that writes directly writes nothing, and is not repeated', async ({ clients: [client] }) => {
  await client.spaces.createSharded('wide')
  for (const space of [client, client.space('wide', { kind: 'sharded' })]) {
    const view = space.with<number>({})
    for (const write of [
      async () => view.put('a/left', 1),
      async () => view.update('a/left', () => 1),
      async () => view.txn().do(view.op.put('a/left', 1)).commit(),
      async () => view.transact((tx) => tx.do(view.op.put('a/left', 1))),
    ]) {
      let runs = 0
      const order = async (tx: Tx): Promise<void> => {
        runs++
        await tx.get(view, 'a/left')
        await write()
        tx.do(view.op.put('a/order', runs))
      }
      await assert.rejects(view.transact(order), { code: 'invalid-request', retryable: false, message: /tx\.do/ })
      assert.deepEqual([runs, await view.scan().all()], [1, []])
    }
  }
})

contextTest('the writes of other callers are not blamed on a function', async ({ clients, warnings }) => {
  const calls = clients.flatMap((client) => {
    const view = client.with<number>({})
    const increment = async (tx: Tx): Promise<void> =>
      tx.do(view.op.put('count', ((await tx.get(view, 'count')) ?? 0) + 1))
    return Array.from({ length: 10 }, async () =>
      Promise.all([client.transact(increment), client.counter('runs').add(1), client.queue('q').push(1)]),
    )
  })
  await Promise.all(calls)
  assert.deepEqual([(await clients[0].with({}).get('count'))?.value, warnings], [20, []])
})

contextTest('an awaited operation is refused, unless it is committed', async ({ clients }) => {
  for (const [i, client] of clients.entries()) {
    const view = client.with<number>({})
    const build = async (): Promise<Operation<unknown>> =>
      i === 0 ? view.op.put('a', 1) : client.queue('q').op.push(1)
    const late = async (tx: Tx): Promise<void> => {
      const operation = await build()
      await tx.get(view, 'b')
      tx.do(operation)
    }
    await Promise.all([client.transact(late), client.transact(() => 1)])
    await assert.rejects(
      client.transact(async () => build().then(() => assert.fail('sold out'))),
      /sold out/,
    )
    await assert.rejects(
      client.transact(async () => void (await build())),
      /pass it to tx\.do/,
    )
  }
})

contextTest('parallel changes of one key are refused', async ({ clients: [client], warnings }) => {
  const view = client.with<number>({})
  const add = async (tx: Tx, key: string): Promise<void> =>
    tx.do(view.op.put(key, ((await tx.get(view, key)) ?? 0) + 1))
  await client.transact(async (tx) => {
    await Promise.all([add(tx, 'a'), add(tx, 'b'), tx.get(view, 'a')])
    await add(tx, 'a')
    tx.do(view.op.put('a', 0))
  })
  assert.equal(warnings.length, 0)
  await assert.rejects(
    client.transact(async (tx) => Promise.all([add(tx, 'a'), add(tx, 'a')])),
    /in parallel/,
  )
  assert.equal((await view.get('a'))?.value, 0)
})

for (const keepUnknownFields of [false, true])
  contextTest(
    `a newer release’s field ${keepUnknownFields ? 'is kept' : 'is dropped on request'}`,
    async ({ clients: [client], warnings }) => {
      const codec = codecs.json(z.object({ status: z.string(), note: z.string().optional() }))
      const [older, newer] = [
        client.with({ codec, keepUnknownFields }).with({ prefix: 't/' }),
        client.with({ prefix: 't/' }),
      ]
      const closed = { status: 'closed' }
      for (const close of [
        async () => client.transact(async (tx) => tx.get(older, '1').then(() => tx.do(older.op.put('1', closed)))),
        async () =>
          client.transact(async (tx) =>
            tx.range(older).then(() => tx.do(older.op.put('1', closed, { keepTtl: true }))),
          ),
        async () => older.update('1', () => closed),
      ]) {
        await newer.put('1', { status: 'open', note: 'known', priority: 'high' })
        await close()
        assert.deepEqual((await newer.get('1'))?.value, keepUnknownFields ? { ...closed, priority: 'high' } : closed)
      }
      assert.deepEqual(warnings, [])
      await client.transact(async (tx) =>
        tx.get(older, '1').then(() => tx.do(older.op.delete('1'), older.op.put('1', closed))),
      )
      assert.deepEqual((await newer.get('1'))?.value, closed)
    },
  )

contextTest('a value that JSON would store as null is refused', async ({ clients: [client] }) => {
  for (const value of [null, new Date(0)]) await client.with({}).put('a', value)
  for (const value of [Number.NaN, { left: [-Infinity] }, { due: new Date('soon') }])
    await assert.rejects(client.with({}).put('a', value), /is (NaN|-Infinity|Invalid Date), which JSON stores as null/)
})
