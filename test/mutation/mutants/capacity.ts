/** Mutants that only show with much data or under a burst. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const SIZE = 'src/cluster/member/storage/space-size.ts'
const SIZE_TESTS = 'src/cluster/member/storage/space-size.test.ts'
const INDEX = 'src/storage/mvcc/creation-index.ts'
const INDEX_TESTS = 'src/storage/mvcc/creation-index.test.ts'
const OBJECT_TESTS = 'src/ops/restore/object-quota.long.test.ts'

export const CAPACITY_MUTANTS: readonly Mutant[] = [
  {
    name: 'writes-wait-for-size-scan',
    bug: 'writes that fit the quota wait for a scan of the whole space',
    edits: [{ file: SIZE, text: 'isSlow && !wasFull', replacement: 'isSlow && last === undefined && !wasFull' }],
    test: { file: SIZE_TESTS, name: 'overwrites of a half-full space do not wait for a slow scan' },
  },
  {
    name: 'quota-overshoot-unbounded',
    bug: 'a space grows without limit during a slow scan',
    edits: [{ file: SIZE, text: ' && boundBytes + costBytes < ceilingBytes', replacement: '' }],
    test: { file: SIZE_TESTS, name: 'a space with slow scans takes its whole quota, and at most a quarter more' },
  },
  {
    name: 'survivor-keeps-shard-garbage',
    bug: 'one live key keeps an emptied shard from being compacted',
    edits: [
      {
        file: 'src/cluster/member/storage/compaction-policy.ts',
        text: 'sampledBytes < storedBytes * MAX_LIVE_FRACTION',
        replacement: 'sampledBytes === 0',
      },
    ],
    test: {
      file: 'src/cluster/member/storage/shard-garbage.long.test.ts',
      name: 'under a sliding window of keys, the stored bytes of a sharded space level off',
    },
  },
  {
    name: 'copy-never-spills',
    bug: 'copies of an inline object stay inline, and fill the object quota',
    edits: [
      {
        file: 'src/objects/s3/copy-object.ts',
        text: ' && old.sizeBytes <= context.quota.inlineBytes()',
        replacement: '',
      },
    ],
    test: { file: OBJECT_TESTS, name: 'without packs, copies of an inline object spill before they fill the quota' },
  },
  {
    name: 'spilling-waits-for-report',
    bug: 'a burst of small objects fills the quota before the leader reports its size',
    edits: [
      {
        file: 'src/server/object-quota.ts',
        text: 'Math.max(0, now.appliedBytes - baseline.appliedBytes)',
        replacement: 'Math.min(0, now.appliedBytes - baseline.appliedBytes)',
      },
    ],
    test: {
      file: 'src/server/object-quota.test.ts',
      name: 'a burst counts before the leader reports it, and is forgotten if the leader never does',
    },
  },
  {
    name: 'full-disk-looks-like-full-quota',
    bug: 'a backup or an upload on a full disk tells the operator to raise the quota',
    edits: [
      {
        file: 'src/platform/base/store-full.ts',
        text: 'failure(CODE_OF_FULL[full],',
        replacement: "failure('quota-exceeded',",
      },
    ],
    test: { file: OBJECT_TESTS, name: 'a full disk is not reported as a full quota' },
  },
  {
    name: 'full-disk-looks-like-outage',
    bug: 'a large upload to servers whose WAL has no room gets a retryable 503',
    edits: [
      {
        file: 'src/objects/placement-groups/group-chooser.ts',
        text: 'new Set(reachablePlaces(context).map(({ server }) => server))',
        replacement: 'writableServers(context)',
      },
    ],
    test: { file: OBJECT_TESTS, name: 'a full disk is not reported as a full quota' },
  },
  {
    name: 'passing-content-keeps-scans-running',
    bug: 'content that is packed and compacted still counts as growth, so a large space is scanned without end',
    edits: [
      { file: SIZE, text: 'if (netGrowthSince(last) > dueBytes', replacement: 'if (growthSince(last) > dueBytes' },
    ],
    test: {
      file: SIZE_TESTS,
      name: 'content that passes through a nearly full space causes one scan for each quota written',
    },
  },
  {
    name: 'history-counts-as-removed',
    bug: 'versions that compaction has not removed are subtracted from the size, so a space outgrows its quota',
    edits: [
      {
        file: 'src/storage/mvcc/superseded-bytes.ts',
        text: 'atLeast: this.#samples[0].totalBytes',
        replacement: 'atLeast: this.#totalBytes',
      },
    ],
    test: {
      file: 'src/storage/mvcc/superseded-bytes.test.ts',
      name: 'the removed bytes lie within the store’s bounds, which close in once garbage collection has finished',
    },
  },
  {
    name: 'heartbeats-wait-for-bulk-reads',
    bug: 'the control lane shares the read budget of uploads',
    edits: [{ file: 'src/platform/world/node/connection.ts', text: '!hasPriority && ', replacement: '' }],
    test: {
      file: 'src/platform/world/node/read-budget.test.ts',
      name: 'a large message on a connection with priority is not starved by concurrent bulk transfers',
    },
  },
  {
    name: 'full-quota-looks-like-outage',
    bug: 'a large upload at a full object quota gets a retryable 503',
    edits: [
      {
        file: 'src/objects/metadata/store.ts',
        text: 'full === undefined ? undefined',
        replacement: "full !== 'metadata-disk' ? undefined",
      },
    ],
    test: {
      file: OBJECT_TESTS,
      name: 'a full object quota rejects uploads and copies of every size with 507, and no keys',
    },
  },
  {
    name: 'proposals-without-flow-control',
    bug: 'a burst of proposals queues ahead of heartbeat responses',
    edits: [
      {
        file: 'src/replication/replica/proposals/send-window.ts',
        text: 'MIN_WINDOW_BYTES = 262_144',
        replacement: 'MIN_WINDOW_BYTES = 2 ** 30',
      },
    ],
    test: {
      file: 'src/cluster/member/groups/bursts.long.test.ts',
      name: 'a burst beyond what the links carry is refused in part, and costs no lease',
    },
  },
  {
    name: 'waiters-scan-the-queue',
    bug: 'the server reads the whole wait queue for each waiter',
    edits: [{ file: INDEX, text: 'limit !== 1 ||', replacement: 'limit !== 0 ||' }],
    test: { file: INDEX_TESTS, name: 'concurrent reads of a long wait queue share one scan' },
  },
  {
    name: 'creation-index-keeps-rolled-back-keys',
    bug: 'the creation index takes in the changes of a write that is then rolled back',
    edits: [
      {
        file: 'src/storage/mvcc/write.ts',
        text: 'lookUp(request, main, this.#before)',
        replacement: 'lookUp(request, main)',
      },
    ],
    test: {
      file: INDEX_TESTS,
      name: 'the index and a scan agree under random writes, rollbacks and compactions',
    },
  },
  {
    name: 'cutover-on-unapplied-pages',
    bug: 'a parent shard releases its keys as soon as the last pages for its child are proposed',
    edits: [
      {
        file: 'src/replication/replica/spaces/split-steps.ts',
        text: " || (steps.length > 0 && step.to !== 'child')",
        replacement: '',
      },
    ],
    test: {
      file: 'src/replication/replica/spaces/splits.test.ts',
      name: 'before cutover, pages are pipelined, but the parent releases its keys only once the child has them',
    },
  },
  {
    name: 'resumed-purge-takes-new-jobs',
    bug: 'a purge that resumes after a compaction also removes the jobs that were pushed since it began',
    edits: [
      { file: 'src/client/queue/resuming-scan.ts', text: '(startRevision ??= ', replacement: '(startRevision = ' },
    ],
    test: {
      file: 'src/client/queue/resuming-scan.long.test.ts',
      name: 'a purge outlasts compactions, and spares jobs that were pushed since',
    },
  },
  {
    name: 'heartbeats-wait-behind-appends',
    bug: 'a burst to many spaces queues ahead of heartbeats and lease renewals',
    edits: [
      {
        file: 'src/cluster/member/groups/transport.ts',
        text: '{ isUrgent: true }',
        replacement: '{ isUrgent: false }',
      },
    ],
    scenario: 'bursts',
    check: 'overload',
    seeds: 3,
  },
]
