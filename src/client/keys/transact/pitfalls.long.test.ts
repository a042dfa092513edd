/** Transaction functions that would not do what they seem to say. */
import assert from 'node:assert/strict'
import { z } from 'zod'
import { asyncContext } from '../../../platform/world/node/index.ts'
import { codecs, type Operation, type Tx } from '../../index.ts'
import { clusterTest, type Scene } from '../../simulated.testkit.ts'

const contextTest = (name: string, tell: (scene: Scene) => Promise<void>): void =>
  clusterTest(name, tell, {}, { asyncContext })

contextTest('a function that conflicts with its own direct write is not repeated', async ({ clients: [client] }) => {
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
        await tx.get(view, 'a/left')
        await write()
        tx.do(view.op.put('a/order', ++runs))
      }
      await assert.rejects(view.transact(order), { code: 'invalid-request', retryable: false, message: /tx\.do/ })
      assert.deepEqual([runs, await view.get('a/order')], [2, undefined])
    }
  }
})

contextTest(
  'direct writes that cause no conflict are not blamed for those of others',
  async ({ clients, warnings }) => {
    const increments = clients.flatMap((client) => {
      const view = client.with<number>({})
      const increment = async (tx: Tx): Promise<void> => {
        const count = (await tx.get(view, 'count')) ?? 0
        await view.txn().if(view.when('count').missing()).do(view.op.put('count', 0)).commit()
        await client.counter('runs').add(1)
        tx.do(view.op.put('count', count + 1))
      }
      return Array.from({ length: 10 }, async () => client.transact(increment))
    })
    await Promise.all(increments)
    assert.deepEqual([(await clients[0].with({}).get('count'))?.value, warnings], [20, []])
  },
)

contextTest('an awaited operation warns, unless it is committed', async ({ clients, warnings }) => {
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
    assert.equal(warnings.length, i)
    await client.transact(async () => void (await build()))
    assert.match(warnings[i] ?? '', /^operation-dropped: .*tx\.do/)
  }
})

contextTest('parallel changes of one key warn', async ({ clients: [client], warnings }) => {
  const view = client.with<number>({})
  const add = async (tx: Tx, key: string): Promise<void> =>
    tx.do(view.op.put(key, ((await tx.get(view, key)) ?? 0) + 1))
  await client.transact(async (tx) => {
    await Promise.all([add(tx, 'a'), add(tx, 'b'), tx.get(view, 'a')])
    await add(tx, 'a')
    tx.do(view.op.put('a', 0))
  })
  assert.equal(warnings.length, 0)
  await client.transact(async (tx) => Promise.all([add(tx, 'a'), add(tx, 'a')]))
  assert.match(warnings.join(), /^lost-update: /)
})

for (const keepUnknownFields of [false, true])
  contextTest(
    `a newer release’s field ${keepUnknownFields ? 'is kept' : 'is dropped with a warning'}`,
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
      assert.match(warnings.join(), keepUnknownFields ? /^$/ : /transact drops.*update drops/)
      await client.transact(async (tx) =>
        tx.get(older, '1').then(() => tx.do(older.op.delete('1'), older.op.put('1', closed))),
      )
      assert.deepEqual((await newer.get('1'))?.value, closed)
    },
  )

contextTest('a value that JSON stores as null warns', async ({ clients: [client], warnings }) => {
  for (const value of [null, new Date(0), Number.NaN, { left: [-Infinity] }, { due: new Date('soon') }])
    await client.with({}).put('a', value)
  assert.deepEqual(
    warnings.map((warning) => /is (.*), which JSON stores as null/.exec(warning)?.[1]),
    ['NaN', '-Infinity', 'Invalid Date'],
  )
})
