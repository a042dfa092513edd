/** Everything that the help desk stores, and its worker. Importing this starts nothing. */
import { Skein } from 'skein'
import { draftReply } from './assistant.ts'

export type Ticket = {
  subject: string
  message: string
  status: 'new' | 'answered'
  createdMs: number
  attachment?: string
  reply?: string
}

export const skein = Skein.open({
  dataDirectory: process.env.DATA_DIRECTORY ?? 'data',
  listen: process.env.STORE_ADDRESS ?? '127.0.0.1:7711',
  awaitRestore: process.env.AWAIT_RESTORE === 'true',
})
export const tickets = skein.client.with<Ticket>({ prefix: 'tickets/' })
export const attachments = skein.client.bucket('attachments')
export const replies = skein.client.queue<string>('replies')

skein.onStart(() => skein.client.buckets.create('attachments'))
skein.onStart(() =>
  replies.work(async (job) => {
    const ticket = (await tickets.get(job.value))?.value
    if (ticket === undefined) return undefined
    const reply = await draftReply(ticket.subject, job.signal)
    // This write commits with the job's completion.
    return tickets.op.put(job.value, { ...ticket, status: 'answered', reply })
  }),
)
