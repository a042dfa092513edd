/** Mutants in server-side job dispatch and in the cluster time. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const TAKEN = {
  file: 'src/storage/mvcc/dequeue.test.ts',
  name: 'take claims the same jobs as a model without an index',
}

export const QUEUE_MUTANTS: readonly Mutant[] = [
  {
    name: 'job-of-ended-claim',
    mistake: 'a job whose claim has ended with its lease is not free again',
    edits: [
      {
        file: 'src/storage/mvcc/queue-index.ts',
        text: 'if (to === undefined) this.#put(writer, this.#freeKey(queue, id, job))',
        replacement: 'if (to === undefined) return',
      },
    ],
    test: TAKEN,
  },
  {
    name: 'index-not-taken-back',
    mistake: 'the index of free jobs stays as it is when a write is taken back',
    edits: [
      { file: 'src/storage/mvcc/rollback.ts', text: 'queues.follow(writer, key, newest, before)', replacement: '' },
    ],
    test: TAKEN,
  },
  {
    name: 'job-given-back-and-taken',
    mistake: 'the transaction that gives a job back takes it again',
    edits: [{ file: 'src/storage/mvcc/dequeue.ts', text: ' || write.hasChanged(claims)', replacement: '' }],
    test: TAKEN,
  },
  {
    name: 'time-of-one-clock',
    mistake: 'the highest of the clocks counts instead of the median',
    edits: [
      {
        file: 'src/replication/replica/cluster-time.ts',
        text: 'const upper = clocks[Math.floor(clocks.length / 2)]',
        replacement: 'const upper = clocks[clocks.length - 1]',
      },
    ],
    test: { file: 'src/replication/replica/cluster-time.test.ts', name: 'one wrong clock changes nothing' },
  },
  {
    name: 'time-goes-back',
    mistake: 'a new leader goes by the clocks alone, also if a later time was applied before',
    edits: [
      {
        file: 'src/replication/replica/cluster-time.ts',
        text: 'Math.max(clockMs, last.timeMs + passedMs * SLEW_RATE)',
        replacement: 'clockMs',
      },
    ],
    test: {
      file: 'src/replication/replica/cluster-time.test.ts',
      name: 'time advances without clocks, and at half speed after a leader that ran ahead',
    },
  },
  {
    name: 'jobs-before-the-upgrade',
    mistake: 'servers hand out jobs before the upgrade of the cluster is finished',
    edits: [
      {
        file: 'src/cluster/member/requests/maintenance-requests.ts',
        text: 'levels.current >= LEVELS[name] ? undefined',
        replacement: 'levels.current >= 0 ? undefined',
      },
    ],
    test: {
      file: 'src/cluster/member/requests/jobs.long.test.ts',
      name: 'a queue works before and after the upgrade is finished',
    },
  },
]
