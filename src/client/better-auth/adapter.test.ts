/** The adapter without better-auth, in a simulated cluster. `test/compatibility/better-auth/` has the real package. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Client } from '../index.ts'
import { clusterTest } from '../simulated.testkit.ts'
import { createAdapter, type StorageAdapter } from './adapter.ts'
import type { AuthCondition } from './conditions.ts'
import { savepointOf, shareTransaction, type AdapterTransact } from './shared-transaction.ts'
import { Tables, type AuthSchema } from './tables.ts'

const SCHEMA: AuthSchema = {
  user: { modelName: 'user', fields: { email: { unique: true }, visits: {} } },
  account: { modelName: 'account', fields: { accountId: {}, providerId: {} } },
  invoice: {
    modelName: 'invoice',
    fields: { userId: { references: { model: 'user', field: 'id', onDelete: 'restrict' } } },
  },
}
const TAKEN = { code: 'unique-violation' }
const model = 'user'

const adapterOf = (client: Client, transact: AdapterTransact = async (body) => client.transact(body)): StorageAdapter =>
  createAdapter({
    tables: new Tables(client, 'auth/', SCHEMA),
    transact,
    modelKeyOf: (name) => name,
    hasSerialIds: true,
    onScan: undefined,
  })

const inTransaction = async <R>(client: Client, body: (adapter: StorageAdapter) => Promise<R>): Promise<R> =>
  client.transact(async (tx) => shareTransaction(tx, async (shared) => body(adapterOf(client, shared))))

const having = (field: string, value: unknown, mode: AuthCondition['mode'] = 'sensitive'): AuthCondition[] => [
  { field, value, operator: 'eq', connector: 'AND', mode },
]

clusterTest('concurrent calls in one transaction lose no write', async ({ clients: [ann] }) => {
  const visit = { model, where: having('id', 1), increment: { visits: 1 } }
  await inTransaction(ann, async (adapter) => {
    await Promise.all(['a', 'b'].map(async (email) => adapter.create({ model, data: { email } })))
    await Promise.all([adapter.incrementOne(visit), adapter.incrementOne(visit)])
  })
  assert.deepEqual(await adapterOf(ann).findMany({ model, limit: 9 }), [
    { id: 1, email: 'a', visits: 2 },
    { id: 2, email: 'b' },
  ])
})

clusterTest('a failed call aborts its transaction, even if it is caught', async ({ clients: [ann] }) => {
  await adapterOf(ann).create({ model, data: {} })
  await adapterOf(ann).create({ model: 'invoice', data: { userId: 1 } })
  const deleting = inTransaction(ann, async (adapter) =>
    adapter.delete({ model, where: having('id', 1) }).catch(() => undefined),
  )
  await assert.rejects(deleting, { message: /invoice.userId refers to it/ })
  assert.equal(await adapterOf(ann).count({ model }), 1)
})

clusterTest('in a transaction, the call that makes a duplicate rejects', async ({ clients: [ann] }) => {
  for (const email of ['a', 'b', null, null]) await adapterOf(ann).create({ model, data: { email } })
  const explain = (): never => {
    throw new Error('explained')
  }
  const second = { model, where: having('id', 2) }
  for (const write of [
    async (adapter: StorageAdapter) => adapter.create({ model, data: { email: 'a' } }),
    async (adapter: StorageAdapter) => adapter.update({ ...second, update: { email: 'a' } }),
  ])
    await assert.rejects(
      inTransaction(ann, async (adapter) => write(adapter).catch(explain)),
      { message: 'explained' },
    )
  assert.deepEqual(await adapterOf(ann).update({ ...second, update: { id: 9, email: 'b' } }), { id: 9, email: 'b' })
})

clusterTest('a provider’s account is linked only once', async ({ clients: [ann] }) => {
  const link = async (providerId: string): Promise<unknown> =>
    adapterOf(ann).create({ model: 'account', data: { providerId, accountId: '7' } })
  await Promise.all([link('github'), link('gitlab')])
  await assert.rejects(link('github'), TAKEN)
})

clusterTest('a bulk change skips the rows that have stopped matching', async ({ clients: [ann, bob] }) => {
  for (const email of ['a', 'b']) await adapterOf(ann).create({ model, data: { email, visits: 0 } })
  const interrupted = adapterOf(ann, async (body) => {
    const result = await ann.transact(body)
    await adapterOf(bob).update({ model, where: having('email', 'A', 'insensitive'), update: { visits: 1 } })
    return result
  })
  assert.equal(await interrupted.deleteMany({ model, where: having('visits', 0) }), 1)
  assert.deepEqual(await adapterOf(ann).findMany({ model, limit: 9 }), [{ id: 1, email: 'a', visits: 1 }])
})

test('a later run starts without the cookies and the session of an earlier one', () => {
  const responseHeaders = new Headers({ 'set-cookie': 'before=1' })
  const context = {
    newSession: null as unknown,
    setNewSession: (session: unknown): void => void (context.newSession = session),
  }
  const beforeRun = savepointOf({ responseHeaders, context })
  beforeRun()
  responseHeaders.append('set-cookie', 'session=1')
  context.setNewSession({})
  beforeRun()
  assert.deepEqual([responseHeaders.getSetCookie(), context.newSession], [['before=1'], null])
})
