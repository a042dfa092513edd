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
    edits: [{ file: FIRE, text: ' || (await hasUnfinishedJob(host, name, record))', replacement: '' }],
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
]
