/** Bugs in live values, in the detection of dead connections, and in large transactions. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const LIVE = 'src/client/keys/indexes/live-queries.long.test.ts'
const MODEL = {
  file: 'src/client/keys/indexes/live-model.test.ts',
  name: 'live pages and counts are states that existed, and end with the newest',
}
const SHARED_QUERY = 'src/client/keys/indexes/shared-query.ts'
const LIFETIME = 'src/client/base/following-lifetime.ts'

export const LIVE_MUTANTS: readonly Mutant[] = [
  {
    name: 'live-count-repeats-changes',
    bug: 'a live count adds changes that its last count has already seen',
    edits: [{ file: SHARED_QUERY, text: ' && revision > count.countedRevision', replacement: '' }],
    test: MODEL,
  },
  {
    name: 'live-count-loses-changes',
    bug: 'a live count misses the changes that arrive while it is counted',
    edits: [{ file: SHARED_QUERY, text: 'count.changes.push({ revision, delta })', replacement: 'void 0' }],
    test: MODEL,
  },
  {
    name: 'live-count-of-other-revision',
    bug: 'a page is read at a later revision than that of its count',
    edits: [
      {
        file: 'src/client/keys/indexes/live-spec.ts',
        text: '{ ...read, revision }',
        replacement: '{ ...read, revision: 0 }',
      },
    ],
    test: MODEL,
  },
  {
    name: 'live-stream-pauses-cache',
    bug: 'the last tab that closes leaves a shared cache stale',
    edits: [{ file: LIFETIME, text: 'if (!this.#isUsedAsCache) return', replacement: 'return' }],
    test: { file: LIVE, name: 'a closed tab releases only its own subscription of a shared value' },
  },
  {
    name: 'live-stream-leaks',
    bug: 'a value that was made for one response is followed for ever',
    edits: [{ file: LIFETIME, text: '#isUsedAsCache = false\n  #', replacement: '#isUsedAsCache = true\n  #' }],
    test: { file: LIVE, name: 'a value that is only streamed pauses without tabs, and resumes for the next' },
  },
  {
    name: 'watch-trusts-silence',
    bug: 'a watch behind an HTTP/2 proxy stays on a server that hangs',
    edits: [{ file: 'src/client/rpc/watch-streams.ts', text: "shared.liveness = 'probed'", replacement: 'void 0' }],
    test: {
      file: 'src/client/watches/watch-streams.test.ts',
      name: 'a silent watch requests progress, and leaves a server that does not answer',
    },
  },
  {
    name: 'large-txn-blocks',
    bug: 'a transaction with many index entries is applied in one turn, which can cause an election',
    edits: [{ file: 'src/storage/mvcc/transaction.ts', text: 'if (write.hasOverrun())', replacement: 'if (false)' }],
    test: { file: 'src/storage/mvcc/large-txn.test.ts', name: 'a large transaction is applied in time slices' },
  },
  {
    name: 'watch-ends-without-leader',
    bug: 'a watch fails for good if a server without a leader doubts its token',
    edits: [
      {
        file: 'src/client/rpc/watch-streams.ts',
        text: "if (why.code === 'no-leader') return stream.failOver()",
        replacement: '',
      },
    ],
    test: {
      file: 'src/client/watches/watch-streams.test.ts',
      name: 'a watch that a server without a leader refuses moves to another',
    },
  },
]
