import { notFound } from 'next/navigation'
import type { ReactNode } from 'react'
import { requireUser } from '../../../lib/auth.ts'
import { ticketsOf } from '../../../lib/tickets.ts'
import { submitVerdict } from '../../actions.ts'
import { Live } from '../../live.tsx'

export default async function TicketPage({ params }: { params: Promise<{ id: string }> }): Promise<ReactNode> {
  const user = await requireUser()
  const { id } = await params
  const ticket = (await ticketsOf(user).where({ id }).first()) ?? notFound()
  return (
    <section>
      <Live source={`/tickets/${id}/live`} />
      <h1>{ticket.subject}</h1>
      <span className={`status ${ticket.status}`}>{ticket.status}</span>
      <p>{ticket.message}</p>
      {ticket.attachment && (
        <a href={`/tickets/${id}/attachment`} download={ticket.attachment}>
          {ticket.attachment}
        </a>
      )}
      {ticket.reply && (
        <figure>
          <figcaption>Reply</figcaption>
          <blockquote>{ticket.reply}</blockquote>
        </figure>
      )}
      {user.isAgent && ticket.draft && !ticket.reply && (
        <figure className="draft">
          <figcaption>{ticket.verdict === 'rejected' ? 'Rejected draft' : 'Draft'}, not sent</figcaption>
          <blockquote>{ticket.draft}</blockquote>
        </figure>
      )}
      {user.isAgent && ticket.status === 'review' && ticket.verdict === undefined && (
        <form action={submitVerdict}>
          <input type="hidden" name="ticket" value={id} />
          <button name="verdict" value="approved">
            Approve
          </button>{' '}
          <button name="verdict" value="rejected">
            Reject
          </button>
        </form>
      )}
    </section>
  )
}
