/** Bugs in restores and rescue backups. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const RESTORING = 'src/replication/replica/spaces/restoring.ts'
const APPLIER = 'src/replication/replica/apply/applier.ts'
const file = 'src/ops/restore/revisions.long.test.ts'
const FAULTS = { file, name: 'a restored space equals its backup despite faults' } as const
const WHOLE = 'src/ops/restore/whole-cluster.long.test.ts'
const INTERRUPTED = {
  file: WHOLE,
  name: 'a cluster equals its backup although every call of its restore is interrupted',
}

export const RESTORE_MUTANTS: readonly Mutant[] = [
  {
    name: 'restore-applies-duplicates',
    bug: 'records of a restore that are sent again are not recognised',
    edits: [
      {
        file: RESTORING,
        text: 'entry.records.filter(({ key }) => compareBytes(key, restore.last) > 0)',
        replacement: 'entry.records',
      },
    ],
    test: FAULTS,
  },
  {
    name: 'restore-visible-after-restart',
    bug: 'a replica that restarts during a restore shows the revisions that it has so far',
    edits: [
      {
        file: APPLIER,
        text: 'isLoading: isRestoring(restore),',
        replacement: 'isLoading: isRestoring(restore) && false,',
      },
    ],
    test: FAULTS,
  },
  {
    name: 'restore-progress-not-from-snapshot',
    bug: 'a replica that installs a snapshot during a restore keeps its old progress',
    edits: [
      {
        file: APPLIER,
        text: 'loadState(state.world, environment, options, () => state)',
        replacement: '{ ...loadState(state.world, environment, options, () => state), restore: state.restore }',
      },
    ],
    test: FAULTS,
  },
  {
    name: 'restore-detaches-keys',
    bug: 'restored keys are not attached to their leases',
    edits: [
      {
        file: 'src/storage/mvcc/loading.ts',
        text: 'if (lease !== 0n) writer.put(',
        replacement: 'if (lease === 0n) writer.put(',
      },
    ],
    test: FAULTS,
  },
  {
    name: 'restore-begins-open',
    bug: 'a space that is created for a restore accepts clients until the restore begins',
    edits: [
      {
        file: 'src/cluster/spaces/group-options.ts',
        text: 'isReserved: home.isReserved(number),',
        replacement: 'isReserved: false,',
      },
    ],
    test: { file, name: 'a space rejects clients from its creation until its users are in place' },
  },
  {
    name: 'lagging-replica-says-restoring',
    bug: 'a replica that has missed the end of a restore rejects clients instead of catching up',
    edits: [
      {
        file: 'src/api/etcd/authorization.ts',
        text: "if (requests.refusalOfClients()?.code !== 'restoring') return serve(message, call)",
        replacement: "if (requests.refusalOfClients()?.code !== 'internal') return serve(message, call)",
      },
    ],
    test: { file, name: 'a replica that has missed the end of a restore does not reject clients' },
  },
  {
    name: 'restore-refuses-halfway',
    bug: 'a restore of all spaces finds a reason to refuse only after it has restored some',
    edits: [
      {
        file: 'src/ops/restore/spaces.ts',
        text: 'planSpaces(restore, names, { warns: false })',
        replacement: 'planSpaces(restore, [], { warns: false })',
      },
    ],
    test: {
      file: 'src/ops/restore/matrix.long.test.ts',
      name: 'a restore follows its plan',
    },
  },
  {
    name: 'cluster-restore-claims-foreign-space',
    bug: 'a resumed cluster restore counts a space as restored that only an application has filled',
    edits: [
      {
        file: 'src/ops/restore/whole-cluster.ts',
        text: 'wasRestored ?? step === status.restore?.done',
        replacement: 'wasRestored === true || step === status.restore?.done',
      },
    ],
    test: {
      file: 'src/ops/restore/matrix.long.test.ts',
      name: 'a resumed cluster restore reports each space that only an application has filled',
    },
  },
  {
    name: 'restore-accepts-gap',
    bug: 'a restore accepts records although earlier ones are missing',
    edits: [
      {
        file: RESTORING,
        text: 'compareBytes(entry.after, restore.last) > 0',
        replacement: 'compareBytes(entry.after, entry.after) > 0',
      },
    ],
    test: { file, name: 'malformed records, gaps and other backups are rejected without effect' },
  },
  {
    name: 'cluster-restore-counts-step-twice',
    bug: 'a step of a cluster restore that is reported again counts as the next one',
    edits: [{ file: RESTORING, text: "  if (entry.step < done) return ok('restored')\n", replacement: '' }],
    test: INTERRUPTED,
  },
  {
    name: 'cluster-restore-forgets-user-numbers',
    bug: 'the catalogue does not load the restored numbers of users',
    edits: [
      { file: RESTORING, text: 'if (hasUsers && isHome(state))', replacement: 'if (hasUsers && !isHome(state))' },
    ],
    test: { file: WHOLE, name: 'a restore never mixes with what clients have written' },
  },
  {
    name: 'cluster-restore-into-used-cluster',
    bug: 'a cluster restore begins although a space was created after the command had checked',
    edits: [{ file: RESTORING, text: 'if (hasSpaces ||', replacement: 'if ((hasSpaces && steps === 0) ||' }],
    test: { file: WHOLE, name: 'a restore never mixes with what clients have written' },
  },
  {
    name: 'rescue-takes-oldest-replica',
    bug: 'a rescue backup reads the survivor that lags most',
    edits: [
      { file: 'src/ops/backup/survivors.ts', text: 'b.position - a.position', replacement: 'a.position - b.position' },
    ],
    test: {
      file: 'src/ops/restore/rescue.long.test.ts',
      name: 'each part comes from the survivor that has its newest state',
    },
  },
  {
    name: 'rescue-ignores-parent-shard',
    bug: 'a rescue backup loses the keys that a split is moving',
    edits: [
      {
        file: 'src/ops/backup/rescue-shards.ts',
        text: 'findReplica(survivors, parent, bounds)',
        replacement: 'findReplica(survivors, shard.name, bounds)',
      },
    ],
    test: { file: 'src/ops/restore/rescue.long.test.ts', name: 'a shard that was being split is rescued whole' },
  },
  {
    name: 'rescue-restore-ends-early',
    bug: 'the restore of a rescue backup finishes while one part is missing',
    edits: [{ file: 'src/ops/restore/missing-parts.ts', text: 'parts.length > 0', replacement: 'parts.length > 1' }],
    test: {
      file: 'src/ops/restore/rescue.long.test.ts',
      name: 'a missing space that a client has filled stays missing until it is abandoned',
    },
  },
  {
    name: 'rescue-fills-surviving-shards',
    bug: 'an older backup revives the deleted keys of shards that have survived',
    edits: [
      {
        file: 'src/ops/restore/fill-missing.ts',
        text: 'pairs.filter(isLost)',
        replacement: 'pairs.filter((pair) => isLost(pair) || isShardedKey(pair))',
      },
    ],
    test: {
      file: 'src/ops/restore/rescue.long.test.ts',
      name: 'the restore waits for what no survivor had, and takes only that from a backup',
    },
  },
  {
    name: 'restore-revives-deleted-object',
    bug: 'a noncurrent version becomes current if its delete marker has expired',
    edits: [
      {
        file: 'src/objects/s3/backup-restore/restore-version.ts',
        text: 'isOld && savedCurrent !== undefined',
        replacement: 'isOld && savedCurrent?.isMarker === false',
      },
    ],
    test: {
      file: 'src/objects/s3/backup-restore/beside-lifecycle.test.ts',
      name: 'a deleted object stays deleted in every order of its restore and the expiration of its marker',
    },
  },
  {
    name: 'lifecycle-promotes-restored-version',
    bug: 'a lifecycle rule removes a delete marker that is no longer alone',
    edits: [
      {
        file: 'src/objects/s3/versioning/delete-version.ts',
        text: 'isOld === false && newest !== undefined',
        replacement: 'isOld === false && newest?.modRevision === -1',
      },
    ],
    test: {
      file: 'src/objects/s3/backup-restore/beside-lifecycle.test.ts',
      name: 'a deleted object stays deleted in every order of its restore and the expiration of its marker',
    },
  },
  {
    name: 'restore-moves-past-instant',
    bug: 'a version from after the instant of a backup becomes current',
    edits: [
      {
        file: 'src/ops/backup/saved-objects.ts',
        text: 'merge.isFixed && sourceIndex > 0',
        replacement: 'merge.isFixed && sourceIndex > 1',
      },
    ],
    test: {
      file: 'src/ops/backup/saved-objects.test.ts',
      name: 'after the instant of a backup, only the creation of an object counts',
    },
  },
  {
    name: 'restore-by-value-skips-too-little',
    bug: 'a restore by value repeats the fencing tokens of an earlier restore of its backup',
    edits: [
      {
        file: 'src/ops/restore/space.ts',
        text: 'plan.resumes ? restore.bumpRevision : skipOf(restore)',
        replacement: 'restore.bumpRevision',
      },
    ],
    test: {
      file: 'src/cli/backup/defaults.long.test.ts',
      name: 'a plain restore pauses the queues and repeats no fencing token, on every path and each time',
    },
  },
]
