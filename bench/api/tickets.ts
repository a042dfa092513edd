/** The input of the tours: records of about 2 kB with a schema, UUIDs as keys, and many tenants. */
import { createHash } from 'node:crypto'
import { z } from 'zod'
import { codecs, type Client, type Codec, type View } from '../../src/index.ts'

export type Ticket = {
  id: string
  company: string
  email: string
  status: (typeof STATUSES)[number]
  month: string
  createdMs: number
  cents: number
  tags: string[]
  title: string
  body: string
  events: { id: string; atMs: number; kind: string }[]
}

const STATUSES = ['open', 'pending', 'closed'] as const

export const TICKET: z.ZodType<Ticket, Ticket> = z.object({
  id: z.string(),
  company: z.string(),
  email: z.string(),
  status: z.enum(STATUSES),
  month: z.string(),
  createdMs: z.number(),
  cents: z.number(),
  tags: z.array(z.string()),
  title: z.string(),
  body: z.string(),
  events: z.array(z.object({ id: z.string(), atMs: z.number(), kind: z.string() })),
})

const TENANTS = 100
const VOCABULARY = 20_000
const SYLLABLES = 'ba de fi go ku la me ni po ru sa te vi wo zu an el ir om ut'.split(' ')

export const uuidOf = (seed: string): string =>
  createHash('md5')
    .update(seed)
    .digest('hex')
    .replace(/(.{8})(.{4}).(.{3}).(.{3})/, '$1-$2-4$3-8$4-')

/** Words are ranked by their frequency. */
export const wordOf = (rank: number): string =>
  (rank + SYLLABLES.length)
    .toString(SYLLABLES.length)
    .split('')
    .map((digit) => SYLLABLES[parseInt(digit, SYLLABLES.length)])
    .join('')

/** It has half of the records. */
export const LARGEST_TENANT: string = uuidOf('tenant 0')

function ticketOf(n: number): Ticket {
  let state = parseInt(uuidOf(`seed ${n}`).slice(0, 7), 16) + 1
  const draw = (): number => (state = (state * 48_271) % 2_147_483_647) / 2_147_483_647
  const below = (count: number): number => Math.floor(draw() * count)
  // Zipf's law.
  const text = (count: number): string =>
    Array.from({ length: count }, () => wordOf(Math.floor(VOCABULARY ** draw()))).join(' ')
  const createdMs = Date.UTC(2025, 0, 1) + below(2 ** 30) * 50
  return {
    id: uuidOf(`ticket ${n}`),
    company: n % 2 === 0 ? LARGEST_TENANT : uuidOf(`tenant ${1 + below(TENANTS - 1)}`),
    email: `${text(1)}.${n}@example.com`,
    status: STATUSES[below(3)] ?? 'open',
    month: new Date(createdMs).toISOString().slice(0, 7),
    createdMs,
    cents: below(100_000),
    tags: text(3).split(' '),
    title: text(5),
    body: text(60),
    events: Array.from({ length: 16 }, (_, at) => ({ id: uuidOf(`${n} ${at}`), atMs: createdMs + at, kind: text(1) })),
  }
}

const made: Ticket[] = []

/** Always the same ones. */
export function ticketsOf(count: number): readonly Ticket[] {
  while (made.length < count) made.push(ticketOf(made.length))
  return made.slice(0, count)
}

export const CODEC: Codec<Ticket> = codecs.json(TICKET)
export const PREFIX = 'tickets/'

/** Stores the tickets under `PREFIX`, and returns their view. */
export async function storeTickets(client: Client, tickets: readonly Ticket[]): Promise<View<Ticket>> {
  const view = client.with({ prefix: PREFIX, codec: CODEC })
  await client.writeMany(tickets.map((ticket) => view.op.put(ticket.id, ticket)))
  return view
}

/** A peer's application validates what it writes and reads, as Skein's codec does. */
export const encode = (ticket: Ticket): string => JSON.stringify(TICKET.parse(ticket))
export const decode = (json: unknown): Ticket => TICKET.parse(JSON.parse(String(json)))
