/** Mutants of the rules that the servers enforce, and of those that keep a job's work from being dropped or repeated. */
import type { NamedTest } from '../../../src/cli/lab/mutant-tests.ts'
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const mutant = (
  name: string,
  bug: string,
  [file, text, replacement]: readonly [string, string, string],
  test: NamedTest,
): Mutant => ({ name, bug, edits: [{ file, text, replacement }], test })

const APPLY = 'src/storage/mvcc/apply.ts'
const UNIQUE = 'src/storage/mvcc/indexes/unique-values.ts'
const ofWriters = (name: string): NamedTest => ({ file: 'src/client/keys/unique/other-writers.long.test.ts', name })
const PLAIN_WRITER = ofWriters('a writer without the option cannot store a duplicate')
const ofPrefixes = (name: string): NamedTest => ({ file: 'src/client/queue/foreign-keys.long.test.ts', name })
const NO_WRITER = ofPrefixes('no writer creates a key among the jobs of a queue')
const QUEUE = 'src/client/queue'
const ofChanges = (name: string): NamedTest => ({ file: `${QUEUE}/steps/changed-code.long.test.ts`, name })
const ofCancelling = (name: string): NamedTest => ({ file: `${QUEUE}/steps/cancellation.long.test.ts`, name })
const SPARED = ofCancelling('cancel, replace and purge spare a run, whether it waits or is ready')
const WITH_WRITES = {
  file: `${QUEUE}/worker/job-data.long.test.ts`,
  name: 'a job does not complete without the writes of its transaction',
}

