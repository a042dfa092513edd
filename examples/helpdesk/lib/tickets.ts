/** The changes that pages and scripts make. */
import { attachments, replies, skein, tickets, type Ticket } from './store.ts'

export async function createTicket(subject: string, message: string, file?: File): Promise<string> {
  const id = String(await skein.client.counter('ticket-ids').add())
  // The object comes first, so that no ticket refers to a missing one.
  if (file !== undefined) await attachments.put(id, file)
  const ticket: Ticket = {
    subject,
    message,
    status: 'new',
    createdMs: Date.now(),
    ...(file && { attachment: file.name }),
  }
  // The ticket and its job commit together.
  await skein.client.transact(async (tx) => tx.do(tickets.op.put(id, ticket), replies.op.push(id)))
  return id
}
