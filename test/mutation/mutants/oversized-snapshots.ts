/** Mutants of what keeps a snapshot from filling its receiver's disk. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const file = 'src/cluster/member/storage/oversized-snapshots.long.test.ts'

export const OVERSIZED_SNAPSHOT_MUTANTS: readonly Mutant[] = [
  {
    name: 'snapshot-takes-reserve',
    bug: 'a follower stages a snapshot until its disk is full',
    edits: [
      {
        file: 'src/replication/replica/snapshots/snapshot-receiver.ts',
        text: 'if (shortage !== undefined) {',
        replacement: 'if (shortage !== undefined && frame.sequence < 0) {',
      },
    ],
    test: { file, name: 'the leader compacts as much history as the snapshot needs' },
  },
  {
    name: 'snapshot-costs-all-history',
    bug: 'the leader compacts all history for a snapshot that needs only some',
    edits: [
      {
        file: 'src/cluster/member/storage/compaction-policy.ts',
        text: 'HISTORY_FRACTION = 3 / 4',
        replacement: 'HISTORY_FRACTION = 0',
      },
    ],
    test: { file, name: 'the leader compacts as much history as the snapshot needs' },
  },
  {
    name: 'futile-snapshot-compaction',
    bug: 'the leader compacts history although the live data does not fit',
    edits: [
      {
        file: 'src/cluster/member/storage/compaction-policy.ts',
        text: "if (spareBytes <= 0) return 'too-large'",
        replacement: "if (spareBytes <= 0) return { revision: through, reason: 'snapshot' }",
      },
    ],
    test: { file, name: 'too much live data costs no history, and the follower catches up after a delete' },
  },
  {
    name: 'snapshot-without-backoff',
    bug: 'the leader sends an oversized snapshot again at once',
    edits: [
      {
        file: 'src/replication/replica/snapshots/snapshot-sender.ts',
        text: 'clock.setTimer(backoffMs,',
        replacement: 'clock.setTimer(backoffMs / 10,',
      },
    ],
    test: { file, name: 'too much live data costs no history, and the follower catches up after a delete' },
  },
  {
    name: 'stuck-follower-takes-writes',
    bug: 'a follower that cannot catch up proposes writes whose outcome it never learns',
    edits: [
      {
        file: 'src/replication/replica/requests.ts',
        text: 'isDiskFull(replica) || lacksRoomForSnapshot(replica)',
        replacement: 'isDiskFull(replica)',
      },
    ],
    test: { file, name: 'too much live data costs no history, and the follower catches up after a delete' },
  },
  {
    name: 'stuck-follower-serves-reads',
    bug: 'a follower that cannot catch up answers from its old state',
    edits: [
      {
        file: 'src/cluster/spaces/lagging-replicas.ts',
        text: 'if (replica.lacksRoomForSnapshot()) return FAR_BEHIND_MS',
        replacement: '',
      },
    ],
    test: { file, name: 'too much live data costs no history, and the follower catches up after a delete' },
  },
  {
    name: 'snapshot-compaction-ignores-pin',
    bug: 'the leader counts pinned history as removable',
    edits: [
      {
        file: 'src/cluster/member/storage/compaction-policy.ts',
        text: 'const through = newestUnpinned(facts)',
        replacement: 'const through = facts.revision',
      },
    ],
    test: { file, name: 'a pin holds until it is released' },
  },
  {
    name: 'learner-snapshot-costs-history',
    bug: 'the small disk of a learner shortens the history',
    edits: [
      {
        file: 'src/cluster/member/storage/compactor-host.ts',
        text: 'config.voters.includes(snapshot.to)',
        replacement: 'config.voters.length > 0',
      },
    ],
    test: { file, name: 'a learner costs no history' },
  },
  {
    name: 'concurrent-snapshot-too-large',
    bug: 'a snapshot that competes with another counts as too large',
    edits: [
      {
        file: 'src/storage/engine/restores.ts',
        text: 'isAlone ? NO_ROOM : NO_ROOM_YET',
        replacement: 'isAlone || staging.pendingBytes >= 0 ? NO_ROOM : NO_ROOM_YET',
      },
    ],
    test: { file, name: 'snapshots that fit only one after the other raise no warning' },
  },
  {
    name: 'full-sync-takes-reserve',
    bug: 'a replica merges a full state until its disk is full',
    edits: [
      {
        file: 'src/replication/crdt/full-sync-receiver.ts',
        text: 'if (shortage !== undefined) {',
        replacement: 'if (shortage !== undefined && merge.taken < 0) {',
      },
    ],
    test: { file, name: 'the full state of an available space waits for room, and reads are forwarded' },
  },
  {
    name: 'full-sync-without-backoff',
    bug: 'a replica merges an oversized state again at once',
    edits: [
      {
        file: 'src/replication/crdt/full-sync-receiver.ts',
        text: 'monotonicMs() < backoffUntilMs',
        replacement: 'monotonicMs() < backoffUntilMs - 60_000',
      },
    ],
    test: { file, name: 'the full state of an available space waits for room, and reads are forwarded' },
  },
  {
    name: 'replaced-state-costs-history',
    bug: 'the old state beside an installed snapshot counts as a full disk',
    edits: [
      {
        file: 'src/storage/engine/layered.ts',
        text: 'hasTransientData: restores.hasTransientData()',
        replacement: 'hasTransientData: false',
      },
    ],
    test: { file, name: 'the state that a snapshot has replaced costs no history' },
  },
  {
    name: 'staged-snapshot-costs-history',
    bug: 'a snapshot that is being staged counts as a filling disk',
    edits: [
      {
        file: 'src/storage/engine/restores.ts',
        text: 'changes.staged.size + changes.routes.garbage.length',
        replacement: 'changes.routes.garbage.length - changes.staged.size',
      },
    ],
    test: { file, name: 'a snapshot that is being staged costs other spaces no history' },
  },
  {
    name: 'small-snapshot-spares-reserve',
    bug: 'a follower inside its reserve rejects the snapshot that would free its disk',
    edits: [
      {
        file: 'src/cluster/member/storage/disk-budget.ts',
        text: 'totalBytes <= keptBytes / 2 &&',
        replacement: 'totalBytes < 0 &&',
      },
    ],
    test: { file, name: 'a small snapshot may use the reserve' },
  },
  {
    name: 'first-rejection-costs-history',
    bug: 'the leader compacts history after the first rejection',
    edits: [{ file: 'src/cluster/member/storage/compactor.ts', text: 'each.isRepeated && ', replacement: '' }],
    test: { file, name: 'a single rejection costs no history' },
  },
]
