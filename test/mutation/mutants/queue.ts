/** Mutants in server-side job dispatch and in the cluster time. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const TAKEN = {
  file: 'src/storage/mvcc/queue/dequeue.long.test.ts',
  name: 'take claims the same jobs as a model without an index',
}

const SEGMENTS = 'src/storage/mvcc/queue/segments.ts'
const BATCHED = {
  file: 'src/storage/mvcc/queue/batched-queue.test.ts',
  name: 'a batched queue behaves like a list of jobs',
}

const PRIORITIES = {
  file: 'src/client/queue/producer/priority.test.ts',
  name: 'a custom id keeps its priority through a requeue, a retry and the dead-letter queue',
}

const PACKING_TESTS = 'src/client/queue/auto-packing.long.test.ts'
const BACKLOG_TESTS = 'src/storage/mvcc/queue/backlog.test.ts'

export const QUEUE_MUTANTS: readonly Mutant[] = [
  {
    name: 'packed-attempt-uncounted',
    bug: 'the first attempt at a packed job with options does not count',
    edits: [
      {
        file: 'src/storage/mvcc/queue/job-record.ts',
        text: '{ ...bound, writes: 0 }',
        replacement: '{ ...bound, writes: 1 }',
      },
    ],
    test: { file: PACKING_TESTS, name: 'a packed job counts its attempts exactly' },
  },
  {
    name: 'options-prefetched',
    bug: 'a worker prefetches packed jobs on their only attempt',
    edits: [
      {
        file: 'src/storage/mvcc/queue/dequeue.ts',
        text: '!(sparesOptions && started.hasRetries)',
        replacement: '!sparesOptions',
      },
    ],
    test: {
      file: 'src/storage/mvcc/queue/dequeue.test.ts',
      name: 'a job with options is prefetched only from a batched queue, and if it has another attempt',
    },
  },
  {
    name: 'packed-under-narrow-role',
    bug: 'a queue stays packed although a user’s role covers only a part of it',
    edits: [
      {
        file: 'src/storage/mvcc/queue/auto-packing.ts',
        text: 'queues.packing.hasNarrowUser(queue.prefix) ||',
        replacement: '',
      },
    ],
    test: { file: PACKING_TESTS, name: 'after one denied take, the leader unpacks the whole backlog' },
  },
  {
    name: 'undo-drops-packed-options',
    bug: 'an undo returns a packed job with the default options',
    edits: [
      {
        file: 'src/client/undo/revert-job.ts',
        text: '(held.old ?? waiting.old)?.record',
        replacement: 'held.old?.record',
      },
    ],
    test: { file: PACKING_TESTS, name: 'an undo returns packed jobs with their options, and leaves the packing on' },
  },
  {
    name: 'backfill-counts-twice',
    bug: 'a key that changes ahead of the backfill is counted twice',
    edits: [
      {
        file: 'src/storage/mvcc/queue/count-index.ts',
        text: 'compareBytes(key, queue.countFrom) >= 0',
        replacement: 'compareBytes(key, key) > 0',
      },
    ],
    test: {
      file: BACKLOG_TESTS,
      name: 'the counts stay exact through a backfill beside writes, rollbacks and crashes',
    },
  },
  {
    name: 'due-jobs-in-one-lane',
    bug: 'the due jobs of all groups are promoted in the order of their times',
    edits: [
      {
        file: 'src/storage/mvcc/queue/lane-index.ts',
        text: 'crc32(groupIn(about)?.group ?? EMPTY)',
        replacement: 'crc32(EMPTY)',
      },
    ],
    test: {
      file: BACKLOG_TESTS,
      name: 'a due job with another priority or group does not wait for the backlog of due jobs',
    },
  },
  {
    name: 'cursor-not-stored',
    bug: 'the cursor of a batched queue is not stored',
    edits: [
      { file: SEGMENTS, text: 'write.put({ ...PUT_DEFAULTS, key, value: utf8(cursor) })', replacement: 'return' },
    ],
    scenario: 'queue',
    check: 'queue-twice',
    seeds: 6,
  },
  {
    name: 'segment-deleted-early',
    bug: 'a segment is deleted before its last job is taken',
    edits: [
      {
        file: SEGMENTS,
        text: 'open.next === open.segment.jobs.length',
        replacement: 'open.next >= open.segment.jobs.length - 1',
      },
    ],
    scenario: 'queue',
    check: 'queue-lost',
    seeds: 6,
  },
  {
    name: 'lost-batch-not-unpacked',
    bug: 'the packed jobs of a lost worker are not unpacked',
    edits: [
      {
        file: 'src/storage/mvcc/queue/held-batches.ts',
        text: 'else if (unpackJob(write, queue, job)) recordLost',
        replacement: 'else recordLost',
      },
    ],
    scenario: 'queue',
    check: 'queue-lost',
    seeds: 6,
  },
  {
    name: 'unpacked-job-loses-place',
    bug: 'an unpacked job goes to the back of the queue',
    edits: [
      {
        file: 'src/storage/mvcc/queue/queue-keys.ts',
        text: 'Math.min(revision, write.next.main)',
        replacement: 'revision, write.next.main',
      },
    ],
    test: BATCHED,
  },
  {
    name: 'held-after-completion',
    bug: 'a completed job counts as held while its batch has others',
    edits: [
      {
        file: 'src/storage/mvcc/queue/held-batches.ts',
        text: '!last.ids.has(id)',
        replacement: 'last.ids.has(id.slice(1))',
      },
    ],
    scenario: 'queue',
    check: 'queue-held',
    seeds: 6,
  },
  {
    name: 'enqueue-survives-failure',
    bug: 'the segment of a failed transaction is not rolled back',
    edits: [
      {
        file: 'src/storage/mvcc/apply.ts',
        text: '    yield* write.undo()\n',
        replacement:
          "    if (write.changes?.some(({ key }) => String.fromCharCode(...key).includes('/segments/'))) finish(state, write)\n    else yield* write.undo()\n",
      },
    ],
    test: BATCHED,
  },
  {
    name: 'custom-priority-ignored',
    bug: 'the index ignores metadata that is written after its job',
    edits: [
      {
        file: 'src/storage/mvcc/queue/queue-index.ts',
        text: 'if (!readsPriority(queue, id)) return\n',
        replacement: 'if (id.length > 0) return\n',
      },
    ],
    test: PRIORITIES,
  },
  {
    name: 'custom-priority-stays-indexed',
    bug: 'a claimed job with a custom id and a priority stays indexed as free',
    edits: [
      {
        file: 'src/storage/mvcc/queue/queue-index.ts',
        text: 'if (rank !== NO_PRIORITY) writer.remove(withRank(key, rank))',
        replacement: '',
      },
    ],
    test: PRIORITIES,
  },
  {
    name: 'job-of-ended-claim',
    bug: 'a job whose claim has expired with its lease is not free again',
    edits: [
      {
        file: 'src/storage/mvcc/queue/queue-index.ts',
        text: 'if (to === undefined) this.#putFree(writer, queue, id, job)',
        replacement: 'if (to === undefined) return',
      },
    ],
    test: TAKEN,
  },
  {
    name: 'index-not-taken-back',
    bug: 'the index of free jobs is not rolled back with a write',
    edits: [
      { file: 'src/storage/mvcc/rollback.ts', text: 'queues.follow(writer, key, newest, before)', replacement: '' },
    ],
    test: TAKEN,
  },
  {
    name: 'job-given-back-and-taken',
    bug: 'the transaction that requeues a job claims it again',
    edits: [{ file: 'src/storage/mvcc/queue/dequeue.ts', text: ' || write.hasChanged(claims)', replacement: '' }],
    test: TAKEN,
  },
  {
    name: 'time-of-one-clock',
    bug: 'the highest of the clocks counts instead of the median',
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
    bug: 'a new leader uses only the clocks, even if a later time was already applied',
    edits: [
      {
        file: 'src/replication/replica/cluster-time.ts',
        text: 'Math.max(clockMs, last.timeMs + elapsedMs * SLEW_RATE)',
        replacement: 'clockMs',
      },
    ],
    test: {
      file: 'src/replication/replica/cluster-time.test.ts',
      name: 'time advances without clocks, and at half speed after a leader that ran ahead',
    },
  },
  {
    name: 'released-batch-lost',
    bug: 'the jobs of a batch that a stopping worker releases are deleted',
    edits: [
      {
        file: 'src/storage/mvcc/queue/held-batches.ts',
        text: 'unpackJob(write, queue, { ...job, record: job.record && releasedRecord(job.record) })',
        replacement: 'void [job, releasedRecord]',
      },
    ],
    test: { ...BATCHED, name: 'a released batch returns all its jobs to their place, and costs no attempt' },
  },
  {
    name: 'job-lookup-stops-early',
    bug: 'a lookup reads only the first few batches, so an active job is missing and can be pushed twice',
    edits: [
      {
        file: 'src/storage/mvcc/queue/held-batches.ts',
        text: "'', Infinity).flatMap",
        replacement: "'', BATCHES_PER_STEP).flatMap",
      },
    ],
    test: {
      file: 'src/storage/mvcc/queue/held-batches.test.ts',
      name: 'a job is found until it completes, however many takes are in progress',
    },
  },
]
