/** With `strict`, a mistake is refused each time and has no effect (STRICT-1). Without it, the call only warns. */
import assert from 'node:assert/strict'
import { z } from 'zod'
import { WARNINGS, type MistakeCode } from '../platform/base/index.ts'
import { asyncContext } from '../platform/world/node/index.ts'
import { codecs, connectClient, type Client } from './index.ts'
import { clusterTest, type Scene } from './simulated.testkit.ts'

function strictClientOf({ simulation, cluster }: Scene): { client: Client; warnings: string[] } {
  const warnings: string[] = []
  const world = {
    ...simulation.process('strict').world,
    asyncContext,
    warn: (code: string) => void warnings.push(code),
  }
  return { client: connectClient(world, { endpoints: cluster.endpoints, strict: true }), warnings }
}

const PERSON = z.object({ age: z.number(), pets: z.array(z.object({ name: z.string() })).optional() })
const numbers = (client: Client) => client.with<number>({ prefix: 'n/' })
const stripping = (client: Client) => client.with({ prefix: 'p/', codec: codecs.json(PERSON) })

const MISTAKES: readonly (readonly [MistakeCode, string, (client: Client) => unknown])[] = [
  ['unknown-option', 'a misspelt option', (client) => client.put('a', 'b', { tll: 5 } as never)],
  [
    'unknown-option',
    'one of a job',
    (client) => client.queue('q').pushMany([1], { each: () => ({ dely: 5 }) as never }),
  ],
  [
    'unknown-option',
    'one in a sharded space',
    (c) => c.space('wide', { kind: 'sharded' }).put('a', 'b', { tll: 5 } as never),
  ],
  [
    'unknown-option',
    'one in an available space',
    (c) =>
      c
        .space('tags', { kind: 'available' })
        .counter('a')
        .add(1, { tll: 5 } as never),
  ],
  ['option-ignored', 'a lease beside a TTL', (client) => client.put('a', 'b', { lease: 7n, ttlSeconds: 5 })],
  [
    'option-ignored',
    'two windows',
    (client) => client.rateLimiter('r', { limit: 1, window: '1s', windowMs: 5 } as never),
  ],
  ['prefix-overlap', 'a view of a queue', (client) => (client.queue('mails'), client.with({ prefix: 'mails/' }))],
  ['prefix-overlap', 'a queue in a view', (client) => (client.with({ prefix: 'orders/' }), client.queue('orders'))],
  ['value-incomplete', 'a Map', (client) => client.with({ prefix: 'm/' }).put('a', new Map([[1, 2]]))],
  ['value-incomplete', 'a Map in a job', (client) => client.queue('q').push({ tags: new Set([1]) })],
  [
    'value-incomplete',
    'a stripped list',
    (client) => stripping(client).update('ann', () => ({ age: 2, pets: [{ name: 'Max' }] })),
  ],
  ['ttl-removed', 'an update without keepTtl', (client) => numbers(client).update('leased', (n = 0) => n + 1)],
  [
    'operation-dropped',
    'a second do',
    (client) => numbers(client).txn().do(numbers(client).op.put('a', 1)).do(numbers(client).op.put('b', 1)).commit(),
  ],
  [
    'operation-dropped',
    'a discarded step',
    async (client) => {
      const first = numbers(client).txn()
      first.do(numbers(client).op.put('a', 1))
      return first.commit()
    },
  ],
  [
    'wrong-space',
    'an operation of default',
    (client) => numbers(client.space('other')).txn().do(numbers(client).op.put('a', 1)).commit(),
  ],
  [
    'lost-update',
    'parallel increments',
    (client) =>
      client.transact(async (tx) => {
        const view = numbers(client)
        await Promise.all([1, 2].map(async () => tx.do(view.op.put('sum', ((await tx.get(view, 'sum')) ?? 0) + 1))))
      }),
  ],
]

clusterTest('strict refuses each mistake before its effect, and another client only warns', async (scene) => {
  const [lenient] = scene.clients
  await lenient.spaces.create('other')
  await lenient.spaces.create('tags', { kind: 'available' })
  await lenient.spaces.createSharded('wide')
  await numbers(lenient).put('leased', 1, { ttlSeconds: 3_600 })
  await lenient.with({ prefix: 'p/' }).put('ann', { age: 1, pets: [{ name: 'Rex', kind: 'dog' }] })
  const { client, warnings } = strictClientOf(scene)
  const state = async () => [
    ...(await Promise.all(
      [lenient, lenient.space('other')].map(async (space) => (await space.range({ key: 'a' })).header?.revision),
    )),
    await lenient.space('wide', { kind: 'sharded' }).get('a'),
    await lenient.space('tags', { kind: 'available' }).counter('a').get(),
  ]
  const before = await state()
  for (const [warning, what, call] of [...MISTAKES, ...MISTAKES]) {
    const error = await (async () => call(client))().then(
      () => assert.fail(`${what} is not refused`),
      (thrown) => thrown,
    )
    assert.deepEqual([error.code, error.details?.warning], ['invalid-request', warning], `${what}: ${error.message}`)
    assert.deepEqual(await state(), before, what)
  }
  assert.deepEqual(warnings, [])
  for (const [warning, what, call] of MISTAKES) {
    const count = scene.warnings.length
    await call(lenient)
    assert.ok(
      scene.warnings.slice(count).some((line) => line.startsWith(`${warning}: `)),
      what,
    )
  }
  client.close()
})

