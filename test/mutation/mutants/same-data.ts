/** Bugs in the guards that tell clusters with one cluster id apart, and in the restore of an available space. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const OWNER = 'src/ops/backup/target-owner.ts'
const CHANGES = 'src/ops/backup/merge-changes.ts'
const TARGETS = 'src/cli/backup/target-owner.long.test.ts'
const TWINS = 'test/integration/cluster-identity.long.test.ts'
const MERGE = 'src/ops/restore/available.long.test.ts'
const LIVE = {
  file: MERGE,
  name: 'a restore keeps the writes that clients make meanwhile, and the last record of each value',
} as const

export const SAME_DATA_MUTANTS: readonly Mutant[] = [
  {
    name: 'target-ignores-identity',
    bug: 'a backup target accepts a cluster with the same id and another identity',
    edits: [{ file: OWNER, text: 'expected !== undefined && expected !== identity', replacement: 'false' }],
    test: {
      file: TARGETS,
      name: 'a restored cluster warns of missing backups, and continues them once it has adopted the target',
    },
  },
  {
    name: 'target-compares-only-default',
    bug: 'a target without an identity accepts an empty cluster if all data was in other spaces',
    edits: [
      {
        file: 'src/ops/backup/same-history.ts',
        text: 'snapshot.spaces.filter((space) => space !== home)',
        replacement: 'snapshot.spaces.slice(0, 0)',
      },
    ],
    test: { file: TARGETS, name: 'a target without an identity tells clusters apart although default is empty' },
  },
  {
    name: 'prune-trusts-fallen-revision',
    bug: 'a snapshot with a lower revision replaces the last real one',
    edits: [
      { file: OWNER, text: '(homeOf(newer)?.revision ?? 0) >= (homeOf(older)?.revision ?? 0)', replacement: 'true' },
    ],
    test: {
      file: 'src/ops/backup/prune.test.ts',
      name: 'a snapshot of other data, which an older version has accepted, does not replace the last real one',
    },
  },
  {
    name: 'watch-ignores-identity',
    bug: 'a watch resumes in another cluster with the same id',
    edits: [
      { file: 'src/client/watches/watch.ts', text: 'isOtherCluster(identity, foundIdentity)', replacement: 'false' },
    ],
    test: { file: TWINS, name: 'a watch does not resume in a twin, even at a higher revision' },
  },
  {
    name: 'export-ignores-identity',
    bug: 'an export replaces the rows of another cluster with the same id',
    edits: [
      {
        file: 'src/ops/migration/export-postgresql.ts',
        text: 'identity !== undefined && identity !== current.identity',
        replacement: 'false',
      },
    ],
    test: {
      file: 'test/integration/migration.long.test.ts',
      name: 'the rows of a cluster with the same id but other data are neither deleted nor replaced',
    },
  },
  {
    name: 'merge-takes-every-record',
    bug: 'a value that changed during the backup is restored once for each of its records',
    edits: [{ file: CHANGES, text: '(last.get(latin1(cell)) ?? position) !== position', replacement: 'false' }],
    test: LIVE,
  },
  {
    name: 'merge-outdates-live-writes',
    bug: 'a restored register hides a live write',
    edits: [{ file: CHANGES, text: 'const TIME_MS = 0', replacement: 'const TIME_MS = 2 ** 47' }],
    test: LIVE,
  },
  {
    name: 'merge-draws-new-actor',
    bug: 'each run of a restore has dots of its own, so a repeated one doubles counters',
    edits: [
      {
        file: 'src/ops/backup/merge-values.ts',
        text: 'const actor = actorOf(merge, round)',
        replacement: 'const actor = actorOf(merge, merge.world.clock.monotonicMs())',
      },
    ],
    test: {
      file: MERGE,
      name: 'a restore that is repeated through a replica that has missed it counts each value once',
    },
  },
  {
    name: 'merge-doubles-highest-key',
    bug: 'a value that is repeated while its key is the highest so far is restored twice',
    edits: [{ file: CHANGES, text: '(cell, highest) > 0', replacement: '(cell, highest) >= 0' }],
    test: {
      file: 'src/ops/backup/merge-changes.test.ts',
      name: 'each value is restored once, from its last record, wherever its repeats are',
    },
  },
  {
    name: 'identity-changes-id-of-last-space',
    bug: 'the newest space gets another cluster id when the cluster gets its identity',
    edits: [
      {
        file: 'src/cluster/member/members/identity.ts',
        text: '> identity.lastSpace',
        replacement: '>= identity.lastSpace',
      },
    ],
    test: {
      file: 'src/cluster/member/members/generation-ids.test.ts',
      name: 'a space never changes its id, and shares it with a twin cluster only if it predates the identity',
    },
  },
]
