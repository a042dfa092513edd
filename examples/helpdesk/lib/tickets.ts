/** Who may see a ticket, and the changes that pages and scripts make. */
import { createHash } from 'node:crypto'
import type { TableQuery, TableRecord } from 'skein'
import { attachments, replies, skein, tickets, type Ticket } from './store.ts'

export type User = { id: string; name: string; isAgent: boolean }
export type Tickets = TableQuery<TableRecord<Ticket>>
type Submission = Pick<Ticket, 'customer' | 'subject' | 'message' | 'tags'> & { nonce: string }

/** Every read for a user starts here. */
export const ticketsOf = (user: User): Tickets => (user.isAgent ? tickets : tickets.where({ customer: user.id }))

/** Idempotent: the id derives from the submission, so a double click or a retry finds its own ticket. */
export async function createTicket({ nonce, ...fields }: Submission, file?: File): Promise<string> {
  const hash = createHash('sha256').update(JSON.stringify([nonce, fields, file?.name]))
  if (file !== undefined) hash.update(new Uint8Array(await file.arrayBuffer()))
  const id = hash.digest('hex').slice(0, 24)
  // The object comes first, so that no ticket refers to a missing one.
  if (file !== undefined) await attachments.put(id, file)
  const ticket: Ticket = { ...fields, status: 'new', createdMs: Date.now(), ...(file && { attachment: file.name }) }
  // The ticket and its job commit together.
  await skein.client.transact(async (tx) => {
    const isNew = (await tx.get(tickets, id)) === undefined
    if (isNew) tx.do(tickets.op.put(id, ticket), replies.op.push(ticket.subject, { id }))
  })
  return id
}

/** Stores the first verdict on a draft, and wakes its workflow. */
export async function decide(id: string, verdict: 'approved' | 'rejected'): Promise<void> {
  await skein.client.transact(async (tx) => {
    const ticket = await tx.get(tickets, id)
    const isUndecided = ticket?.status === 'review' && ticket.verdict === undefined
    if (isUndecided) tx.do(tickets.op.put(id, { ...ticket, verdict }), replies.op.wake(id))
  })
}
