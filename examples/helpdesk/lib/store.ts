/** Everything that the help desk stores, and its worker. Importing this starts nothing. */
import { Skein } from 'skein'
import { answerTicket } from './workflow.ts'

export const STATUSES = ['new', 'review', 'answered', 'escalated'] as const
export const TAGS = ['billing', 'bug', 'hardware'] as const

export type Ticket = {
  /** The id of the user who has submitted it. */
  customer: string
  subject: string
  message: string
  status: (typeof STATUSES)[number]
  tags: (typeof TAGS)[number][]
  createdMs: number
  attachment?: string
  /** Only agents see it. It becomes the reply if one approves it. */
  draft?: string
  verdict?: 'approved' | 'rejected'
  reply?: string
}

/** Each draft costs one. */
export const FREE_CREDITS = 100

const { BACKUP_TO, BACKUP_KEY, DEPLOYMENT } = process.env

export const skein = Skein.open({
  dataDirectory: process.env.DATA_DIRECTORY ?? 'data',
  listen: process.env.STORE_ADDRESS ?? '127.0.0.1:7711',
  clusterToken: process.env.CLUSTER_TOKEN,
  awaitRestore: process.env.AWAIT_RESTORE === 'true',
  backup: BACKUP_TO ? { to: BACKUP_TO, key: BACKUP_KEY, handOver: DEPLOYMENT ?? true } : undefined,
})
export const tickets = skein.client.table<Ticket>('tickets', {
  indexes: [['createdMs'], ['status', 'createdMs'], ['tags[]', 'createdMs'], ['customer', 'createdMs']],
  search: ['subject', 'message'],
})
/** By the user's id. All other users are customers. */
export const agents = skein.client.table<{ email: string }>('agents')
export const accounts = skein.client.table<{ credits: number }>('accounts')
export const attachments = skein.client.bucket('attachments')
export const replies = skein.client.queue<string>('replies')

skein.onStart('bucket', () => skein.client.buckets.create('attachments'))
skein.onStart('replies', () => replies.work(answerTicket))
