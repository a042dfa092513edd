/** Mutants in the groups and limits of queues. */
import type { CaughtBySeeds, Mutant } from '../../../src/cli/lab/mutants.ts'

const INDEX = 'src/storage/mvcc/queue/group-index.ts'
const PLAN = 'src/storage/mvcc/queue/take-plan.ts'
const CLIENT_TESTS = 'src/client/queue/flow-control.long.test.ts'
const TURNS = {
  file: 'src/storage/mvcc/queue/queue-groups.test.ts',
  name: 'ungrouped jobs lose their turn when each take uses up the rate',
}

const inScenario = (
  name: string,
  bug: string,
  check: string,
  edit: Mutant['edits'][number],
): Mutant & CaughtBySeeds => ({
  name,
  bug,
  edits: [edit],
  scenario: 'queue',
  check,
  seeds: 60,
})

export const QUEUE_FLOW_MUTANTS: readonly Mutant[] = [
  inScenario('group-in-reverse', 'the jobs of one push start in reverse order', 'queue-order', {
    file: INDEX,
    text: 'turnAt(createRevision, storedSub(job))',
    replacement: 'turnAt(createRevision, 1_000 - storedSub(job))',
  }),
  {
    ...inScenario('concurrency-per-take', 'the concurrency limit ignores earlier claims', 'queue-concurrency', {
      file: PLAN,
      text: '(flow?.concurrency ?? Infinity) - active',
      replacement: '(flow?.concurrency ?? Infinity) - active * 0',
    }),
    firstSeed: 16,
  },
  inScenario('group-forgets-starts', 'a group’s rate counts only the starts of its last turn', 'queue-rate', {
    file: 'src/storage/mvcc/queue/take-turns.ts',
    text: 'group.record?.starts ?? []',
    replacement: '[]',
  }),
  inScenario('slot-ends-with-claim', 'a job that fails or is requeued loses its slot', 'queue-slots', {
    file: INDEX,
    text: 'state === STATE.claimed || (hasSlot && state !== STATE.gone)',
    replacement: 'state === STATE.claimed',
  }),
  {
    ...inScenario('latest-turn-goes-first', 'the group that has waited longest is passed over', 'queue-starved', {
      file: PLAN,
      text: 'compareBytes(a.turn, b.turn)',
      replacement: 'compareBytes(b.turn, a.turn)',
    }),
    firstSeed: 22,
  },
  {
    name: 'take-ignores-group-limits',
    bug: 'a take applies the queue’s limits, but not those for each group',
    edits: [{ file: PLAN, text: 'flow?.groups ?? {}', replacement: '{}' }],
    test: {
      file: 'src/storage/mvcc/queue/take-plan.test.ts',
      name: 'groups and ungrouped jobs take turns, within every limit',
    },
  },
  {
    name: 'undrained-jobs-count-as-lost',
    bug: 'the checker reports jobs as lost that a full store kept from being completed',
    edits: [
      {
        file: 'src/lab/scenarios/queue.ts',
        text: 'end.isDrained ? [...acknowledged] : []',
        replacement: '[...acknowledged]',
      },
    ],
    test: { file: 'src/lab/scenarios/queue.test.ts', name: 'only a drained queue shows that a job is lost' },
  },
  {
    name: 'new-group-goes-last',
    bug: 'a new group waits until no other has a job',
    edits: [
      {
        file: INDEX,
        text: 'turn: key?.turn ?? this.#firstRevision(queue, name)',
        replacement: 'turn: key?.turn ?? turnAt(2 ** 50, 0)',
      },
    ],
    test: TURNS,
  },
  {
    name: 'raised-limit-leaves-group-parked',
    bug: 'a full group stays parked after its limit was raised',
    edits: [{ file: INDEX, text: 'u32(concurrency + 1)', replacement: 'u32(0)' }],
    test: { file: CLIENT_TESTS, name: 'a changed limit applies at once, and stops no active job' },
  },
  {
    name: 'retry-frees-slot',
    bug: 'a job that waits for its retry leaves its slot to the next',
    edits: [
      { file: INDEX, text: '(hasSlot && state !== STATE.gone)', replacement: '(hasSlot && state === STATE.ready)' },
    ],
    test: { file: CLIENT_TESTS, name: 'a job keeps its slot until it ends' },
  },
  {
    name: 'expired-rate-counts-as-group',
    bug: 'ungrouped jobs keep their turn if each take uses up the rate',
    edits: [
      { file: 'src/storage/mvcc/queue/take-turns.ts', text: '> finished.length', replacement: '> plan.expired.length' },
    ],
    test: TURNS,
  },
  {
    name: 'small-job-passes-deferred-one',
    bug: 'a small job starts before an earlier one of its group that did not fit into the response',
    edits: [
      {
        file: 'src/storage/mvcc/queue/take-turns.ts',
        text: '    unread.set(group, [])\n',
        replacement: '    unread.set(group, ids)\n',
      },
    ],
    test: { file: 'src/storage/mvcc/queue/queue-groups.test.ts', name: 'groups and limits behave like a list of jobs' },
  },
]
