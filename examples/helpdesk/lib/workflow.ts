/** A ticket's workflow. Each step's result is stored, so it continues after a crash or a deploy, and waits for days. */
import type { Job, Tx } from 'skein'
import { draftReply } from './assistant.ts'
import { account, FREE_CREDITS, tickets, verdicts, type Ticket } from './store.ts'

const REVIEW_MS = Number(process.env.REVIEW_SECONDS ?? 2 * 86_400) * 1_000

export async function answerTicket(job: Job<string>): Promise<unknown> {
  const change = async (tx: Tx, changes: Partial<Ticket>): Promise<void> => {
    const ticket = await tx.get(tickets, job.id)
    if (ticket !== undefined) tx.do(tickets.op.put(job.id, { ...ticket, ...changes }))
  }

  const reply = await job.step('draft', (step) => draftReply(job.value, step.signal), {
    attempts: 20,
    backoff: '100ms',
    timeLimit: '30s',
  })

  // A step's transaction commits exactly once.
  const isPaid = await job.step('debit', (step) =>
    step.transact(async (tx) => {
      const credits = (await tx.get(account, 'credits')) ?? FREE_CREDITS
      if (credits < 1) return false
      tx.do(account.op.put('credits', credits - 1))
      await change(tx, { status: 'review', reply })
      return true
    }),
  )

  const isApproved = isPaid && (await review(job))
  return job.transact(async (tx) => {
    await change(tx, { status: isApproved ? 'answered' : 'escalated' })
    tx.do(verdicts.op.delete(job.id))
  })
}

/** Occupies no worker while it waits. */
async function review(job: Job<string>): Promise<boolean> {
  const verdict = await job.waitFor('verdict', (tx) => tx.get(verdicts, job.id), { timeoutMs: REVIEW_MS })
  return verdict === 'approved'
}
