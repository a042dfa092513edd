/** Mutants of maintenance across restarts, wrong clocks and full disks. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

export const MAINTENANCE_MUTANTS: readonly Mutant[] = [
  {
    name: 'uptime-counts-outage',
    bug: 'an outage advances the uptime, and ends grace periods',
    edits: [
      {
        file: 'src/platform/tasks/stored-uptime.ts',
        text: 'Math.min(stored.knownForMs,',
        replacement: 'Math.max(stored.knownForMs,',
      },
    ],
    test: {
      file: 'src/platform/tasks/stored-uptime.test.ts',
      name: 'a failover loses no time, and an outage counts as one checkpoint interval',
    },
  },
  {
    name: 'uptime-drops-failed-changes',
    bug: 'timers whose checkpoint has failed are never stored',
    edits: [
      {
        file: 'src/platform/tasks/stored-uptime.ts',
        text: '{ task, key } of changes) onChange',
        replacement: '{ task, key } of changes.slice(0, 0)) onChange',
      },
    ],
    test: {
      file: 'src/platform/tasks/stored-uptime.test.ts',
      name: 'changes are stored after a failed write, however many there are',
    },
  },
  {
    name: 'lifecycle-trusts-clock-jump',
    bug: 'a clock that jumps ahead expires objects at once',
    edits: [
      {
        file: 'src/objects/s3/lifecycle/trusted-time.ts',
        text: 'agrees(trusted) ? wallMs : trusted.impliedMs',
        replacement: 'wallMs',
      },
    ],
    test: {
      file: 'src/objects/s3/lifecycle/rules.test.ts',
      name: 'a clock that jumps ahead expires nothing for an hour, and nothing at all if it is corrected by then',
    },
  },
  {
    name: 'lifecycle-scan-starts-again',
    bug: 'each leader scans a bucket from its first object',
    edits: [
      { file: 'src/objects/s3/lifecycle/daily-task.ts', text: 'finish, resumed?.cursor)', replacement: 'finish)' },
    ],
    test: {
      file: 'src/objects/s3/lifecycle/rules.test.ts',
      name: 'a scan that takes longer than any leader leads still reaches the last object',
    },
  },
  {
    name: 'resumed-sweep-frees-new-pack',
    bug: 'a resumed sweep frees a pack whose pointers lie before its cursor',
    edits: [{ file: 'src/objects/s3/packs/sweep.ts', text: 'packs.delete(id)', replacement: 'pack.liveBytes = 0' }],
    test: {
      file: 'src/objects/s3/packs/sweep.test.ts',
      name: 'a sweep resumes from each checkpoint, and spares a pack that was written since',
    },
  },
  {
    name: 'busy-sweeps-ignore-age',
    bug: 'under steady deletions, deleted content stays in its pack for ever',
    edits: [
      {
        file: 'src/objects/s3/packs/sweep-task.ts',
        text: 'sinceAgeCheckMs >= sweepMs',
        replacement: 'sinceAgeCheckMs < 0',
      },
    ],
    test: {
      file: 'src/objects/s3/packs/sweep-task.test.ts',
      name: 'deleted content leaves its pack within 30 days, although every sweep follows up another',
    },
  },
  {
    name: 'rewrite-exceeds-room',
    bug: 'a sweep begins more packs than it has room to empty',
    edits: [
      { file: 'src/objects/s3/packs/sweep.ts', text: 'leftBytes -= pack.liveBytes', replacement: 'leftBytes -= 0' },
    ],
    test: {
      file: 'src/objects/s3/packs/sweep.test.ts',
      name: 'with little room a sweep empties the sparsest packs that fit, and on full disks also fuller ones',
    },
  },
  {
    name: 'stored-absence-unconfirmed',
    bug: 'a restarted leader replaces a server that it has not had time to reach',
    edits: [
      {
        file: 'src/cluster/spaces/peer-downtime.ts',
        text: 'measuredMs < CONFIRM_MS',
        replacement: 'measuredMs < -CONFIRM_MS',
      },
    ],
    test: {
      file: 'src/cluster/spaces/peer-downtime.test.ts',
      name: 'a stored absence counts once a new process confirms it, and ends when the server connects',
    },
  },
  {
    name: 'scrub-forgets-its-blob',
    bug: 'a restart skips the rest of a placement group',
    edits: [
      {
        file: 'src/objects/placement-groups/scrubber.ts',
        text: 'moveTo(turn, blob.id)',
        replacement: 'moveTo(turn + 1, blob.id.slice(0, 0))',
      },
    ],
    test: {
      file: 'src/objects/placement-groups/anti-entropy-scheduler.test.ts',
      name: 'an interrupted scrub resumes at its blob, and makes up for the turns that it missed',
    },
  },
]
