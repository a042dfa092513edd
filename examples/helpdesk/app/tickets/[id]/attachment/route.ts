import { requireUser } from '../../../../lib/auth.ts'
import { attachments } from '../../../../lib/store.ts'
import { ticketsOf } from '../../../../lib/tickets.ts'

export async function GET(_request: Request, { params }: { params: Promise<{ id: string }> }): Promise<Response> {
  const { id } = await params
  const ticket = await ticketsOf(await requireUser())
    .where({ id })
    .first()
  const object = ticket && (await attachments.get(id))
  if (object === undefined) return new Response('not found', { status: 404 })
  // Never inline: an uploaded page would run with this site's origin.
  const headers = { 'content-type': 'application/octet-stream', 'content-disposition': 'attachment' }
  return new Response(object.body, { headers })
}
