import { eventStream } from 'skein'
import { requireUser } from '../../../../lib/auth.ts'
import { ticketsOf } from '../../../../lib/tickets.ts'

export async function GET({ signal }: Request, { params }: { params: Promise<{ id: string }> }): Promise<Response> {
  const { id } = await params
  const ticket = ticketsOf(await requireUser()).where({ id })
  return eventStream(ticket.follow(), { signal, map: () => 'changed' })
}
