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
    ['src/client/undo/blocked-steps.ts', 'holder !== undefined && pending', 'holder !== undefined && !pending'],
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
]
