/** Everything that the help desk stores, and its worker. Importing this starts nothing. */
import { Skein } from 'skein'
import { answerTicket } from './workflow.ts'

export const STATUSES = ['new', 'review', 'answered', 'escalated'] as const
export const TAGS = ['billing', 'bug', 'hardware'] as const

export type Ticket = {
  subject: string
  message: string
  status: (typeof STATUSES)[number]
  tags: (typeof TAGS)[number][]
  createdMs: number
  attachment?: string
  reply?: string
}

export type Verdict = 'approved' | 'rejected'

/** Each draft costs one. */
export const FREE_CREDITS = 100

const { BACKUP_TO, BACKUP_KEY } = process.env

export const skein = Skein.open({
  dataDirectory: process.env.DATA_DIRECTORY ?? 'data',
  listen: process.env.STORE_ADDRESS ?? '127.0.0.1:7711',
  clusterToken: process.env.CLUSTER_TOKEN,
  awaitRestore: process.env.AWAIT_RESTORE === 'true',
  backup: BACKUP_TO ? { to: BACKUP_TO, key: BACKUP_KEY, handOver: true } : undefined,
})
export const tickets = skein.client.with<Ticket>({ prefix: 'tickets/' })
export const verdicts = skein.client.with<Verdict>({ prefix: 'verdicts/' })
export const account = skein.client.with<number>({ prefix: 'account/' })
export const attachments = skein.client.bucket('attachments')
export const replies = skein.client.queue<string>('replies')

skein.onStart('bucket', () => skein.client.buckets.create('attachments'))
skein.onStart('replies', () => replies.work(answerTicket))
