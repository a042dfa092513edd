/** A client without options refuses each mistake that it can see, every time, and before it has any effect. */
import assert from 'node:assert/strict'
import { z } from 'zod'
import { asyncContext } from '../platform/world/node/index.ts'
import { codecs, connectClient, type Client, type Following, type Job, type Tx, type View } from './index.ts'
import { clusterTest, type Scene } from './simulated.testkit.ts'

const contextTest = (name: string, body: (scene: Scene) => Promise<void>): void =>
  clusterTest(name, body, {}, { asyncContext })

const PERSON = z.object({ age: z.number(), pets: z.array(z.object({ name: z.string() })).optional() })
const numbers = (client: Client) => client.with<number>({ prefix: 'n/' })
const stripping = (client: Client) => client.with({ prefix: 'p/', codec: codecs.json(PERSON) })

const MISTAKES: readonly (readonly [kind: string | undefined, what: string, call: (client: Client) => unknown])[] = [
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
  ['value-incomplete', 'NaN', (client) => numbers(client).put('a', Number.NaN)],
  ['option-ignored', 'both in an operation', (client) => numbers(client).op.put('a', 1, { lease: 7n, ttlSeconds: 5 })],
  ['byte-order', 'a number as a bound', (client) => numbers(client).when('a').value.greaterThan(10)],
  [
    'plain-bounds',
    'a parsed request',
    (client) => stripping(client).index(['age']).where(JSON.parse('{"age":{"gte":0}}')),
  ],
  ['operation-dropped', 'a second else', (client) => client.txn().else(numbers(client).op.put('a', 1)).else()],
  [
    'operation-dropped',
    'a discarded condition',
    async (client) => {
      const unconditional = client.txn().do(numbers(client).op.put('a', 1))
      unconditional.if(numbers(client).when('a').exists())
      return unconditional.commit()
    },
  ],
  [
    'operation-dropped',
    'an operation that is only awaited',
    (client) =>
      client.transact(async (tx) => {
        tx.do(numbers(client).op.put('debit', 1))
        await Promise.resolve(numbers(client).op.put('credit', 1))
      }),
  ],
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
    undefined,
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

contextTest('each mistake is refused before its effect', async ({ clients: [observer, client], warnings }) => {
  await observer.spaces.create('other')
  await observer.spaces.create('tags', { kind: 'available' })
  await observer.spaces.createSharded('wide')
  await observer.with({ prefix: 'p/' }).put('ann', { age: 1, pets: [{ name: 'Rex', kind: 'dog' }] })
  const state = async () => [
    ...(await Promise.all(
      [observer, observer.space('other')].map(async (space) => (await space.range({ key: 'a' })).header?.revision),
    )),
    await observer.space('wide', { kind: 'sharded' }).get('a'),
    await observer.space('tags', { kind: 'available' }).counter('a').get(),
  ]
  const before = await state()
  for (const [kind, what, call] of [...MISTAKES, ...MISTAKES]) {
    const error = await (async () => call(client))().then(
      () => assert.fail(`${what} is not refused`),
      (thrown) => thrown,
    )
    assert.deepEqual([error.code, error.details?.mistake], ['invalid-request', kind], `${what}: ${error.message}`)
    assert.deepEqual(await state(), before, what)
  }
  assert.deepEqual(warnings, [])
})

clusterTest('strict may only be true', async ({ simulation, cluster: { endpoints } }) => {
  const { world } = simulation.process('eve')
  connectClient(world, { endpoints, strict: true }).close()
  for (const strict of [false, 'true'] as never[])
    assert.throws(() => connectClient(world, { endpoints, strict }), { message: /remove the option/, hint: /run 0.11/ })
})

contextTest('a write-back keeps the fields of a newer release unless told otherwise', async (scene) => {
  const {
    clients: [client],
    warnings,
  } = scene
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
})

contextTest('a job does not complete without an operation that it has only awaited', async ({ clients: [client] }) => {
  const view = numbers(client)
  const build = async (key: string) => view.op.put(key, 1)
  const handlers: Record<string, (job: Job<unknown>) => Promise<unknown>> = {
    lostInHandler: async ({ id }) => void (await build(id)),
    lostBesideAnother: async ({ id }) => (await build('other'), build(id)),
    lostBeforeComplete: async (job) => build(job.id).then(async () => job.complete()),
    lostBeforeTransact: async (job) => build(job.id).then(async () => job.transact(() => 1)),
    lostAfterStep: async (job) => job.step('a', () => 1).then(async () => void (await build(job.id))),
    lostInStep: async (job) => job.step('a', async () => void (await build(job.id))),
    lostBeforeCheckpoint: async (job) => job.step('a', async (step) => (await build(job.id), step.transact(() => 1))),
    returned: async ({ id }) => [build(id)],
    committed: async ({ id }) => void (await client.writeMany([await build(id)])),
    completed: async (job) => job.complete(await build(job.id)),
    async replayed(job) {
      const operation = await build(job.id)
      await job.step('a', async (step) => step.transact((tx) => tx.do(operation)))
      await job.sleep('b', '2m')
    },
  }
  const [queue, ids] = [client.queue('jobs'), Object.keys(handlers)]
  for (const id of ids) await queue.push(0, { id, keepResult: '1d' })
  const worker = queue.work(async (job) => handlers[job.id]?.(job), { concurrency: ids.length, onError: () => {} })
  for (const id of ids) {
    const isLost = id.startsWith('lost')
    await (isLost ? assert.rejects(queue.result(id), /has awaited an operation/, id) : queue.result(id))
    assert.equal((await view.get(id))?.value, isLost ? undefined : 1, id)
  }
  await worker.stop()
})

contextTest('the direct writes of a transaction function are refused, and no other write', async (scene) => {
  const [client] = scene.clients
  await client.spaces.create('other')
  const [view, queue] = [numbers(client), client.queue<number>('jobs')]
  const writes: (() => Promise<unknown>)[] = [
    async () => view.put('direct', 1),
    async () => view.delete('kept'),
    async () => client.put('n/direct', '1'),
    async () => numbers(client.space('default')).put('direct', 1),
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
})

contextTest('a transaction function may not end a job, which stays its worker’s', async ({ clients: [client] }) => {
  const queue = client.queue<number>('jobs')
  await queue.push(1)
  const job = await queue.take()
  for (const end of [async () => job.complete(), async () => job.fail('no'), async () => job.requeue()])
    await assert.rejects(client.transact(end), /writes directly to its job/)
  await job.complete()
  assert.equal(await queue.size(), 0)
})

clusterTest('a job fails if it would sleep for decades, and has no result that JSON changes', async (scene) => {
  const {
    clients: [client],
    warnings,
  } = scene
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
  await assert.rejects(queue.result('returns'), { code: 'no-result', message: /the job completed, but .* type Set/ })
  assert.deepEqual(warnings, [])
  await worker.stop()
})

contextTest(
  'writes after reads in sequence may be intended, and only warn',
  async ({ clients: [client], warnings }) => {
    const view = numbers(client)
    await client.transact(async (tx) => {
      await tx.get(view, 'a')
      const read = (await tx.get(view, 'a')) ?? 0
      for (const more of [1, 2]) tx.do(view.op.put('a', read + more))
    })
    assert.equal((await view.get('a'))?.value, 2)
    assert.match(warnings.join('\n'), /^lost-update: .*$/)
  },
)

clusterTest('current throws instead of returning a value that gets no updates', async (scene) => {
  const [root, other] = scene.clients
  const follow = (client: Client): readonly Following<unknown>[] => {
    const view = client.with<{ n: number }>({ prefix: 'r/' })
    return [view.follow('a'), view.followAll(), view.index(['n']).where().follow()]
  }
  await root.spaces.create('doomed')
  const [closed, orphaned, failed] = [follow(root), follow(other), follow(root.space('doomed'))]
  await Promise.all([...closed, ...orphaned, ...failed].map(async ({ ready }) => ready))
  for (const one of closed) one.close()
  other.close()
  await root.spaces.delete('doomed')
  await scene.simulation.sleep(30_000)
  for (const one of [...closed, ...orphaned]) assert.throws(() => one.current, /is closed/)
  for (const one of failed) assert.throws(() => one.current, /doomed/)
})

contextTest('a function may not write a key that it has read only directly', async ({ clients: [client] }) => {
  await client.spaces.createSharded('wide')
  const [view, wide] = [numbers(client), client.space('wide', { kind: 'sharded' }).with<number>({})]
  const records = client.with<{ n: number }>({ prefix: 'r/' })
  const byN = records.index(['n'])
  await Promise.all([view.put('a', 1), records.put('a', { n: 1 })])
  const { revision } = await view.put('b', 1)
  const refusal = { code: 'invalid-request', message: /"?n\/a"?, which it has read beside .* use tx\.get/ }
  const write = async (read: () => Promise<unknown>, guard: (tx: Tx) => Promise<unknown>): Promise<void> =>
    client.transact(async (tx) => {
      await Promise.all([guard(tx), read()])
      tx.do(view.op.put('a', 2))
    })
  for (const read of [
    async () => view.get('a'),
    async () => view.getMany(['b', 'a']),
    async () => view.scan().all(),
    async () => view.page(),
    async () => client.get('n/a'),
    async () => client.range({ prefix: 'n/' }),
    async () => client.scan({ prefix: '' }).all(),
  ]) {
    const before = await view.get('a')
    for (const guard of [async (tx: Tx) => tx.range(view, { from: 'b' }), async (tx: Tx) => tx.count(view)])
      await assert.rejects(write(read, guard), refusal, String(read))
    assert.equal((await view.get('a'))?.modRevision, before?.modRevision)
    for (const guard of [async (tx: Tx) => tx.get(view, 'a'), async (tx: Tx) => tx.range(view)])
      await write(read, guard)
  }
  for (const read of [async () => view.get('b'), async () => view.scan({ revision }).all()])
    await write(read, async () => undefined)

  const raise = async (n: number): Promise<void> =>
    client.transact(async (tx) => {
      await Promise.all([tx.first(byN.where({ n })), records.get('a')])
      tx.do(records.op.put('a', { n: 2 }))
    })
  await assert.rejects(raise(7), /use tx\.get/)
  await raise(1)
  for (const read of [async () => wide.get('a/1'), async () => wide.scan().all()])
    await assert.rejects(
      wide.transact(async (tx) => read().then(() => tx.do(wide.op.put('a/1', 1)))),
      /use tx\.get/,
    )
})

contextTest('a read-modify-write keeps the TTL, unless it names another', async ({ clients: [client], simulation }) => {
  type Code = { readonly attempts: number }
  type Options = Parameters<View<Code>['op']['put']>[2]
  const codes = client.with<Code>({ prefix: 'codes/' })
  const byAttempts = codes.index(['attempts'])
  const after = (read: (tx: Tx, key: string) => Promise<unknown>) => async (key: string, options?: Options) =>
    client.transact(async (tx) => read(tx, key).then(() => tx.do(codes.op.put(key, { attempts: 1 }, options))))
  const changes: Readonly<Record<string, (key: string, options?: Options) => Promise<unknown>>> = {
    update: async (key, options) => codes.update(key, () => ({ attempts: 1 }), options),
    get: after(async (tx, key) => tx.get(codes, key)),
    range: after(async (tx) => tx.range(codes)),
    query: after(async (tx) => tx.range(byAttempts.where({ attempts: 0 }))),
    own: after(async (tx, key) => (tx.do(codes.op.put(key, { attempts: 0 }, { ttlSeconds: 20 })), tx.get(codes, key))),
    // Each starts from the state that its predecessor has left in the client.
    queued: async (key, options) =>
      Promise.all([
        client.transact((tx) => tx.do(codes.op.put(key, { attempts: 0 }, { keepTtl: true }))),
        codes.update(key, () => ({ attempts: 1 })),
        after(async (tx) => tx.get(codes, key))(key),
      ]).then(async () => codes.update(key, () => ({ attempts: 1 }), options)),
  }
  const writes = {
    blind: after(async () => undefined),
    recreated: after(async (tx, key) => tx.get(codes, key).then(() => tx.do(codes.op.delete(key)))),
  }
  const lasting: string[] = Object.keys(writes)
  const lease = await client.grantLease(600)
  await byAttempts.build()
  for (const [name, change] of Object.entries({ ...changes, ...writes })) {
    const variants = name in writes ? [undefined] : [undefined, { keepTtl: false }, { ttlSeconds: 600 }, { lease }]
    for (const options of variants) {
      const key = [name, ...Object.keys(options ?? {})].join(' ')
      await codes.put(key, { attempts: 0 }, { ttlSeconds: 20 })
      await change(key, options)
      assert.equal((await codes.get(key))?.value.attempts, 1, key)
      if (options !== undefined) lasting.push(key)
    }
  }
  await simulation.sleep(30_000)
  assert.deepEqual(
    (await codes.scan().all()).map(({ key }) => key),
    lasting.toSorted(),
  )
})
