/** Bugs in the client's queries and unique fields. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const INDEXES = 'src/client/keys/indexes'
const GUARDS = 'src/client/keys/unique/guards.ts'
const COMMIT = 'src/client/keys/unique/guarded-commit.ts'
const SELECTION = `${INDEXES}/selection.ts`

const inQueries = (name: string) => ({ file: `${INDEXES}/queries.long.test.ts`, name })
const inUnique = (name: string) => ({ file: 'src/client/keys/unique/unique.long.test.ts', name })
const inAdapter = (name: string) => ({ file: 'src/client/better-auth/adapter.test.ts', name })
const QUERY_MODEL = {
  file: `${INDEXES}/query-model.long.test.ts`,
  name: 'pages, counts and transactions of oneOf and filter agree with a plain model',
}
const UNIQUE_MODEL = {
  file: 'src/client/keys/unique/model.long.test.ts',
  name: 'a commit is rejected exactly if a put that runs would make a new duplicate',
}
const CURSORS = inQueries('a cursor belongs to its index and fixed fields, but not to its bounds')

export const QUERY_MUTANTS: readonly Mutant[] = [
  {
    name: 'query-accepts-foreign-cursor',
    bug: 'a cursor’s checksum omits the fixed fields',
    edits: [
      {
        file: `${INDEXES}/cursors.ts`,
        text: "crc32c(fromLatin1(head + terms.join('')), seed)",
        replacement: "crc32c(fromLatin1(head.slice(0, 1) + terms.join('')), seed)",
      },
    ],
    test: CURSORS,
  },
  {
    name: 'query-cursor-repeats-in-release',
    bug: 'a client of 0.10.0 repeats a record after a newer client’s cursor in reverse',
    edits: [
      {
        file: `${INDEXES}/cursors.ts`,
        text: 'reverse && canDecrement',
        replacement: "reverse && canDecrement && position === ''",
      },
    ],
    test: CURSORS,
  },
  {
    name: 'query-merges-past-horizon',
    bug: 'a merge yields items before those that another source has not read yet',
    edits: [
      {
        file: 'src/client/keys/ordered-merge.ts',
        text: '.toSorted(compare)',
        replacement: '.toSorted(compare).toReversed()',
      },
    ],
    test: {
      file: 'src/client/keys/ordered-merge.test.ts',
      name: 'a merge yields each position once and in order, from the first source that has it',
    },
  },
  {
    name: 'query-branches-at-own-revisions',
    bug: 'the branches of a oneOf are read at different revisions',
    edits: [
      {
        file: SELECTION,
        text: 'branch.read({ ...request, revision }, ',
        replacement: 'branch.read({ ...request, revision: 0 * revision }, ',
      },
    ],
    test: inQueries('a page of oneOf has one revision, and ends after 4 MiB'),
  },
  {
    name: 'query-counts-record-twice',
    bug: 'a record counts once for each element that a oneOf matches',
    edits: [
      {
        file: SELECTION,
        text: 'accepts === undefined && !mayOverlap',
        replacement: 'accepts === undefined && (mayOverlap || true)',
      },
    ],
    test: QUERY_MODEL,
  },
  {
    name: 'query-short-page-skips-record',
    bug: 'the cursor of a scan’s short page skips a record that was not examined',
    edits: [{ file: SELECTION, text: ': examined.last, through', replacement: ': row.position, through' }],
    test: inQueries('a filtered page is full, so its cursor names no rejected record'),
  },
  {
    name: 'query-cursor-names-rejected-record',
    bug: 'a filtered page ends early, with a cursor that names a hidden record',
    edits: [{ file: SELECTION, text: 'range.isOfScan === true', replacement: 'range.isOfScan !== undefined' }],
    test: inQueries('a filtered page is full, so its cursor names no rejected record'),
  },
  {
    name: 'query-guards-first-branch',
    bug: 'a transaction guards only one branch of a oneOf',
    edits: [
      { file: `${INDEXES}/transact-queries.ts`, text: ' } of stored) {', replacement: ' } of stored.slice(0, 1)) {' },
    ],
    test: QUERY_MODEL,
  },
  {
    name: 'unique-guards-one-side',
    bug: 'a guard misses the holders whose keys follow its own',
    edits: [{ file: GUARDS, text: '{ from: own.to, to: all.to }', replacement: '{ from: own.to, to: own.to }' }],
    test: UNIQUE_MODEL,
  },
  {
    name: 'unique-ignores-own-puts',
    bug: 'two puts of one commit get the same value',
    edits: [{ file: GUARDS, text: 'this.#writes.puts.length === 1', replacement: 'this.#writes.puts.length >= 1' }],
    test: UNIQUE_MODEL,
  },
  {
    name: 'unique-released-by-any-put',
    bug: 'a put that keeps the holder’s value counts as releasing it',
    edits: [{ file: GUARDS, text: 'write.put.ignoreValue', replacement: 'write.put.prevKv' }],
    test: inUnique('every write of a view refuses a duplicate, and writes nothing'),
  },
  {
    name: 'unique-released-by-idle-branch',
    bug: 'a write in a nested branch that does not run releases a value',
    edits: [
      { file: 'src/client/keys/unique/txn-writes.ts', text: 'path.length === 0)', replacement: 'path.length >= 0)' },
    ],
    test: UNIQUE_MODEL,
  },
  {
    name: 'unique-trusts-stale-holders',
    bug: 'a value is taken although another writer has got it since its holders were read',
    edits: [
      {
        file: GUARDS,
        text: 'hasEntries(claim, all, keys.length, revision)',
        replacement: 'hasEntries(claim, own, 0, revision)',
      },
    ],
    test: {
      file: 'src/client/keys/unique/unique.long.test.ts',
      name: 'a value that moves to a third record during a transfer is not given twice',
    },
  },
  {
    name: 'unique-blocks-edit-of-duplicate',
    bug: 'a record cannot be edited if it is not among the first holders of its value',
    edits: [{ file: COMMIT, text: '(more && (await', replacement: '(!more && (await' }],
    test: inUnique('build names the duplicates of other writers and of an undo, which block no other edit'),
  },
  {
    name: 'unique-holders-any-revision',
    bug: 'a guard that moves a value checks only the number of its holders, so it misses one that has replaced the holder it read',
    edits: [
      {
        file: 'src/client/keys/unique/guards.ts',
        text: 'hasEntries(claim, all, keys.length, revision)',
        replacement: 'hasEntries(claim, all, keys.length)',
      },
    ],
    test: inUnique('a value that moves to a third record during a transfer is not given twice'),
  },
  {
    name: 'unique-flush-waits-for-itself',
    bug: 'a flush of prefetched jobs reads the holders of a value only after itself',
    edits: [
      {
        file: 'src/client/keys/indexes/index-requests.ts',
        text: 'deadline, isFlush(options))',
        replacement: 'deadline, false)',
      },
    ],
    test: inUnique('a handler sees the unique puts that prefetched jobs have returned'),
  },
  {
    name: 'unique-ignores-schema-default',
    bug: 'a unique field has no value in a record that lacks it, although the schema has a default',
    edits: [
      {
        file: 'src/client/keys/unique/constraints.ts',
        text: 'withSchemaDefaults(declared, codec, new WeakMap())',
        replacement: 'declared',
      },
    ],
    test: inUnique('a record that an older release writes without a field has its default'),
  },
  {
    name: 'audit-ignores-count-window',
    bug: 'a page with a count is checked only for the records that its page would miss',
    edits: [
      {
        file: 'src/client/keys/indexes/schema-audit.ts',
        text: 'return [...counted, last === undefined',
        replacement: 'return [last === undefined',
      },
    ],
    test: {
      file: 'src/client/keys/indexes/schemas.long.test.ts',
      name: 'only the queries that would miss a transformed record reject',
    },
  },
  {
    name: 'auth-batch-not-rechecked',
    bug: 'updateMany and deleteMany change a row that has stopped matching since they selected it',
    edits: [
      {
        file: 'src/client/better-auth/adapter.ts',
        text: 'row !== undefined && matches(row)',
        replacement: 'row !== undefined',
      },
    ],
    test: inAdapter('a bulk change skips the rows that have stopped matching'),
  },
  {
    name: 'auth-calls-overlap',
    bug: 'the calls of one transaction of better-auth run concurrently',
    edits: [
      {
        file: 'src/client/better-auth/shared-transaction.ts',
        text: 'last.then(async () => call(tx))',
        replacement: 'call(tx)',
      },
    ],
    test: inAdapter('concurrent calls in one transaction lose no write'),
  },
  {
    name: 'auth-account-linked-twice',
    bug: 'a provider’s account can be linked twice',
    edits: [
      {
        file: 'src/client/better-auth/tables.ts',
        text: "'providerId'], unique: true",
        replacement: "'providerId'], unique: false",
      },
    ],
    test: inAdapter('a provider’s account is linked only once'),
  },
  {
    name: 'event-stream-split-character',
    bug: 'the browser decodes each chunk alone, which breaks a character that two chunks share',
    edits: [
      {
        file: 'src/platform/world/web/read-event-stream.ts',
        text: 'decoder.decode(step.value, { stream: true })',
        replacement: 'decoder.decode(step.value)',
      },
    ],
    test: { file: 'src/platform/world/web/read-event-stream.test.ts', name: 'a message may be split at any byte' },
  },
]
