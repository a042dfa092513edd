/** Bugs in how the client retries after a conflict. None loses an update: they stall, starve or flood. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const LOOP = 'src/client/keys/conflicts.ts'
const UPDATES = 'src/client/primitives/cas-updates.ts'
const testNamed = (name: string) => ({ file: 'src/client/keys/conflicts.long.test.ts', name })

export const CONFLICT_MUTANTS: readonly Mutant[] = [
  {
    name: 'conflict-compares-a-stale-revision',
    bug: 'a counter or a rate limit compares the revision from before its backoff',
    edits: [
      {
        file: UPDATES,
        text: 'cachedKey.known = undefined\n    return CONFLICT',
        replacement: 'return CONFLICT',
      },
    ],
    test: testNamed('a rate limit compares what it has read after its backoff'),
  },
  {
    name: 'conflict-without-backoff',
    bug: 'the losers of a conflict collide again in every round',
    edits: [{ file: LOOP, text: 'const MAX_BACKOFF_MS = 400', replacement: 'const MAX_BACKOFF_MS = 0' }],
    test: testNamed('a burst of clients spreads out, instead of colliding in every round'),
  },
  {
    name: 'conflict-without-deadline',
    bug: 'a call that keeps losing never ends',
    edits: [{ file: LOOP, text: 'if (deadline.isNear(', replacement: 'if (conflicts < 0 && deadline.isNear(' }],
    test: testNamed('explicit attempts outlast the client’s timeout, but not the call’s own'),
  },
  {
    name: 'conflict-retried-without-time',
    bug: 'the timeout cuts the last commit short, so contention becomes an unknown outcome',
    edits: [{ file: LOOP, text: 'deadline.isNear(expectedMs)', replacement: 'deadline.isNear()' }],
    test: testNamed('a timeout that passes among conflicts is no unknown outcome'),
  },
  {
    name: 'conflict-attempts-end-early',
    bug: 'the client’s timeout overrides an explicit number of attempts',
    edits: [{ file: 'src/client/watches/update.ts', text: 'deadline.restart()', replacement: 'deadline.leftMs()' }],
    test: testNamed('explicit attempts outlast the client’s timeout, but not the call’s own'),
  },
  {
    name: 'conflict-counter-never-rests',
    bug: 'the client that is nearest to the leader keeps a counter for ever',
    edits: [{ file: UPDATES, text: 'if (restMs > 0)', replacement: 'if (restMs > 1e9)' }],
    test: testNamed('a busy counter leaves other clients a gap after a streak of commits'),
  },
  {
    name: 'conflict-without-aging',
    bug: 'a call that has lost for long sleeps through the rests of a busy key',
    edits: [{ file: LOOP, text: 'conflicts: 32,', replacement: 'conflicts: 1e9,' }],
    test: testNamed('a call that has lost many times backs off less'),
  },
  {
    name: 'conflict-backs-off-for-its-queueing',
    bug: 'a function that has queued behind a loser commits its stale read, and backs off for the whole wait',
    edits: [
      {
        file: 'src/client/keys/transact/transact.ts',
        text: '&& isForgotten)',
        replacement: '&& isForgotten && !mayAssume)',
      },
    ],
    test: testNamed('the wait for a client’s own lock does not lengthen a backoff'),
  },
  {
    name: 'conflict-rest-ends-with-its-batch',
    bug: 'the next batch of transactions does not wait for the rest that the last one began',
    edits: [
      {
        file: 'src/client/keys/transact/key-locks.ts',
        text: 'return remove()',
        replacement: 'return remove()\n    lock.writer = undefined',
      },
    ],
    test: {
      file: 'src/client/keys/transact/key-locks.test.ts',
      name: 'the next batch awaits the rest that the last one began',
    },
  },
  {
    name: 'conflict-streak-ends-with-its-lock',
    bug: 'a pipeline whose transactions end together never rests its key',
    edits: [
      {
        file: 'src/client/keys/transact/key-locks.ts',
        text: 'lock.commits < 2',
        replacement: 'lock.commits < 1e9',
      },
    ],
    test: {
      file: 'src/client/keys/transact/key-locks.test.ts',
      name: 'a streak continues if all its transactions end together, and is dropped when the key is idle',
    },
  },
]
