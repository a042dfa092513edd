import { notFound } from 'next/navigation'
import type { ReactNode } from 'react'
import { requireUser } from '../../../lib/auth.ts'
import { tickets } from '../../../lib/store.ts'
import { submitVerdict } from '../../actions.ts'
import { Live } from '../../live.tsx'

export default async function TicketPage({ params }: { params: Promise<{ id: string }> }): Promise<ReactNode> {
  await requireUser()
  const { id } = await params
  const ticket = (await tickets.get(id))?.value ?? notFound()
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
      {ticket.reply && <blockquote>{ticket.reply}</blockquote>}
      {ticket.status === 'review' && (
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
