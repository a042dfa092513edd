/** The changes that pages and scripts make. */
import { attachments, replies, skein, tickets, verdicts, type Ticket, type Verdict } from './store.ts'

export async function createTicket(
  subject: string,
  message: string,
  tags: Ticket['tags'],
  file?: File,
): Promise<string> {
  const id = String(await skein.client.counter('ticket-ids').add())
  // The object comes first, so that no ticket refers to a missing one.
  if (file !== undefined) await attachments.put(id, file)
  const ticket: Ticket = {
    subject,
    message,
    status: 'new',
    tags,
    createdMs: Date.now(),
    ...(file && { attachment: file.name }),
  }
  // The ticket and its job commit together.
  await skein.client.transact(async (tx) => tx.do(tickets.op.put(id, ticket), replies.op.push(subject, { id })))
  return id
}

/** Stores the first verdict on a draft, and wakes its workflow. */
export async function decide(id: string, verdict: Verdict): Promise<void> {
  await skein.client.transact(async (tx) => {
    const isUndecided = (await tx.get(tickets, id))?.status === 'review' && (await tx.get(verdicts, id)) === undefined
    if (isUndecided) tx.do(verdicts.op.put(id, verdict), replies.op.wake(id))
  })
}
