import { BASE_URL, currentUser } from '../../lib/auth.ts'
import { MAX_ATTACHMENT_BYTES, MAX_MESSAGE_LENGTH, MAX_SUBJECT_LENGTH, TOO_LARGE } from '../../lib/limits.ts'
import { TAGS } from '../../lib/store.ts'
import { createTicket } from '../../lib/tickets.ts'

const MAX_BODY_BYTES = MAX_ATTACHMENT_BYTES + 100_000

const refusal = (status: number, problem: string): Response => Response.json({ problem }, { status })

/** A route, because a server action's address changes with each build, and an open form must outlive a deploy. */
export async function POST(request: Request): Promise<Response> {
  if (request.headers.get('origin') !== new URL(BASE_URL).origin) return refusal(403, `Use the form at ${BASE_URL}.`)
  const user = await currentUser()
  if (user === undefined) return refusal(401, 'You are logged out. Log in in another tab, and submit again.')
  // The body is held in memory, so one without a length is refused too.
  if (Number(request.headers.get('content-length') ?? Infinity) > MAX_BODY_BYTES) return refusal(413, TOO_LARGE)
  const form = await request.formData().catch(() => new FormData())
  const [nonce, subject, message] = ['nonce', 'subject', 'message'].map((name) => {
    const value = form.get(name)
    return typeof value === 'string' ? value.replaceAll('\r\n', '\n').trim() : ''
  })
  if (!/[^\s\p{C}]/u.test(subject)) return refusal(400, 'Enter a subject.')
  if (subject.length > MAX_SUBJECT_LENGTH || message.length > MAX_MESSAGE_LENGTH)
    return refusal(400, 'The subject or the message is too long.')
  const file = form.get('attachment')
  const attachment = file instanceof File && file.name !== '' ? file : undefined
  if (attachment !== undefined && attachment.size > MAX_ATTACHMENT_BYTES) return refusal(413, TOO_LARGE)
  const tags = TAGS.filter((tag) => form.getAll('tags').includes(tag))
  const id = await createTicket({ nonce, customer: user.id, subject, message, tags }, attachment)
  return new Response(null, { status: 303, headers: { location: `/tickets/${id}` } })
}
