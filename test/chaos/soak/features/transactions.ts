/** Transaction functions: list appends are strictly serializable, and clients and jobs update one hot key exactly once. */
import { setTimeout as pause } from 'node:timers/promises'
import type { Client } from '../../../../src/client/index.ts'
import { checkRecord, createRecord } from '../../../../src/lab/scenarios/history-recorder.ts'
import { type AppendStep, stepsOf, transactSteps } from '../../../../src/lab/scenarios/list-append.ts'
import { eventually } from '../cluster.ts'
import type { Feature } from '../feature.ts'
import { clearScopes, dump } from '../strong-workloads.ts'
import type { SoakWorkload } from '../windows.ts'
import { book, checkBooks, checkIdle, readBooks, takeDeadJobs } from './receipts.ts'
import { depositsOf, THINK_MS } from './transaction-workers.ts'

const LISTS: SoakWorkload = {
  name: 'transactions',
  clients: 2,
  pauseMs: 2_000,
  open(context) {
    const { soak, client, scope } = context
    const record = createRecord()
    const keys = new Set<string>()
    const transact = async (
      own: Client,
      id: string,
      steps: readonly AppendStep[],
      readsRanges: boolean,
    ): Promise<void> => {
      const lists = own.with<readonly number[]>({ prefix: scope })
      for (const [, key] of steps) keys.add(key)
      await transactSteps(record, id, steps, { lists, transact: async (body) => own.transact(body), readsRanges })
    }
    let checks = 0
    return {
      async act(turn) {
        const steps = stepsOf(turn, (round, list) => `${round}/${list}`)
        await transact(turn.client, turn.id, steps, turn.fraction(23) < 0.3)
        soak.reached('transaction functions')
      },
      async check() {
        // The final read shows a lost append, and gives even the shortest history a dependency.
        const id = `check-${++checks}`
        await transact(client, id, [['append', 'final', checks]], false)
        const reads = Array.from(keys, (key): AppendStep => ['r', key, null])
        await transact(client, id, reads, false)
        return checkRecord('serializable', record, 'append', { strict: true })
      },
      history: () => record.lines.join(''),
      clear: async () => clearScopes(context),
    }
  },
}

const DEPOSITS: SoakWorkload = {
  name: 'job-transactions',
  clients: 2,
  pauseMs: 3_000,
  needsUpgrade: true,
  open(context) {
    const { soak, client, scope } = context
    const owed: string[] = []
    const dead: string[] = []
    return {
      async act({ client: own, id }) {
        const receipts = [`${id}/first-job`, `${id}/second-job`]
        let runs = 0
        await own.transact(async (tx) => {
          if (++runs === 2) soak.reached('transaction conflicts')
          await book(tx, own, scope, id)
          await pause(THINK_MS)
          for (const receipt of receipts) tx.do(depositsOf(own).op.push({ scope, receipt }))
        })
        owed.push(id, ...receipts)
      },
      async check() {
        const stuck = await eventually(async () => checkIdle(depositsOf(client)))
        await takeDeadJobs(depositsOf(client), dead)
        return [...stuck, ...dead, ...checkBooks(await readBooks(client, scope), owed)]
      },
      history: () => dump(owed),
      clear: async () => clearScopes(context),
    }
  },
}

export const TRANSACTIONS: Feature = {
  workers: 'transactions',
  cases: ['transaction functions', 'job transactions', 'job transaction conflicts'],
  rareCases: ['transaction conflicts'],
  start: () => ({ workloads: [LISTS, DEPOSITS] }),
}
