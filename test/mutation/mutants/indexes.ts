/** Bugs that break the invariants of secondary indexes and live queries. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const CALLS = 'src/client/keys/indexes/indexes.long.test.ts'
const HASHES = 'src/cluster/member/groups/hash-check.long.test.ts'
const MODEL = { file: 'src/storage/mvcc/indexes/model.long.test.ts', name: 'queries agree with a plain model' }
const PHANTOMS = {
  file: CALLS,
  name: 'a transaction sees its own writes, and no phantoms',
}
const CURSOR = {
  file: CALLS,
  name: 'mistakes are refused, and a forged cursor stays within its query',
}
const LIVE = {
  file: 'src/client/keys/indexes/live-queries.long.test.ts',
  name: 'equal live queries share reads, merge bursts and skip equal results',
}
const RESTORE = {
  file: 'src/ops/restore/revisions.long.test.ts',
  name: 'a restore rebuilds the indexes of the backup and of the empty space',
}

export const INDEX_MUTANTS: readonly Mutant[] = [
  {
    name: 'index-rollback-keeps-entries',
    bug: 'a rollback leaves the entries of its write',
    edits: [
      {
        file: 'src/storage/mvcc/rollback.ts',
        text: 'indexes.follow(slice, key, newest, before)',
        replacement: 'void indexes',
      },
    ],
    test: MODEL,
  },
  {
    name: 'index-rollback-fails-index',
    bug: 'a record that was rolled back fails the index',
    edits: [{ file: 'src/storage/mvcc/rollback.ts', text: 'indexes.onRolledBack(', replacement: 'indexes.save(' }],
    test: MODEL,
  },
  {
    name: 'index-build-overlaps-writes',
    bug: 'a write maintains the key that the build reads next',
    edits: [
      {
        file: 'src/storage/mvcc/indexes/field-index.ts',
        text: 'key < phase.nextKey',
        replacement: 'key <= phase.nextKey',
      },
    ],
    test: MODEL,
  },
  {
    name: 'index-answers-half-built',
    bug: 'a query reads an index that is being built',
    edits: [
      {
        file: 'src/storage/mvcc/indexes/index-reads.ts',
        text: "index.phase.type !== 'ready'",
        replacement: "index.phase.type === 'dropped' || index.phase.type === 'failed'",
      },
    ],
    test: MODEL,
  },
  {
    name: 'index-reads-half-write',
    bug: 'a query reads the entries of an incomplete write',
    edits: [
      { file: 'src/storage/mvcc/indexes/index-reads.ts', text: '!this.#indexes.host.isWhole()', replacement: 'false' },
    ],
    test: MODEL,
  },
  {
    name: 'index-ignores-revision',
    bug: 'a query returns the newest entries for an earlier revision',
    edits: [
      {
        file: 'src/storage/mvcc/indexes/index-scan.ts',
        text: 'derivedKeys.size === 0 && isExact',
        replacement: 'isExact',
      },
    ],
    test: MODEL,
  },
  {
    name: 'index-keeps-old-entry',
    bug: 'a change leaves the old entry of its record',
    edits: [
      {
        file: 'src/storage/mvcc/legacy-indexes/legacy-entries.ts',
        text: 'const entry of removed',
        replacement: 'const entry of []',
      },
    ],
    test: MODEL,
  },
  {
    name: 'index-allows-phantom',
    bug: 'a commit misses a record that has come to match',
    edits: [
      {
        file: 'src/storage/mvcc/indexes/index-compare.ts',
        text: 'count === read.count',
        replacement: 'count >= read.count',
      },
    ],
    test: PHANTOMS,
  },
  {
    name: 'index-allows-changed-record',
    bug: 'a commit misses a change of a record that its query has read',
    edits: [
      {
        file: 'src/storage/mvcc/indexes/index-compare.ts',
        text: 'storedMain(stored) > read.revision',
        replacement: 'false',
      },
    ],
    test: PHANTOMS,
  },
  {
    name: 'index-cursor-escapes',
    bug: 'a forged cursor widens its query',
    edits: [{ file: 'src/protocol/wire/index-entries.ts', text: 'entry < to ? entry : to', replacement: 'entry' }],
    test: CURSOR,
  },
  {
    name: 'index-live-misses-departure',
    bug: 'a live query misses a record that leaves its page',
    edits: [
      {
        file: 'src/client/keys/indexes/live-queries.ts',
        text: 'prevKv && parseIndexedRecord(prevKv.value)',
        replacement: 'undefined',
      },
    ],
    test: LIVE,
  },
  {
    name: 'index-stale-after-restore',
    bug: 'an index of the empty space stays ready through a restore',
    edits: [
      {
        file: 'src/storage/mvcc/loading.ts',
        text: 'resetForRestore(state.indexes, writer)',
        replacement: 'void resetForRestore',
      },
    ],
    test: RESTORE,
  },
  {
    name: 'index-wait-accepts-late-event',
    bug: 'a wait for a query accepts an event from after its timeout',
    edits: [
      {
        file: 'src/client/queue/steps/occurrence.ts',
        text: "=== undefined ? 'failed' : 'succeeded'",
        replacement: "=== undefined ? 'unknown' : 'succeeded'",
      },
    ],
    test: { file: CALLS, name: 'behind a backlog, a wait for a query rejects a late event' },
  },
  {
    name: 'index-limit-per-compare',
    bug: 'each query of a commit has the whole limit',
    edits: [
      {
        file: 'src/storage/mvcc/write.ts',
        text: 'this.#compared ??= {',
        replacement: 'this.#compared = {',
      },
    ],
    test: { file: CALLS, name: 'the limit of compared entries applies to each commit, even among others' },
  },
  {
    name: 'index-compares-unbuilt',
    bug: 'a commit trusts an index that is no longer maintained',
    edits: [
      {
        file: 'src/storage/mvcc/indexes/index-compare.ts',
        text: "if (index?.phase.type !== 'ready') return undefined",
        replacement: "if (index?.phase.type !== 'ready') return ok(true)",
      },
    ],
    test: { file: CALLS, name: 'a commit runs again if the index of its query has stopped being maintained' },
  },
  {
    name: 'index-entries-cost-nothing',
    bug: 'the quota admits a write without its entries',
    edits: [{ file: 'src/api/etcd/quota-cost.ts', text: ' + space.sizeOfEntries(key, value)', replacement: '' }],
    test: { file: CALLS, name: 'the quota counts the entries of a write and of an undo beforehand' },
  },
  {
    name: 'index-hash-omits-fields',
    bug: 'the hash check misses a damaged definition',
    edits: [
      {
        file: 'src/replication/replica/maintenance/index-definitions.ts',
        text: 'nameOfIndex(definition)',
        replacement: 'definition.fields.length',
      },
    ],
    test: { file: HASHES, name: 'a wrong definition raises CORRUPT for its replica' },
  },
  {
    name: 'index-hash-compares-changes',
    bug: 'the hash check compares definitions from before and after a change',
    edits: [
      {
        file: 'src/replication/replica/maintenance/index-definitions.ts',
        text: 'first.changeCount === last.changeCount',
        replacement: 'true',
      },
    ],
    test: { file: HASHES, name: 'an index that is built during a hash check raises no alarm' },
  },
]
