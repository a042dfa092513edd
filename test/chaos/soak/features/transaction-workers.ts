/** The application's worker for `transactions.ts`, which completes its jobs with `job.transact`. */
import { setTimeout as pause } from 'node:timers/promises'
import type { Client, Job, JobQueue } from '../../../../src/client/index.ts'
import type { Application, Stoppable } from '../application.ts'
import { book } from './receipts.ts'

export type Deposit = { readonly scope: string; readonly receipt: string }

/** The time between a function's read and its commit, in which others cause conflicts. */
export const THINK_MS = 100

export const depositsOf = (client: Client): JobQueue<Deposit> => client.queue<Deposit>('deposits')

export function startWorkers({ client, workerOptions, reached }: Application): readonly Stoppable[] {
  const deposit = async (job: Job<Deposit>): Promise<void> => {
    let runs = 0
    await job.transact(async (tx) => {
      if (++runs === 2) reached('job transaction conflicts')
      await book(tx, client, job.value.scope, job.value.receipt)
      await pause(THINK_MS)
    })
    reached('job transactions')
  }
  return [depositsOf(client).work(deposit, { ...workerOptions, concurrency: 2 })]
}
