/** The records of the tests of indexes. */
import type { Client, Index, Page, Query, View } from '../../index.ts'

export type Ticket = { status: 'open' | 'closed'; n: number; tags?: string[]; owner?: { name: string } }
type Desk = { tickets: View<Ticket>; byStatus: Index<Ticket, readonly ['status', 'n']>; open: Query<Ticket> }

export function deskOf(client: Client): Desk {
  const tickets = client.with<Ticket>({ prefix: 't/' })
  const byStatus = tickets.index(['status', 'n'])
  return { tickets, byStatus, open: byStatus.where({ status: 'open' }) }
}

/** The even ones are open. */
export async function fill(client: Client, count: number): Promise<void> {
  const { op } = client.with<Ticket>({ prefix: 't/' })
  await client.writeMany(
    Array.from({ length: count }, (_, n) => op.put(`${n}`, { status: n % 2 === 0 ? 'open' : 'closed', n })),
  )
}

export const keysOf = ({ entries }: Page<unknown>): string => entries.map(({ key }) => key).join()
