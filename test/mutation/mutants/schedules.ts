/** Bugs in stored schedules. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'
import type { Case } from '../../../src/lab/index.ts'
import { hasSchedules } from '../../../src/lab/scenarios/mixed/queue-schedules.ts'

const FIRE = 'src/client/queue/schedules/fire.ts'
const SCHEDULER = 'src/client/queue/schedules/scheduler.ts'
const STORED = 'src/client/queue/schedules/stored.ts'
const TESTS = 'src/client/queue/schedules/stored.long.test.ts'

const inMixed = {
  scenario: 'mixed',
  mix: { workloads: ['queue'], operators: [] },
  seeds: 200,
  needs: ({ seed }: Case): boolean => hasSchedules(seed),
} as const

export const SCHEDULE_MUTANTS: readonly Mutant[] = [
  {
    name: 'schedule-ticks-pile-up',
    bug: 'a tick pushes a job although the last one still waits',
    edits: [{ file: FIRE, text: 'overlap === true ? undefined', replacement: 'overlap !== false ? undefined' }],
    ...inMixed,
    check: 'schedule-piles-up',
  },
  {
    name: 'schedule-leaves-the-timetable',
    bug: 'a change that keeps the next tick deletes the schedule’s entry in the timetable',
    edits: [
      {
        file: STORED,
        text: "    timetable.op.put(dueKey(record.nextMs, name), ''),\n",
        replacement:
          "    ...(beforeMs === record.nextMs ? [timetable.op.delete(dueKey(beforeMs, name))] : [timetable.op.put(dueKey(record.nextMs, name), '')]),\n",
      },
    ],
    ...inMixed,
    check: 'schedule-stalled',
  },
  {
    name: 'schedule-fired-unconditionally',
    bug: 'a worker writes back the schedule that it read, over a change or a deletion since',
    edits: [{ file: FIRE, text: '    .if(schedules.when(name).unchangedSince(entry))\n', replacement: '' }],
    test: { file: TESTS, name: 'a schedule that is deleted while a worker fires it stays deleted' },
  },
  {
    name: 'scheduler-stops-after-a-page',
    bug: 'a worker fires only the first page of the schedules that are due at once',
    edits: [{ file: SCHEDULER, text: 'lost ?? keys[due.length] ?? afterPage', replacement: 'keys[due.length]' }],
    test: { file: TESTS, name: 'many schedules fire once each, and cost no call between ticks' },
  },
  {
    name: 'undo-reverts-schedule-by-key',
    bug: 'an undo reverts a schedule without its entry in the timetable, so that it never ticks',
    edits: [
      {
        file: 'src/client/undo/schedule-steps.ts',
        text: '!isOfSchedule || !differs(record)',
        replacement: '!isOfSchedule || differs(record)',
      },
    ],
    test: { file: TESTS, name: 'an undo reverts a schedule together with its entry in the timetable' },
  },
  {
    name: 'undone-schedule-repeats-tick',
    bug: 'after an undo has brought a schedule back, a worker fires its last tick again',
    edits: [{ file: FIRE, text: ' || hasFired', replacement: '' }],
    test: { file: TESTS, name: 'an undo of a deletion repeats no tick' },
  },
  {
    name: 'declare-unguarded',
    bug: 'an older release that starts beside a newer one brings its schedules back',
    edits: [
      {
        file: 'src/client/queue/schedules/declare.ts',
        text: '{ guards: guards(), limits }',
        replacement: '{ guards: [], limits }',
      },
    ],
    test: {
      file: 'src/client/queue/schedules/declare.long.test.ts',
      name: 'a slow older release changes nothing after a newer one has overtaken it',
    },
  },
  {
    name: 'declare-deletes-changed',
    bug: 'declare deletes a schedule that a user has set since',
    edits: [{ file: 'src/client/queue/schedules/declare.ts', text: ' && declared === checksum', replacement: '' }],
    test: {
      file: 'src/client/queue/schedules/declare.long.test.ts',
      name: 'declare removes only what it has declared, and a lower version nothing',
    },
  },
  {
    name: 'overlap-deferred',
    bug: 'a worker puts off a tick that may overlap',
    edits: [
      {
        file: 'src/client/queue/worker/hung-handlers.ts',
        text: ' || claim.about?.value.mayOverlap === true',
        replacement: '',
      },
    ],
    test: {
      file: 'src/client/queue/schedules/declare.long.test.ts',
      name: 'a suspended run skips ticks with a warning, unless they may overlap',
    },
  },
  {
    name: 'job-sequence-resets-follow-up',
    bug: 'a second replacement in one commit postpones a follow-up',
    edits: [
      {
        file: 'src/client/queue/producer/job-sequence.ts',
        text: 'state.followUp?.dueMs ?? dueMs',
        replacement: 'dueMs',
      },
    ],
    test: {
      file: 'src/client/queue/producer/pairs.long.test.ts',
      name: 'all pairs of job operations act as they would in order',
    },
  },
  {
    name: 'job-sequence-ignores-claim',
    bug: 'a commit’s results describe a job that a worker has taken meanwhile',
    edits: [
      {
        file: 'src/client/queue/producer/job-operations.ts',
        text: '...isUnchanged(records, found), ...ofClaim',
        replacement: '',
      },
    ],
    test: {
      file: 'src/client/queue/producer/pairs.long.test.ts',
      name: 'a sequence is planned again if a worker takes the job meanwhile',
    },
  },
]
