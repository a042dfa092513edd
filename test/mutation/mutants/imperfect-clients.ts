/** Bugs that need a client which errs, or a backup of several Raft groups. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'
import type { Case } from '../../../src/lab/index.ts'

const seeds = 200
const hasNewestLevel = ({ workload: { mix } }: Case): boolean => mix?.release === undefined

const WRONG_CLOCKS = 'src/client/queue/wrong-clocks.long.test.ts'

export const IMPERFECT_CLIENT_MUTANTS: readonly Mutant[] = [
  {
    name: 'mixed-job-of-default-lost-elsewhere',
    bug: 'a job of default is written into a space that lacks its queue',
    edits: [
      {
        file: 'src/client/keys/transaction.ts',
        text: 'origin === undefined || origin === space',
        replacement: "origin === undefined || origin === space || origin === 'default'",
      },
    ],
    scenario: 'mixed',
    mix: { workloads: ['imperfect'], operators: [] },
    check: 'job-lost',
    seeds,
  },
  {
    name: 'mixed-push-dated-by-own-clock',
    bug: 'the delay of op.push counts from the clock of a client that has not reached a server yet',
    edits: [
      {
        file: 'src/client/keys/transaction.ts',
        text: 'await (needsPreparation(steps)',
        replacement: 'await (false',
      },
    ],
    scenario: 'mixed',
    mix: { workloads: ['imperfect'], operators: [] },
    check: 'job-early',
    seeds,
  },
  {
    name: 'mixed-ticks-by-own-clock',
    bug: 'a worker fires the ticks that are due by its own clock',
    edits: [
      {
        file: 'src/client/primitives/cluster-time.ts',
        text: '    return readings.wallMs()\n',
        replacement: '    return Math.max(clock.wallMs(), readings.wallMs())\n',
      },
    ],
    scenario: 'mixed',
    mix: { workloads: ['imperfect'], operators: [] },
    check: 'schedule-postponed',
    seeds,
  },
  {
    name: 'dead-job-dated-by-other-clock',
    bug: 'a worker dates a failure by the servers’ clocks, and keepDead judges it by cluster time',
    edits: [
      {
        file: 'src/client/primitives/cluster-time.ts',
        text: '>= MIN_LEAD_MS',
        replacement: '>= MIN_LEAD_MS * Infinity',
      },
    ],
    test: { file: WRONG_CLOCKS, name: 'cluster time that is a month ahead keeps dead jobs, delays and ticks' },
  },
  {
    name: 'cross-shard-write-overtakes-intent',
    bug: 'a secondary’s intent locks only its keys, so a later write to their partition key is applied first',
    edits: [
      {
        file: 'src/replication/replica/spaces/intents.ts',
        text: ' || locks.writersIn(keys).some(locksPartitions)',
        replacement: '',
      },
    ],
    scenario: 'cross-shard',
    check: 'watch',
    seeds: 60,
  },
  {
    name: 'cross-shard-torn-backup-unrecorded',
    bug: 'a backup that lost its snapshot only warns',
    edits: [
      {
        file: 'src/ops/backup/formats/sharded-space.ts',
        text: 'tear = cause.message',
        replacement: 'tear = undefined',
      },
    ],
    test: {
      file: 'src/ops/backup/instant.long.test.ts',
      name: 'a torn backup is recorded, replaces no consistent one, and is not restored unasked',
    },
  },
  {
    name: 'mixed-backup-is-no-instant',
    bug: 'a backup finds an instant, and then reads each space at a later one',
    edits: [
      {
        file: 'src/ops/backup/instant.ts',
        text: '  if (source.capture === undefined) return source\n',
        replacement: "  if (source.capture === undefined || name !== '') return source\n",
      },
    ],
    scenario: 'mixed',
    mix: { workloads: ['counter'], operators: ['restore-cluster'] },
    check: 'causal',
    seeds,
    needs: hasNewestLevel,
    firstSeed: 14,
  },
  {
    name: 'mixed-link-survives-restore',
    bug: 'a presigned link names only a user number, which a restore assigns again',
    edits: [
      {
        file: 'src/objects/s3/authorization.ts',
        text: "issuer === 'other'",
        replacement: "issuer === 'other' && owner === 'open'",
      },
    ],
    scenario: 'mixed',
    mix: { workloads: ['counter'], operators: ['restore-cluster'] },
    check: 'old-credential',
    seeds: 400,
    needs: (drawn) => hasNewestLevel(drawn) && drawn.workload.mix?.hasUsers === true,
    firstSeed: 19,
  },
]
