/** Customers who submit tickets to the help desk through its form, and the check of what a restore has kept. */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Client } from '../../src/index.ts'
import type { Application } from './recipes.testkit.ts'

export const PASSWORD = 'correct horse battery'
const CREDITS = 1_000_000
const CUSTOMERS = 3
const PAUSE_MS = 100
const BATCH = 12

/** `began` and `acknowledged` are positions in the order of all submissions' starts and ends. */
type Submitted = { readonly subject: string; readonly began: number; readonly acknowledged: number }
type Ticket = { readonly subject: string; readonly status: string }

const accountsOf = (client: Client) => client.table<{ credits: number }>('accounts')

async function ticketsIn(client: Client): Promise<Map<string, Ticket>> {
  return new Map((await client.table<Ticket>('tickets').scan().all()).map((one) => [one.id, one]))
}

export class Customers {
  /** Where the load balancer sends them. */
  port: number
  readonly acknowledged: Submitted[] = []
  readonly cookie: string
  readonly #running: Promise<unknown>
  #events = 0
  #isStopped = false

  private constructor(port: number, cookie: string) {
    this.cookie = cookie
    this.port = port
    this.#running = Promise.all(Array.from({ length: CUSTOMERS }, async () => this.#run()))
  }

  static async start(t: TestContext, client: Client, port: number): Promise<Customers> {
    await accountsOf(client).put('assistant', { credits: CREDITS })
    const origin = `http://127.0.0.1:${port}`
    const { headers } = await fetch(`${origin}/api/auth/sign-up/email`, {
      method: 'POST',
      headers: { origin, 'content-type': 'application/json' },
      body: JSON.stringify({ name: 'Ann', email: 'ann@example.com', password: PASSWORD }),
    })
    const cookie = headers.get('set-cookie')?.split(';')[0] ?? assert.fail('the sign-up has set no cookie')
    const customers = new Customers(port, cookie)
    t.after(async () => customers.stop())
    return customers
  }

  async submitMore(app: Application): Promise<void> {
    const count = this.acknowledged.length + BATCH
    await app.until('it accepts more tickets', () => this.acknowledged.length >= count)
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#running
  }

  async #run(): Promise<void> {
    for (; !this.#isStopped; await sleep(PAUSE_MS)) {
      const began = this.#events++
      const subject = `Ticket ${began}`
      const body = new FormData()
      for (const [name, value] of Object.entries({ nonce: '', subject, message: '' })) body.set(name, value)
      body.set('attachment', new File([attachmentOf(subject)], 'log.txt'))
      const origin = `http://127.0.0.1:${this.port}`
      const request = { method: 'POST', body, headers: { origin, cookie: this.cookie }, redirect: 'manual' } as const
      // Requests fail between a handover and the switch of the load balancer.
      const response = await fetch(`${origin}/tickets`, request).catch(() => undefined)
      await response?.body?.cancel().catch(() => undefined)
      if (response?.status === 303) this.acknowledged.push({ subject, began, acknowledged: this.#events++ })
    }
  }
}

/** Too large to be stored inline. */
const attachmentOf = (subject: string): string => `${subject}\n`.repeat(10_000)

/** Checks that the store has a prefix of the tickets that includes `safe`. Returns how many it lacks. */
export async function assertPrefix(
  { app, port, client }: { readonly app: Application; readonly port: number; readonly client: Client },
  { acknowledged, cookie }: Customers,
  safe: readonly Submitted[],
): Promise<number> {
  let tickets = new Map<string, Ticket>()
  await app.until('every ticket has a draft', async () => {
    tickets = await ticketsIn(client)
    return [...tickets.values()].every(({ status }) => status === 'review')
  })
  const credits = (await accountsOf(client).get('assistant'))?.credits
  assert.equal(credits, CREDITS - tickets.size, 'each job debits once')
  for (const [id, { subject }] of tickets) {
    const attachment = await fetch(`http://127.0.0.1:${port}/tickets/${id}/attachment`, { headers: { cookie } })
    assert.ok((await attachment.text()) === attachmentOf(subject), `ticket ${id} lacks its attachment`)
  }
  const subjects = new Set([...tickets.values()].map(({ subject }) => subject))
  assert.equal(subjects.size, tickets.size, 'a ticket is stored twice')
  const lost = acknowledged.filter(({ subject }) => !subjects.has(subject))
  assert.deepEqual(
    lost.filter((ticket) => safe.includes(ticket)),
    [],
  )
  const firstLoss = Math.min(...lost.map((ticket) => ticket.acknowledged))
  const afterLoss = acknowledged.filter(({ subject, began }) => subjects.has(subject) && began > firstLoss)
  assert.deepEqual(afterLoss, [], 'the restored tickets are no prefix')
  return lost.length
}
