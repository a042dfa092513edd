/** Mutants in undo, history pins, revision timestamps and the dead-letter queue. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const UNDO = 'src/client/undo/undo.long.test.ts'
const PINS = 'src/client/undo/history-pins.long.test.ts'
const QUEUES = 'src/client/undo/queues.test.ts'
const TIMES = 'src/cluster/member/storage/change-timestamps.long.test.ts'

export const UNDO_MUTANTS: readonly Mutant[] = [
  {
    name: 'pin-ignored-by-quota-compaction',
    bug: 'the compaction under quota pressure removes the history that an undo reads',
    edits: [
      {
        file: 'src/storage/mvcc/history-pins.ts',
        text: '  return oldest\n',
        replacement: '  return oldest?.revision === 0 ? oldest : undefined\n',
      },
    ],
    test: {
      file: PINS,
      name: 'the pin of an interrupted undo withstands another writer and a restart, is named, and expires',
    },
  },
  {
    name: 'pin-overtaken-in-log',
    bug: 'an automatic compaction that was proposed before a pin removes its revision',
    edits: [{ file: 'src/storage/mvcc/apply.ts', text: 'pin.revision < requested', replacement: 'pin.revision < 0' }],
    test: {
      file: 'src/storage/mvcc/history-pins.test.ts',
      name: 'an automatic compaction that is logged after a pin stops at it, and an explicit one does not',
    },
  },
  {
    name: 'pin-without-permission',
    bug: 'any user can pin the history of the whole space, or release the pin of another',
    edits: [
      {
        file: 'src/replication/replica/auth/authorization.ts',
        text: 'covers(permissions.write, ALL_KEYS)',
        replacement: 'covers(permissions.read, ALL_KEYS)',
      },
    ],
    test: { file: PINS, name: 'only a user who may write all keys can grant, renew or revoke a pin' },
  },
  {
    name: 'unpinned-undo-compacts-its-source',
    bug: 'a large undo that has no pin starts, although its own writes may compact what it reads',
    edits: [
      {
        file: 'src/client/undo/undo.ts',
        text: 'quotaBytes * COMPACTION_FRACTION',
        replacement: 'quotaBytes / COMPACTION_FRACTION',
      },
    ],
    test: { file: PINS, name: 'an undo without a pin writes nothing if that could compact what it has yet to read' },
  },
  {
    name: 'undo-skips-quota-check',
    bug: 'an undo that cannot fit the quota starts all the same',
    edits: [
      {
        file: 'src/client/undo/undo.ts',
        text: 'neededBytes < quotaBytes) return',
        replacement: 'neededBytes > 0) return',
      },
    ],
    test: { file: PINS, name: 'an undo that cannot fit the quota writes nothing, and says what it needs' },
  },
  {
    name: 'undo-ignores-lease',
    bug: 'an undo compares only values, so a TTL that was added stays',
    edits: [{ file: 'src/client/undo/snapshots.ts', text: 'old.lease !== now.lease || ', replacement: '' }],
    test: { file: UNDO, name: 'undo reverts a key’s lease with its value, and names a lease that is gone' },
  },
  {
    name: 'undo-overwrites-large-value',
    bug: 'an undo does not compare the revision of a large value',
    edits: [
      {
        file: 'src/client/undo/writer.ts',
        text: 'is.modRevision.equals(now?.modRevision ?? 0)',
        replacement: 'isSmall || now === undefined ? is.modRevision.equals(now?.modRevision ?? 0) : is.exists()',
      },
    ],
    test: { file: UNDO, name: 'undo leaves alone a value above 4 KiB that is written meanwhile' },
  },
  {
    name: 'undo-recreates-deleted-key',
    bug: 'an undo takes a key that was created and deleted again for unchanged',
    edits: [
      { file: 'src/client/undo/recreated-keys.ts', text: 'changed).exists()', replacement: 'changed).missing()' },
    ],
    test: { file: UNDO, name: 'undo leaves alone a key that was created and deleted again after its last revision' },
  },
  {
    name: 'undo-misses-live-deletion',
    bug: 'an undo recreates a key that another client created and deleted while it ran',
    edits: [{ file: 'src/client/undo/writer.ts', text: 'await deletions.guard(steps)', replacement: 'steps' }],
    test: { file: UNDO, name: 'undo leaves alone a key that is created and deleted again while it runs' },
  },
  {
    name: 'undo-deletes-held-lock',
    bug: 'an undo deletes the key of a lock that is held',
    edits: [
      {
        file: 'src/client/undo/plan.ts',
        text: 'return isWaiterKey(prefix, kv) ||',
        replacement: 'return (prefix.length === 0 && isWaiterKey(prefix, kv)) ||',
      },
    ],
    test: { file: UNDO, name: 'undo takes no lock, election or barrier from its holders, and gives none back' },
  },
  {
    name: 'undo-forgets-held-job',
    bug: 'an undo does not revive a job that was in a worker’s batch at the target',
    edits: [
      {
        file: 'src/client/undo/job-states.ts',
        text: 'inBatch: held[side]?.value',
        replacement: "inBatch: side === 'now' ? held.now?.value : undefined",
      },
    ],
    test: { file: QUEUES, name: 'a job that was in a batch at the target comes back' },
  },
  {
    name: 'undo-splits-job',
    bug: 'an undo deletes the keys of a job that a worker has claimed meanwhile',
    edits: [{ file: 'src/client/undo/writer.ts', text: ', ...(step.guards ?? [])]', replacement: ']' }],
    test: { file: QUEUES, name: 'a job that changes after the last revision of an undo keeps all its keys' },
  },
  {
    name: 'cancel-drops-other-cursor',
    bug: 'cancelling the last job of a segment deletes the cursor of another',
    edits: [
      {
        file: 'src/storage/mvcc/queue/segments.ts',
        text: 'if (cursor?.startsWith(name) === true) write',
        replacement: 'if (cursor !== undefined) write',
      },
    ],
    test: {
      file: QUEUES,
      name: 'a cancelled job of a later segment leaves the cursor alone, and an undo brings it back',
    },
  },
  {
    name: 'write-dated-after-outage',
    bug: 'a write from just before an outage gets the time of its end',
    edits: [
      {
        file: 'src/replication/replica/maintenance/revision-timestamps.ts',
        text: "{ term: leaderTerm }), 'backdated')",
        replacement: "{ term: leaderTerm }), 'now')",
      },
    ],
    test: { file: TIMES, name: 'a write just before a crash keeps its time' },
  },
  {
    name: 'write-dated-before-idle-time',
    bug: 'a write from just before an outage gets the time of the write before it',
    edits: [
      {
        file: 'src/replication/replica/maintenance/revision-timestamps.ts',
        text: '(isStale && knowsTime()',
        replacement: '(isStale && !knowsTime()',
      },
    ],
    test: { file: TIMES, name: 'a write just before a crash keeps its time' },
  },
  {
    name: 'write-dated-at-restore',
    bug: 'the last writes of a backup get the time of its restore',
    edits: [
      {
        file: 'src/replication/replica/snapshots/undated-revisions.ts',
        text: 'newest.revision >= revision',
        replacement: 'newest.revision <= revision',
      },
    ],
    test: {
      file: 'src/cluster/member/storage/restore.test.ts',
      name: 'a restore does not give its own time to a write from just before the backup',
    },
  },
  {
    name: 'leased-key-taken-for-claim',
    bug: 'an undo silently leaves out an application’s leased keys under `claims/`',
    edits: [
      {
        file: 'src/client/undo/plan.ts',
        text: 'return (job?.old ?? job?.now) !== undefined',
        replacement: 'return job !== undefined',
      },
    ],
    test: { file: UNDO, name: 'an application’s leased keys under claims/ are reverted' },
  },
  {
    name: 'undo-trusts-cached-lease',
    bug: 'keys fail to come back if their lease is revoked during the undo',
    edits: [
      {
        file: 'src/client/undo/writer.ts',
        text: "if (error.code === 'lease-not-found') leases.clear()",
        replacement: '',
      },
    ],
    test: { file: UNDO, name: 'undo brings keys back without their lease if that is revoked while it runs' },
  },
  {
    name: 'large-undo-drops-steps',
    bug: 'an undo of a range of revisions omits all but the last group of a large plan',
    edits: [
      {
        file: 'src/client/undo/recreated-keys.ts',
        text: 'continue\n    yield* await guard(call, group, revisions, options)',
        replacement: 'continue\n    void 0',
      },
    ],
    test: { file: UNDO, name: 'undo reverts a range of revisions whose plan is too large to keep in memory' },
  },
  {
    name: 'dead-job-replaced',
    bug: 'a dead job replaces an earlier one with the same id',
    edits: [{ file: 'src/client/queue/state/claimed.ts', text: 'missing(dead, id)', replacement: '' }],
    test: {
      file: 'src/client/queue/reused-ids.long.test.ts',
      name: 'dead jobs with one id are all kept, and the id names the latest',
    },
  },
]