export const SAFE_JOB_MUTANTS: readonly Mutant[] = [
  mutant(
    'unique-skips-lone-put',
    'a put outside a transaction stores a duplicate',
    [APPLY, 'yield* write.checkUnique([request])', 'yield* write.checkUnique([])'],
    PLAIN_WRITER,
  ),
  mutant(
    'unique-skips-nested-puts',
    'a put in a nested transaction stores a duplicate',
    ['src/storage/mvcc/transaction.ts', '...nested.flatMap(putsOf),', '...nested.slice(0, 0).flatMap(putsOf),'],
    PLAIN_WRITER,
  ),
  mutant(
    'unique-counts-kept-values',
    'a duplicate from before the constraint cannot be edited',
    [UNIQUE, '!kept.has(element)', '!kept.has(element) || true'],
    ofWriters('old duplicates stay editable, and only a drop lifts a constraint'),
  ),
  mutant(
    'unique-names-hidden-key',
    'the error of a duplicate names a key that its user may not read',
    ['src/replication/replica/apply/apply-command.ts', 'return mayRead ? error', 'return mayRead || true ? error'],
    ofWriters('the error names the other record only to a user who may read it'),
  ),
  mutant(
    'undo-gives-up-on-swaps',
    'an undo leaves two records that have swapped their unique values',
    [
      'src/client/undo/blocked-steps.ts',
      'holder !== undefined && pending',
      'holder !== undefined && group.length < 0 && pending',
    ],
    ofWriters('an undo reverts swaps and chains, and leaves a duplicate as a conflict'),
  ),
  mutant(
    'sharded-restore-drops-constraint',
    'a restored sharded space accepts duplicates',
    ['src/ops/backup/formats/sharded-indexes.ts', 'await index.constrain()', 'void index'],
    {
      file: 'src/ops/restore/sharded-indexes.long.test.ts',
      name: 'a restore keeps old duplicates and the constraint, and makes no new duplicate',
    },
  ),
  mutant(
    'queue-guard-skips-transactions',
    'a transaction puts an application’s record among the jobs of a queue',
    ['src/storage/mvcc/transaction.ts', 'if (intrusion !== undefined) return err(intrusion)', 'void intrusion'],
    NO_WRITER,
  ),
  mutant(
    'queue-guard-skips-lone-put',
    'a put outside a transaction stores a record among the jobs of a queue',
    [APPLY, ' ?? checkQueuePut(queues, write, request)', ' ?? (queues && undefined)'],
    {
      file: 'src/lab/scenarios/mixed/queue-intruders.long.test.ts',
      name: 'no record gets among the jobs of a queue that a worker has used',
    },
  ),
  mutant(
    'queue-guard-forgotten',
    'a queue accepts foreign keys once its record is read again',
    [
      'src/storage/mvcc/queue/queue-record.ts',
      'if (queue.isGuarded) writer',
      'if (queue.isGuarded && number < 0) writer',
    ],
    NO_WRITER,
  ),
  mutant(
    'queue-starts-over-foreign-keys',
    'a worker runs and deletes the records that were there before its queue',
    ['src/storage/mvcc/queue/foreign-keys.ts', 'problem ??= foreignJob(found)', 'void foreignJob(found)'],
    ofPrefixes('a queue does not start over an application’s keys, even behind a backlog'),
  ),
  mutant(
    'renamed-step-runs-again',
    'an unknown step runs in the place of a finished one',
    [`${QUEUE}/steps/execution.ts`, 'isPassed && plan.ifPassed === undefined', "isPassed && plan.ifPassed === 'run'"],
    ofChanges('a renamed step fails before it runs, and takes over its result with was'),
  ),
  mutant(
    'renamed-retry-gets-new-key',
    'an unknown step runs in the place of one that is in a backoff',
    [`${QUEUE}/steps/divergence.ts`, 'isWait(other) === isWait(kind)', 'isWait(other) && isWait(kind)'],
    ofChanges('a renamed step in a backoff keeps its idempotency key, or does not run'),
  ),
  mutant(
    'job-completes-during-step',
    'a handler that returns during a step completes its job',
    [`${QUEUE}/steps/run-driver.ts`, 'if (dropped !== undefined) return void this.#fault(dropped)', 'void dropped'],
    ofChanges('a handler that returns during a step does not complete its job'),
  ),
  mutant(
    'job-completes-without-nested-writes',
    'a failed condition in a nested transaction completes its job',
    [`${QUEUE}/commit/required-conditions.ts`, 'txn.success.map(rewrite)', 'txn.success'],
    WITH_WRITES,
  ),
  mutant(
    'idempotent-write-fails-job',
    'a job fails for ever once its receipt exists',
    [`${QUEUE}/commit/required-conditions.ts`, 'idempotent.length === 0', 'idempotent.length >= 0'],
    WITH_WRITES,
  ),
  mutant(
    'cancel-drops-run',
    'cancel removes a run without its compensation',
    [`${QUEUE}/state/unclaimed.ts`, 'const removal = hasBegun(job)', 'const removal = hasBegun(job) && false'],
    SPARED,
  ),
  mutant(
    'purge-drops-ready-run',
    'purge removes a run that is ready to continue',
    [`${QUEUE}/producer/purge.ts`, "if (isRun && section === 'jobs') return []", 'void section'],
    SPARED,
  ),
  mutant(
    'cancellation-reaches-compensation',
    'the refund of a cancelled run is cancelled too',
    [`${QUEUE}/steps/cancellation.ts`, 'revision < storedAt', 'revision > storedAt'],
    ofCancelling('the children of a cancelled run compensate too'),
  ),
  mutant(
    'follow-up-drops-run',
    'a run that must wait yields to its follow-up in silence',
    [
      `${QUEUE}/state/claimed.ts`,
      'if (about?.value.run === undefined) return []',
      'if (about !== undefined) return []',
    ],
    ofCancelling('a run that waits or fails beside its follow-up is dead-lettered with its steps'),
  ),
  mutant(
    'counter-deleted-by-default',
    'a plain delete discards the increments that it has not observed',
    [
      'src/client/available/available.ts',
      "if (force !== true) refuse('invalid-request', COUNTER_DELETION)",
      'void force',
    ],
    { file: 'src/client/available/counter-deletion.test.ts', name: 'a counter is deleted only with force' },
  ),
  mutant(
    'unique-ignores-fields-after-array',
    'an edit of a field that follows an array in a unique list is not checked',
    [UNIQUE, ' && old.tail === now.tail', ''],
    ofWriters('an edit of any field of a unique list is checked, also around an array'),
  ),
  mutant(
    'leased-foreign-key-admitted',
    'a key with a TTL may be put among the delayed and dead jobs',
    ['src/storage/mvcc/queue/foreign-keys.ts', "hasLease && (section === 'claims' || section === 'jobs')", 'hasLease'],
    NO_WRITER,
  ),
  mutant(
    'purge-deletes-foreign-keys',
    'purge deletes the records of an application whose prefix has the name of the queue',
    [`${QUEUE}/producer/purge.ts`, 'isGeneratedId(id) ||', 'isGeneratedId(id) || id.length > 0 ||'],
    ofPrefixes('purge spares an application’s keys in a queue that no worker has started'),
  ),
  mutant(
    'cancelled-compensation-vanishes',
    'a run whose compensation is cancelled is removed without a trace',
    [
      `${QUEUE}/steps/run-driver.ts`,
      '!mayHaveCancelledCompensation(this.#journal)',
      'mayHaveCancelledCompensation !== undefined',
    ],
    ofCancelling('a run that is cancelled while it compensates a failure is dead-lettered, and can finish'),
  ),
]
