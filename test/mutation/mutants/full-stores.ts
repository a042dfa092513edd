/** Mutants of what a full store accepts and refuses. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const ADMISSION = 'src/cluster/member/storage/admission.long.test.ts'

export const FULL_STORE_MUTANTS: readonly Mutant[] = [
  {
    name: 'delete-is-not-bounded',
    bug: 'a delete enters the log although the disk has no room for it',
    edits: [
      {
        file: 'src/cluster/member/storage/admission.ts',
        text: 'guard.deletions.isAmple()\n',
        replacement: 'guard.deletions.isAmple() || costBytes === 0\n',
      },
    ],
    test: { file: ADMISSION, name: 'a delete that cannot fit is refused in every form, with a batch that fits' },
  },
  {
    name: 'revocation-is-not-bounded',
    bug: 'the keys of a revoked lease are not measured',
    edits: [
      { file: 'src/cluster/member/storage/net-effect.ts', text: '[{ lease: request.value.id }]', replacement: '[]' },
    ],
    test: { file: ADMISSION, name: 'a delete that cannot fit is refused in every form, with a batch that fits' },
  },
  {
    name: 'advised-batch-does-not-fit',
    bug: 'a refused delete advises a batch that is refused too',
    edits: [
      {
        file: 'src/cluster/member/storage/deletion-gate.ts',
        text: 'ADVISED_FRACTION = 7 / 8',
        replacement: 'ADVISED_FRACTION = 5 / 4',
      },
    ],
    test: { file: ADMISSION, name: 'a delete that cannot fit is refused in every form, with a batch that fits' },
  },
  {
    name: 'transaction-grows-the-file-freely',
    bug: 'the large values that a transaction deletes may grow the database into the room of the WAL',
    edits: [
      {
        file: 'src/cluster/member/storage/deletion-cost.ts',
        text: 'growthBytes += storedBytes',
        replacement: 'growthBytes += 0',
      },
    ],
    test: { file: ADMISSION, name: 'the values that one transaction copies leave the reserve and the room of the WAL' },
  },
  {
    name: 'refusal-reveals-keys',
    bug: 'a user without permission learns the number and sizes of keys from a refusal',
    edits: [
      {
        file: 'src/cluster/member/storage/net-effect.ts',
        text: 'users.refusalOfRead(write.caller, request) !== undefined',
        replacement: 'users === undefined',
      },
    ],
    test: { file: ADMISSION, name: 'a refusal tells a user without permission nothing of the keys' },
  },
  {
    name: 'kept-history-takes-the-last-room',
    bug: 'small deletes fill the disk with history that a retention keeps',
    edits: [
      {
        file: 'src/cluster/member/storage/deletion-gate.ts',
        text: 'MAX_KEPT_BYTES = 2 ** 20',
        replacement: 'MAX_KEPT_BYTES = 2 ** 40',
      },
    ],
    test: {
      file: ADMISSION,
      name: 'deletes stop before a retention lets them fill the disk, and continue after a compaction',
    },
  },
  {
    name: 'partial-expiry-orphans-keys',
    bug: 'a lease is removed after its first step, and its other keys never expire',
    edits: [
      { file: 'src/storage/mvcc/apply.ts', text: 'keysLeft === 0 && hasKeys(leases, id)', replacement: 'keysLeft < 0' },
    ],
    test: { file: ADMISSION, name: 'a lease whose keys do not fit into one delete expires in steps, on every replica' },
  },
  {
    name: 'existing-bucket-needs-room',
    bug: 'a transaction that would add nothing is rejected by a full store',
    edits: [
      {
        file: 'src/cluster/member/storage/net-effect.ts',
        text: "return done('adds-nothing')",
        replacement: "return done('unknown')",
      },
    ],
    test: { file: ADMISSION, name: 'calls that change nothing succeed at a full disk' },
  },
  {
    name: 'overwrite-passes-for-shrinking',
    bug: 'any write that replaces a value is admitted to a full store',
    edits: [
      {
        file: 'src/cluster/member/storage/net-effect.ts',
        text: "addedBytes <= 0 ? 'shrinks'",
        replacement: "addedBytes <= 300 ? 'shrinks'",
      },
    ],
    test: { file: ADMISSION, name: 'at a full disk, a write is admitted by its net effect' },
  },
  {
    name: 'alarm-stops-claimed-jobs',
    bug: 'the NOSPACE alarm rejects the steps of a claimed job',
    edits: [
      {
        file: 'src/replication/replica/maintenance/alarms.ts',
        text: 'isExempt || !grows',
        replacement: '(isExempt && !isExempt) || !grows',
      },
    ],
    test: {
      file: ADMISSION,
      name: 'at a full quota, claimed jobs finish with steps, children, results, follow-ups and failures',
    },
  },
  {
    name: 'no-room-for-claimed-jobs',
    bug: 'a full disk keeps no room for the steps of a claimed job',
    edits: [
      {
        file: 'src/cluster/member/storage/disk-budget.ts',
        text: 'claimed: { reserves: 1.25,',
        replacement: 'claimed: { reserves: 1.5,',
      },
    ],
    test: {
      file: ADMISSION,
      name: 'at a full disk, claimed jobs finish with steps, children, results, follow-ups and failures',
    },
  },
  {
    name: 'stuck-server-is-ready',
    bug: 'a server that can apply nothing passes its readiness probe',
    edits: [
      {
        file: 'src/cluster/member/storage/storage-guard.ts',
        text: 'if (this.#pressureSinceMs === undefined) return undefined',
        replacement: 'if (this.#pressureSinceMs !== -1) return undefined',
      },
    ],
    test: {
      file: 'src/cluster/member/storage/disks.long.test.ts',
      name: 'a server that cannot apply writes fails its first readiness probe, and recovers',
    },
  },
  {
    name: 'responses-fill-quota',
    bug: 'the cached responses of exited clients stay until the quota is full',
    edits: [
      {
        file: 'src/cluster/member/storage/sweeper.ts',
        text: 'isShortOfRoom() ? store.revision : 0',
        replacement: 'isShortOfRoom() ? 0 * store.revision : 0',
      },
    ],
    test: {
      file: 'src/cluster/member/storage/unattended.long.test.ts',
      name: 'the cached responses of clients that have exited never fill the quota',
    },
  },
  {
    name: 'limits-override-retention',
    bug: 'the quota or a disk compacts history that a retention keeps',
    edits: [
      {
        file: 'src/cluster/member/storage/compaction-policy.ts',
        text: 'if (facts.isRetentionBinding)',
        replacement: 'if (facts.isRetentionBinding && quota === undefined)',
      },
    ],
    test: {
      file: 'src/cluster/member/storage/compaction-policy.test.ts',
      name: 'a binding retention is all that compacts, and never beyond its end',
    },
  },
  {
    name: 'stale-compaction-reason',
    bug: "a client's compaction is reported with the reason of an earlier one",
    edits: [
      {
        file: 'src/replication/replica/maintenance/compaction-reason.ts',
        text: '!== revision) return',
        replacement: '> revision) return',
      },
    ],
    test: {
      file: 'src/cluster/member/storage/quota-compactor.long.test.ts',
      name: 'every server knows that the quota limits the history, also after a restart',
    },
  },
]
