/** Tests values that JSON would store as `{}`: promises are rejected, and others cause a warning. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { jsonLossIn } from '../platform/base/index.ts'
import { codecs, sessionStore, type Codec } from './index.ts'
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

clusterTest('a Map, Set or Error is refused, unless a codec stores it', async ({ clients: [client] }) => {
  const values = client.with({ codec: codecs.json() })
  await assert.rejects(values.put('a', new Map([['x', 1]])), /a value is of the type Map, .* as \{\}: store Array.from/)
  const failed = Object.assign(new Error('x'), { code: 'ENOENT' })
  await assert.rejects(values.put('a', { failed }), /the field failed .* type Error, .* an object with only code/)
  await assert.rejects(client.queue('jobs').push({ seen: new Set() }), /the field seen of a value is of the type Set/)
  const entries: Codec<Map<string, number>> = {
    name: 'entries',
    encode: (map) => codecs.json().encode([...map]),
    decode: (bytes) => new Map(codecs.json<[string, number][]>().decode(bytes)),
  }
  await client.with({ codec: entries }).put('b', new Map([['x', 1]]))
  const naive: Codec<unknown> = { ...entries, encode: (value) => codecs.text.encode(JSON.stringify(value)) }
  await assert.rejects(client.with({ codec: naive }).put('b', new Set([1])), /of the type Set/)
  assert.deepEqual(await values.getMany(['a', 'b']).then((found) => found.map((entry) => entry?.value)), [
    undefined,
    [['x', 1]],
  ])
})
