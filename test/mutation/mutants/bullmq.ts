/** Bugs in the BullMQ back end. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const ATTEMPTS = 'src/client/bullmq/attempts.ts'
const TESTS = 'src/client/bullmq/backend.long.test.ts'

const inBullmq = { scenario: 'bullmq', seeds: 40 } as const

export const BULLMQ_MUTANTS: readonly Mutant[] = [
  {
    name: 'bullmq-finishes-without-lock',
    bug: 'a worker that has lost its lock completes the job again',
    edits: [
      { file: ATTEMPTS, text: '  checkLock(tx, active, token, FINISH_COMMAND)\n', replacement: '  void token\n' },
    ],
    ...inBullmq,
    check: 'queue-twice',
  },
  {
    name: 'bullmq-first-child-releases-parent',
    bug: 'a parent is released although other children are pending',
    edits: [
      {
        file: 'src/client/bullmq/flows.ts',
        text: "  if (await tx.hasAny(childrenPrefix(name, 'unprocessed'))) return undefined\n",
        replacement: '',
      },
    ],
    ...inBullmq,
    check: 'parent-early',
  },
  {
    name: 'bullmq-siblings-write-skew',
    bug: 'the last two children each see the other pending, so neither releases the parent',
    edits: [
      {
        file: 'src/client/bullmq/transaction.ts',
        text: '    return witness !== undefined\n',
        replacement: '    if (witness !== undefined) this.#compares.delete(prefix)\n    return witness !== undefined\n',
      },
    ],
    ...inBullmq,
    check: 'job-stuck',
  },
  {
    name: 'bullmq-retry-drops-job',
    bug: 'a job that changes its place is deleted, but not stored again',
    edits: [
      {
        file: 'src/client/bullmq/job-store.ts',
        text: '  tx.put(isInTransit ? later : ready, record)\n',
        replacement: '  if (!isInTransit) tx.put(ready, record)\n  void later\n',
      },
    ],
    ...inBullmq,
    check: 'queue-lost',
  },
  {
    name: 'bullmq-add-overtakes-removal',
    bug: 'an add does not wait for the removal of the job with its id',
    edits: [
      { file: 'src/client/bullmq/call-order.ts', text: '!(isAdd && skipsAdds)', replacement: 'isAdd && !skipsAdds' },
    ],
    test: {
      file: 'src/client/bullmq/outages.long.test.ts',
      name: 'calls that are not awaited take effect in their order',
    },
  },
  {
    name: 'bullmq-full-store-fails-child',
    bug: 'a completion that a full store rejects is recorded as the job’s failure',
    edits: [{ file: ATTEMPTS, text: '{ ...lock, untilMs: 0 }', replacement: 'lock' }],
    test: { file: TESTS, name: 'a child that a full store cannot complete runs again, and does not fail' },
  },
]
