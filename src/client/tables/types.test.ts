/** What must and must not compile. The function is never called. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod'
import { gte, lower, oneOf, type Client } from '../index.ts'
import { customersOf, invoicesOf, type Customer } from './invoices.testkit.ts'

type Same<A, B> = [A] extends [B] ? ([B] extends [A] ? (0 extends 1 & A ? false : true) : false) : false
const hasType =
  <Expected>() =>
  <Found>(_value: Found, ..._proof: Same<Found, Expected> extends true ? [] : [never]): void =>
    undefined

async function compiles(client: Client): Promise<void> {
  const [invoices, customers] = [invoicesOf(client), customersOf(client)]
  const mine = invoices.of('acme')
  // @ts-expect-error -- No tenant.
  invoices.insert({ status: 'open', total: 1 })
  // @ts-expect-error -- No tenant.
  await client.transact(async (tx) => tx.get(invoices, '1'))
  // @ts-expect-error -- A missing field.
  await mine.insert({ status: 'open' })
  // @ts-expect-error -- A wrong field.
  await mine.patch('1', { totl: 1 })
  // @ts-expect-error -- A wrong field.
  mine.where({ totl: 1 })
  // @ts-expect-error -- A wrong value.
  mine.where({ status: oneOf('open', 'payed') })
  // @ts-expect-error -- A bound of another type.
  mine.where({ total: gte('1') })
  // @ts-expect-error -- An array has no order.
  mine.orderBy('tags[]')
  // @ts-expect-error -- No number.
  await mine.aggregate({ sum: ['title'] })
  // @ts-expect-error -- No id.
  mine.include({ total: customers })
  // @ts-expect-error -- A wrong field.
  mine.include({ customer: customers, client: customers })
  // @ts-expect-error -- A wrong field.
  client.table<{ a: string }>('t', { indexes: [['b']] })
  // @ts-expect-error -- A wrong field.
  client.table('t', { schema: z.object({ a: z.string() }), unique: [[lower('b')]] })
  // @ts-expect-error -- JSON has no dates, and only a schema makes one of a string.
  await client.table<{ at: Date }>('t').insert({ at: new Date() })
  // @ts-expect-error -- Nor big integers.
  await client.table<{ deep: { n: bigint }[] }>('t').insert({ deep: [{ n: 1n }] })
  // @ts-expect-error -- Nor sets.
  await client.table('t', { schema: z.object({ s: z.set(z.string()) }) }).insert({ s: new Set<string>() })

  mine.where({ 'tags[]': 'a', id: oneOf('1'), month: null, [lower('title')]: 'A' }).orderBy('id', 'desc')
  const plans = client.table('plans', { schema: z.object({ seats: z.number().default(1) }) })
  await plans.insert({})
  hasType<number | undefined>()((await plans.get('1'))?.seats)
  const [invoice] = (await mine.include({ customer: customers }).page()).records
  hasType<(Customer & { readonly id: string }) | undefined>()(invoice?.customer)
  const [group] = await mine.aggregate({ by: ['status'], sum: ['total'], max: ['month'] })
  type Group = { status: 'open' | 'paid'; count: number; sum: { total: number }; max: { month: string | null } }
  hasType<Group | undefined>()(group)
  // @ts-expect-error -- It was not asked for.
  void group?.min
  hasType<string | undefined>()((await invoices.acrossTenants().where({ tenant: 'a' }).first())?.tenant)
  await client.transact(async (tx) => {
    hasType<number | undefined>()((await tx.get(mine, '1'))?.total)
    hasType<string | undefined>()((await tx.first(mine.where({ status: 'open' })))?.id)
    hasType<number | undefined>()((await tx.range(mine, { limit: 1 }))[0]?.total)
  })
}

test('the compiler has checked the types of tables', () => assert.equal(compiles.length, 1))
