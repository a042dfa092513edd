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
        text: 'reads.some((span) => this.#overlaps(span))',
        replacement: 'reads.length < 0',
      },
    ],
    scenario: 'queue',
    check: 'worker-serial',
    seeds: 28,
    needs: ({ seed }) => hasWorkers(seed),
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