clusterTest('with strict, a write-back keeps the fields of a newer release unless told otherwise', async (scene) => {
  const { client, warnings } = strictClientOf(scene)
  const newer = client.with({ prefix: 'p/' })
  for (const [older, kept] of [
    [stripping(client), { city: 'Oslo' }],
    [client.with({ keepUnknownFields: false }).with({ prefix: 'p/', codec: codecs.json(PERSON) }), {}],
  ] as const)
    for (const write of [
      async () => older.update('ann', () => ({ age: 2 })),
      async () => client.transact(async (tx) => tx.range(older).then(() => tx.do(older.op.put('ann', { age: 2 })))),
    ]) {
      await newer.put('ann', { age: 1, city: 'Oslo' })
      await write()
      assert.deepEqual((await newer.get('ann'))?.value, { age: 2, ...kept })
    }
  const [rex, tom] = [
    { name: 'Rex', kind: 'dog' },
    { name: 'Tom', kind: 'cat' },
  ]
  await newer.put('ann', { age: 1, pets: [rex, tom] })
  for (const [change, expected] of [
    [(pets) => [...pets.toReversed(), { name: 'Max' }], [tom, rex, { name: 'Max' }]],
    [(pets) => pets.slice(1), [rex, { name: 'Max' }]],
  ] as [(pets: { name: string }[]) => { name: string }[], object[]][]) {
    await stripping(client).update('ann', (ann) => ({ age: 1, pets: change(ann?.pets ?? []) }))
    assert.deepEqual((await newer.get('ann'))?.value, { age: 1, pets: expected })
  }
  assert.deepEqual(warnings, [])
  client.close()
})

clusterTest('strict refuses the direct writes of a transaction function, and no other write', async (scene) => {
  const { client } = strictClientOf(scene)
  await client.spaces.create('other')
  const [view, queue] = [numbers(client), client.queue<number>('jobs')]
  const writes: (() => Promise<unknown>)[] = [
    async () => view.put('direct', 1),
    async () => view.delete('kept'),
    async () => client.put('n/direct', '1'),
    async () => queue.push(1),
    async () => queue.pushMany([1]),
    async () => client.counter('visits').add(1),
    async () => client.txn().if(view.when('other').exists()).else(view.op.put('direct', 1)).commit(),
    async () => client.transact(async (tx) => tx.do(view.op.put('direct', 1))),
  ]
  await view.put('kept', 1)
  for (const write of writes)
    await assert.rejects(client.transact(write), { code: 'invalid-request', message: /writes directly/ }, String(write))
  assert.deepEqual((await client.range({ prefix: '' })).count, 1)

  let release = (): void => undefined
  const running = client.transact(async (tx) => {
    await Promise.all([view.get('kept'), queue.counts(), numbers(client.space('other')).put('a', 1)])
    await new Promise<void>((resolve) => (release = resolve))
    tx.do(view.op.put('a', 1, { ttlSeconds: 60 }), queue.op.push(2))
  })
  await scene.simulation.sleep(100)
  await Promise.all([view.put('beside', 1), queue.push(3)])
  release()
  await running
  assert.deepEqual([(await view.get('a'))?.value, await queue.size()], [1, 2])
  client.close()
})

clusterTest(
  'strict fails a job that would sleep for decades, and stores the result that JSON changes',
  async (scene) => {
    const { client, warnings } = strictClientOf(scene)
    const queue = client.queue<string>('jobs')
    const worker = queue.work(
      async (job) => {
        if (job.value === 'sleeps') await job.sleep('nap', 1_800_000_000_000)
        return { tags: new Set([1]) }
      },
      { onError: () => undefined },
    )
    for (const id of ['sleeps', 'returns']) await queue.push(id, { id, attempts: 1, keepResult: '1h' })
    await assert.rejects(queue.result('sleeps'), /use job.sleepUntil/)
    assert.deepEqual([await queue.result('returns'), warnings], [{ tags: {} }, ['value-incomplete']])
    await worker.stop()
    client.close()
  },
)

clusterTest('strict only warns of what may be intended', async (scene) => {
  const { client, warnings } = strictClientOf(scene)
  const view = numbers(client)
  await client.transact(async (tx) => {
    await tx.get(view, 'a')
    const read = (await tx.get(view, 'a')) ?? 0
    for (const more of [1, 2]) tx.do(view.op.put('a', read + more))
  })
  const base = view.txn().if(view.when('a').value.lessThan(3)).do(view.op.put('b', 1))
  base.else(view.op.put('c', 1))
  await base.commit()
  assert.deepEqual([(await view.get('a'))?.value, (await view.get('b'))?.value], [2, 1])
  assert.deepEqual(warnings, ['lost-update', 'byte-order', 'operation-dropped'])
  client.close()
})

clusterTest('the set that strict refuses is frozen', async () => {
  assert.deepEqual(
    Object.entries(WARNINGS).flatMap(([code, { strict }]) => (strict === undefined ? [] : [code])),
    'data-in-build-output data-not-on-volume lost-update operation-dropped option-ignored plain-bounds prefix-overlap step-delayed ttl-removed unguarded-query unknown-option value-incomplete wrong-space'.split(
      ' ',
    ),
  )
})
