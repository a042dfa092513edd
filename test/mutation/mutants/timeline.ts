/** Bugs in what operators see of jobs and their steps. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const GET_JOB = 'src/client/queue/inspection/get-job.test.ts'

export const TIMELINE_MUTANTS: readonly Mutant[] = [
  {
    name: 'timeline-of-an-earlier-job',
    bug: 'a job shows the steps of a dead one with its id',
    edits: [
      {
        file: 'src/client/queue/inspection/get-job.ts',
        text: "status.state === 'dead' ? job.reason : job.known",
        replacement: 'job.known ?? job.reason',
      },
    ],
    test: { file: GET_JOB, name: 'a dead run shows its failed step, and a later job with its id does not' },
  },
  {
    name: 'timeline-retains-results',
    bug: 'keepDone retains the results of steps',
    edits: [
      {
        file: 'src/client/queue/inspection/timeline.ts',
        text: 'endedMs, result: _result, ...rest',
        replacement: 'endedMs, ...rest',
      },
    ],
    test: { file: GET_JOB, name: 'a run has a timeline, which keepDone retains without results' },
  },
  {
    name: 'timeline-stores-credentials',
    bug: 'a failure keeps every field of a thrown object',
    edits: [
      {
        file: 'src/client/queue/job-failure.ts',
        text: 'DESCRIPTIVE_FIELDS.has(name)',
        replacement: '[...DESCRIPTIVE_FIELDS, name].includes(name)',
      },
    ],
    test: {
      file: 'src/client/queue/job-failure.test.ts',
      name: 'a failure keeps the code and the status, and no other property',
    },
  },
]
