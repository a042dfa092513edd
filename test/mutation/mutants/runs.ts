/** Bugs in what removes or revives a job with steps, and those that the scenario `steps` must find. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const CLEANUP = 'src/client/queue/steps/cleanup.long.test.ts'
const INTERFERENCE = 'src/client/queue/steps/interference.long.test.ts'
const SWEEP = 'src/client/queue/steps/sweep.long.test.ts'
const UNDO = 'src/client/undo/runs.long.test.ts'

export const RUN_MUTANTS: readonly Mutant[] = [
  {
    name: 'runs-purge-leaves-steps',
    bug: 'purge leaves the steps of a sleeping job',
    edits: [
      {
        file: 'src/client/queue/state/unclaimed.ts',
        text: "['later', 'about'], owned)",
        replacement: "['later', 'about'])",
      },
    ],
    test: { file: CLEANUP, name: 'a forced purge frees the steps of a parent, and its children’s results' },
  },
  {
    name: 'runs-dead-job-leaves-steps',
    bug: 'deleting a dead job leaves its steps',
    edits: [
      { file: 'src/client/queue/state/finished.ts', text: "['dead', 'why'], owned)", replacement: "['dead', 'why'])" },
    ],
    test: { file: CLEANUP, name: 'a dead job keeps its steps until it is deleted, also under another id' },
  },
  {
    name: 'runs-results-stay',
    bug: 'the results of a removed parent’s children stay',
    edits: [
      {
        file: 'src/client/queue/steps/cleanup.ts',
        text: 'if (isAllowed === true)',
        replacement: 'if (isAllowed === false)',
      },
    ],
    test: { file: CLEANUP, name: 'a forced purge frees the steps of a parent, and its children’s results' },
  },
  {
    name: 'runs-cancel-keeps-claim',
    bug: 'the worker of a cancelled job still commits',
    edits: [
      {
        file: 'src/client/queue/state/unclaimed.ts',
        text: "['later', 'jobs', 'claims', 'about']",
        replacement: "['later', 'jobs', 'about']",
      },
    ],
    test: { file: CLEANUP, name: 'the option active fences a plain job' },
  },
  {
    name: 'runs-cancel-spares-grandchildren',
    bug: 'a cancellation stops at the children',
    edits: [
      {
        file: 'src/client/queue/steps/cancel-run.ts',
        text: 'of parents) await removeDescendants(host, parent, how)',
        replacement: 'of parents) void parent',
      },
    ],
    test: { file: CLEANUP, name: 'the option force removes all descendants, and no other job' },
  },
  {
    name: 'runs-cancel-stops-at-dead-child',
    bug: 'a cancellation spares the children of a dead child',
    edits: [
      { file: 'src/client/queue/steps/cancel-run.ts', text: 'runs.length === 0', replacement: 'runs.length >= 0' },
    ],
    test: { file: 'src/client/queue/steps/steps.long.test.ts', name: 'cancel reaches the children of a dead child' },
  },
  {
    name: 'runs-sweep-ignores-renamed',
    bug: 'the sweep deletes the steps of a renamed dead job',
    edits: [
      {
        file: 'src/client/queue/steps/sweep.ts',
        text: 'if (names(renamed, suspect)) return',
        replacement: 'void renamed',
      },
    ],
    test: { file: SWEEP, name: 'the sweep spares every run that has a job, and an application’s keys' },
  },
  {
    name: 'runs-sweep-ignores-push-time',
    bug: 'the sweep deletes the steps of a job that an older client has retried',
    edits: [{ file: 'src/client/queue/steps/sweep.ts', text: "fields['pushedMs'] === pushedMs", replacement: 'false' }],
    test: { file: SWEEP, name: 'the sweep spares every run that has a job, and an application’s keys' },
  },
  {
    name: 'runs-sweep-takes-foreign-keys',
    bug: 'the sweep deletes an application’s keys',
    edits: [{ file: 'src/client/queue/steps/cleanup.ts', text: ' || !run.startsWith(runPrefix(id))', replacement: '' }],
    test: { file: SWEEP, name: 'the sweep spares every run that has a job, and an application’s keys' },
  },
  {
    name: 'runs-sweep-at-first-sighting',
    bug: 'the sweep does not wait for an undo',
    edits: [{ file: 'src/client/queue/steps/sweep.ts', text: 'nowMs + SECOND_SIGHTING_MS', replacement: 'nowMs' }],
    test: { file: SWEEP, name: 'the sweep spares a run whose job returns after the first sighting' },
  },
  {
    name: 'runs-undo-rewinds-active-run',
    bug: 'an undo takes the checkpoints of a job that a worker holds',
    edits: [
      {
        file: 'src/client/undo/revert-run.ts',
        text: 'inWrites(changes.filter(isRestored))',
        replacement: 'inWrites(changes)',
      },
    ],
    test: { file: UNDO, name: 'an active run keeps its steps' },
  },
  {
    name: 'runs-undo-rewinds-unguarded',
    bug: 'an undo rewinds a large run that a worker has taken since',
    edits: [
      { file: 'src/client/undo/revert-run.ts', text: '[...unchangedJob(job), hasHeader]', replacement: '[hasHeader]' },
    ],
    test: { file: UNDO, name: 'a large run that a worker has taken since keeps its steps' },
  },
  {
    name: 'runs-undo-parent-first',
    bug: 'an undo returns a parent before its children',
    edits: [{ file: 'src/client/undo/plan.ts', text: 'last.push(step)', replacement: 'yield step' }],
    test: { file: UNDO, name: 'a cancelled parent returns only after its children' },
  },
  {
    name: 'runs-restore-header-early',
    bug: 'a restore by value lets a parent resume before its children are back',
    edits: [{ file: 'src/ops/restore/space.ts', text: ' && !isRunHeader(kv)', replacement: '' }],
    test: {
      file: 'src/ops/restore/runs.test.ts',
      name: 'a restore by value lets a run resume only after all other keys',
    },
  },
  {
    name: 'runs-forget-steps',
    bug: 'a worker ignores the outcome of a stored step',
    edits: [
      {
        file: 'src/client/queue/steps/journal.ts',
        text: 'this.#remember(key.slice(prefix.length), value,',
        replacement:
          "this.#remember(key.slice(prefix.length), key.endsWith('/reserve') ? { kind: 'step', state: 'running', startedMs: 0 } : value,",
      },
    ],
    scenario: 'steps',
    check: 'step-replay',
    seeds: 4,
  },
  {
    name: 'runs-repeat-writes',
    bug: 'a replay repeats a step that has writes but no result',
    edits: [
      {
        file: 'src/client/queue/steps/journal.ts',
        text: 'this.#remember(key.slice(prefix.length), value,',
        replacement:
          "this.#remember(key.slice(prefix.length), key.endsWith('/audit') ? { kind: 'step', state: 'running', startedMs: 0 } : value,",
      },
    ],
    scenario: 'steps',
    check: 'step-twice',
    seeds: 4,
  },
  {
    name: 'runs-ignore-reads',
    bug: 'a checkpoint does not compare what its step has read',
    edits: [
      {
        file: 'src/client/queue/steps/journal.ts',
        text: '...own.guards, ...effects.compares',
        replacement: '...own.guards',
      },
    ],
    scenario: 'steps',
    check: 'step-isolation',
    seeds: 4,
  },
  {
    name: 'runs-loser-repeats-update',
    bug: 'a replayed loser overwrites the job’s value',
    edits: [
      { file: 'src/client/queue/worker/job.ts', text: '? Promise.resolve() :', replacement: '? setValue(value) :' },
    ],
    test: { file: INTERFERENCE, name: 'a replayed loser passes its updates without repeating them' },
  },
  {
    name: 'runs-keep-key-locks',
    bug: 'a commit without a permit blocks other transactions',
    edits: [
      {
        file: 'src/client/queue/steps/run-driver.ts',
        text: 'LOCKED_WAIT_MS = 250',
        replacement: 'LOCKED_WAIT_MS = 250_000',
      },
    ],
    test: { file: INTERFERENCE, name: 'a step that waits for its turn to commit gives up its key locks' },
  },
  {
    name: 'runs-polls-starve-deadline',
    bug: 'overlapping polls keep every wait from ending',
    edits: [{ file: 'src/client/queue/steps/run.ts', text: 'withMiss(state, event.wait.name)', replacement: 'state' }],
    test: { file: INTERFERENCE, name: 'polls that always overlap do not starve a deadline' },
  },
]
