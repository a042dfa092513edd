/** Fills a cluster with a realistic amount of data, to test that console views stay fast and readable. */
import assert from 'node:assert/strict'
import { type Client, codecs, type Operation } from '../../src/client/index.ts'

/** `default` is one of the spaces. */
export const LARGE = { servers: 12, spaces: 40, keys: 100_000, deadJobs: 5_000, locks: 60, values: 300 } as const

const IN_ONE = 128
const AT_ONCE = 8
const ERRORS = [
  'connect ECONNREFUSED 10.0.4.17:25',
  'The mailbox of the receiver is full',
  'Unexpected token < in JSON at position 0, while the answer of the payment service was read',
]

/** Runs `act` for 0 to `count - 1` with bounded concurrency. */
async function each(count: number, act: (i: number) => Promise<unknown>): Promise<void> {
  let next = 0
  const work = async (): Promise<void> => {
    while (next < count) await act(next++)
  }
  await Promise.all(Array.from({ length: AT_ONCE }, work))
}

export async function fillLarge(client: Client): Promise<void> {
  await fillSpaces(client)
  await fillKeys(client)
  await fillQueue(client)
  await each(LARGE.locks, async (i) => client.lock(`deploy/shop-${String(i).padStart(2, '0')}`))
}

/** Puts many keys in few transactions. The puts of one item always share a transaction. */
async function putAll(
  client: Client,
  count: number,
  puts: (i: number) => readonly Operation<unknown>[],
): Promise<void> {
  const inOne = Math.floor(IN_ONE / puts(0).length)
  await each(Math.ceil(count / inOne), async (page) => {
    const some = Array.from({ length: Math.min(inOne, count - page * inOne) }, (_, i) => puts(page * inOne + i))
    await client
      .txn()
      .do(...some.flat())
      .commit()
  })
}

async function fillKeys(client: Client): Promise<void> {
  const orders = client.with({ codec: codecs.json(), prefix: 'orders/' })
  await putAll(client, LARGE.keys, (i) => [
    orders.op.put(`2026-${String(i).padStart(6, '0')}`, { customer: i % 977, state: 'paid' }),
  ])
  await client.put('config/mail', 'smtp.example.com')
}

/** Writes dead-letter jobs directly, because 5,000 real failures would take minutes. */
async function fillQueue(client: Client): Promise<void> {
  const records = client.with({ codec: codecs.json() })
  const failedMs = Date.now()
  await putAll(client, LARGE.deadJobs, (i) => {
    const id = `${String(i + 1).padStart(16, '0')}-${String(i).padStart(16, 'a')}`
    const why = { attempts: 10, backoffMs: 1_000, backoffFactor: 2, writes: 0, tries: 10, failedMs: failedMs - i * 977 }
    return [
      records.op.put(`mails/dead/${id}`, { to: `customer-${i}@example.com` }),
      records.op.put(`mails/why/${id}`, { ...why, error: ERRORS[i % ERRORS.length] }),
    ]
  })
  const mails = client.queue('mails', codecs.json())
  for (let i = 0; i < 30; i++) await mails.push({ to: `newsletter-${i}@example.com` })
  assert.equal((await mails.counts()).dead, LARGE.deadJobs)
}

async function fillSpaces(client: Client): Promise<void> {
  for (let i = 1; i < LARGE.spaces; i++) {
    const isAvailable = i % 4 === 0
    const name = isAvailable ? `carts-${i}` : i % 7 === 0 ? `customer-${i}-with-quite-a-long-name` : `customer-${i}`
    await client.spaces.create(name, { kind: isAvailable ? 'available' : 'strong', replicas: 3 })
  }
  const carts = client.space('carts-4', { kind: 'available' })
  await each(LARGE.values, async (i) => {
    if (i % 3 === 0) return carts.counter(`visits/${i}`).add(i)
    if (i % 3 === 1) return carts.set(`cart/${i}`).add(`book-${i}`)
    return carts.register(`note/${i}`).put(`to be sent to customer ${i}`)
  })
  const { length } = await client.spaces.list()
  assert.equal(length, LARGE.spaces)
  await client.spaces.createSharded('users', { splits: 'cfilorux'.split('').map((letter) => `${letter}/`) })
}
