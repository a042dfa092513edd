/** Bugs of the worker that were once released. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'
import { hasWorkers } from '../../../src/lab/scenarios/queue.ts'

export const WORKER_MUTANTS: readonly Mutant[] = [
  {
    name: 'completions-not-serializable',
    bug: 'completions share a transaction although one compares a key that another writes',
    edits: [
      {
        file: 'src/client/keys/footprint.ts',
        text: 'reads.some((span) => this.overlaps(span))',
        replacement: 'reads.length < 0',
      },
    ],
    scenario: 'queue',
    check: 'worker-serial',
    seeds: 28,
    needs: ({ seed }) => hasWorkers(seed),
  },
  {
    name: 'slot-ends-the-long-poll',
    bug: 'after each lone job, its slot sends a take that finds nothing',
    edits: [
      {
        file: 'src/client/queue/dispatch/dispatcher.ts',
        text: 'if (!waiter.wasQueueRead) this.#sleep?.abort()',
        replacement: 'this.#sleep?.abort()',
      },
    ],
    test: {
      file: 'src/client/queue/worker/costs.long.test.ts',
      name: 'a lone job costs one take and one completion, among any number of idle workers and slots',
    },
  },
  {
    name: 'restore-keeps-automatic-settings',
    bug: 'a restore by value loses a queue’s pause and limits, because a worker has connected first',
    edits: [
      {
        file: 'src/ops/restore/auto-settings.ts',
        text: 'if (operations.length > 0)',
        replacement: 'if (operations.length < 0)',
      },
    ],
    test: {
      file: 'src/ops/restore/queues.test.ts',
      name: 'the settings that a worker’s first take has caused give way to the saved ones',
    },
  },
  {
    name: 'hung-job-takes-every-slot',
    bug: 'a worker starts the retry of a job beside the handler that has outlived its time limit',
    edits: [
      {
        file: 'src/client/queue/worker/hung-handlers.ts',
        text: 'if (isRelated)',
        replacement: 'if (isRelated && sinceMs < 0)',
      },
    ],
    scenario: 'queue',
    check: 'worker-overlap',
    seeds: 28,
    needs: ({ seed }) => hasWorkers(seed),
  },
]
