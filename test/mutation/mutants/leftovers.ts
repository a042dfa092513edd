/** Bugs in what an interruption or an ending must leave behind. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

export const LEFTOVER_MUTANTS: readonly Mutant[] = [
  {
    name: 'map-restarts-at-first-child',
    bug: 'a map that was interrupted while it pushed runs its completed children again',
    edits: [
      { file: 'src/client/queue/steps/map.ts', text: 'let { pushed } = children', replacement: 'let pushed = 0' },
    ],
    test: {
      file: 'src/client/queue/steps/interrupted-maps.long.test.ts',
      name: 'each child of a map commits once, after whichever call its parent’s worker dies',
    },
  },
  {
    name: 'dead-job-drops-follow-up-options',
    bug: 'the follow-up of a job that dies loses its options',
    edits: [
      {
        file: 'src/client/queue/state/claimed.ts',
        text: 'claims.op.delete(id), ...releaseMetadata(records, claim, nowMs)]',
        replacement: 'claims.op.delete(id), records.about.op.delete(id)]',
      },
    ],
    test: { file: 'src/client/queue/state/state-table.long.test.ts', name: 'job.complete' },
  },
  {
    name: 'dropped-timer-stays-stored',
    bug: 'a timer that a leader has dropped returns with the next leader',
    edits: [
      {
        file: 'src/platform/tasks/uptime.ts',
        text: 'if (!kept.has(key)) this.stop(key)',
        replacement: 'if (!kept.has(key)) this.#timers.delete(key)',
      },
    ],
    test: {
      file: 'src/platform/tasks/stored-uptime.test.ts',
      name: 'a new leader has the timers of the last one, whichever calls have changed them',
    },
  },
]
