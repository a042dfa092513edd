/** A ticket's workflow. Each step's result is stored, so it continues after a crash or a deploy, and waits for days. */
import type { Job } from 'skein'
import { draftReply } from './assistant.ts'
import { accounts, FREE_CREDITS, tickets } from './store.ts'

const REVIEW_MS = Number(process.env.REVIEW_SECONDS ?? 2 * 86_400) * 1_000

export async function answerTicket(job: Job<string>): Promise<unknown> {
  const draft = await job.step('draft', (step) => draftReply(job.value, step.signal), {
    attempts: 20,
    backoff: '100ms',
    timeLimit: '30s',
  })

  // A step's transaction commits exactly once.
  const isPaid = await job.step('debit', (step) =>
    step.transact(async (tx) => {
      const ticket = await tx.get(tickets, job.id)
      const credits = (await tx.get(accounts, 'assistant'))?.credits ?? FREE_CREDITS
      if (ticket === undefined || credits < 1) return false
      tx.do(accounts.op.put('assistant', { credits: credits - 1 }))
      tx.do(tickets.op.put(job.id, { ...ticket, status: 'review', draft }))
      return true
    }),
  )

  // It occupies no worker while it waits.
  if (isPaid)
    await job.waitFor('verdict', async (tx) => (await tx.get(tickets, job.id))?.verdict, { timeoutMs: REVIEW_MS })

  return job.transact(async (tx) => {
    const ticket = await tx.get(tickets, job.id)
    if (ticket === undefined) return
    const isApproved = ticket.verdict === 'approved'
    tx.do(
      tickets.op.put(
        job.id,
        isApproved ? { ...ticket, status: 'answered', reply: draft } : { ...ticket, status: 'escalated' },
      ),
    )
  })
}
