/** Tests values that JSON would store as `{}`: promises are rejected, and others cause a warning. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { jsonLossIn } from '../platform/base/index.ts'
import { codecs, connectClient, sessionStore, type Codec } from './index.ts'
import { clusterTest } from './simulated.testkit.ts'

type Account = { readonly balance: number }

clusterTest('JSON from a file may begin with a byte-order mark', async ({ clients: [ann] }) => {
  await ann.put('account', '\uFEFF{"balance":7}')
  assert.deepEqual((await ann.with({ codec: codecs.json<Account>() }).get('account'))?.value, { balance: 7 })
})

test('only values that JSON loses are flagged', () => {
  class Plain {
    readonly id = 1
  }
  const whole = [
    {},
    [],
    new Plain(),
    Object.create({}),
    new Date(0),
    new URL('http://a/'),
    Object.create(null),
    null,
    1,
    'x',
  ]
  const more = [{ a: [{ b: new Date(0) }] }, [undefined], new Uint8Array(3), Object(1), { toJSON: () => new Map() }]
  for (const value of [...whole, ...more]) assert.equal(jsonLossIn(value), undefined, JSON.stringify(value))
  const lost = [new Map(), new Set([1]), /a/, new Error('x'), new ArrayBuffer(1), new URLSearchParams('a=1')]
  for (const value of lost) {
    assert.deepEqual(jsonLossIn(value)?.field, undefined)
    assert.equal(jsonLossIn({ a: [1, { b: value }] })?.field, 'b')
  }
  const missing = Object.assign(new Error('not found'), { code: 'ENOENT' })
  assert.deepEqual(jsonLossIn({ missing })?.keptFields, ['code'])
  const both = { a: new Map(), b: { c: Promise.resolve(1) }, d: new Set() }
  assert.equal(jsonLossIn(both)?.name, 'Promise')
})

clusterTest('a promise is rejected as a value everywhere, before anything is written', async (it) => {
  const { simulation, clients } = it
  const [client] = clients
  const accounts = client.with({ codec: codecs.json(), prefix: 'account/' })
  const before = { balance: 100 }
  await accounts.put('ann', before)
  const none = (): never => Promise.reject(new Error('the database is away')) as never
  const jobs = client.queue('jobs', codecs.json())
  const texts = client.with({ codec: codecs.text })
  /** A lazy thenable, like many database libraries' queries. */
  const query = Object.fromEntries(new Map([['then', () => assert.fail('a query began')]]))
  const stored = async (value: unknown): Promise<void> =>
    new Promise((resolve, reject) =>
      sessionStore(Object, client).set('ann', value as object, (error) =>
        error === undefined ? resolve() : reject(error),
      ),
    )
  const writes: readonly (() => unknown)[] = [
    () => accounts.update('ann', async (account) => ({ balance: (account as Account).balance - 30 })),
    () => accounts.update('ann', async () => none()),
    () => accounts.put('ann', none()),
    () => accounts.put('ann', query),
    () => accounts.put('ann', { balance: none() }),
    () => accounts.put('ann', [{ balance: none() }]),
    () => client.txn().do(accounts.op.put('ann', none())).commit(),
    () => client.writeMany([accounts.op.put('ann', none())]),
    () => client.put('account/ann', none()),
    () => client.put(none(), 'x'),
    () => texts.put('account/ann', none()),
    () => jobs.push(none()),
    () => jobs.schedules.set('daily', '0 0 * * *', none()),
    () => client.counter('account/ann').add(none()),
    () => stored({ cookie: {}, user: Promise.resolve({ id: 7 }) }),
  ]
  for (const write of writes) {
    await assert.rejects(async () => write(), /promise|Promise/, String(write))
    assert.deepEqual((await accounts.get('ann'))?.value, before, String(write))
  }
  assert.deepEqual([await jobs.size(), await client.get('session/ann')], [0, undefined])
  // None of these promises may cause an unhandled rejection later.
  await simulation.sleep(100)
})

clusterTest('an asynchronous codec is rejected', async ({ clients: [client] }) => {
  const late = { name: 'late', encode: async () => Promise.reject(new Error('x')), decode: () => 'x' }
  const view = client.with({ codec: late as unknown as Codec<string> })
  await assert.rejects(view.put('a', 'b'), { code: 'codec-failed', message: /it returned object, not a Uint8Array/ })
})

clusterTest('a Map, Set or Error is stored lossily, with a warning', async (it) => {
  const { clients, cluster, simulation, warnings } = it
  const [client] = clients
  const values = client.with({ codec: codecs.json() })
  await values.put('a', new Map([['x', 1]]))
  assert.deepEqual((await values.get('a'))?.value, {})
  assert.match(warnings.at(-1) ?? '', /^value-incomplete: a value is of the type Map, .* as \{\}: store Array.from/)
  await values.put('a', { failed: Object.assign(new Error('x'), { code: 'ENOENT' }) })
  assert.deepEqual((await values.get('a'))?.value, { failed: { code: 'ENOENT' } })
  assert.match(warnings.at(-1) ?? '', /the field failed of a value is of the type Error, .* an object with only code/)
  await client.queue('jobs', codecs.json()).push({ seen: new Set() })
  assert.match(warnings.at(-1) ?? '', /the field seen of a value is of the type Set/)
  // A codec of the application may write a Map in its own way.
  const entries: Codec<Map<string, number>> = {
    name: 'entries',
    encode: (map) => codecs.json().encode([...map]),
    decode: (bytes) => new Map(codecs.json<[string, number][]>().decode(bytes)),
  }
  const told = warnings.length
  await client.with({ codec: entries }).put('b', new Map([['x', 1]]))
  assert.equal(warnings.length, told)
  const naive: Codec<unknown> = { ...entries, encode: (value) => codecs.text.encode(JSON.stringify(value)) }
  await client.with({ codec: naive }).put('b', new Set([1]))
  assert.equal(warnings.length, told + 1)
  // The simulated World has no warning handler, which changes nothing else.
  const { world } = simulation.process('eve')
  const eve = connectClient(world, { endpoints: cluster.endpoints })
  await eve.with({ codec: codecs.json() }).put('c', new Map())
  eve.close()
})
