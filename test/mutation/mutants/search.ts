/** Bugs in text search: its words, its join, its guards and its ranking. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const STORAGE = 'src/storage/mvcc/indexes'
const [LISTS, JOIN] = [
  'src/storage/mvcc/legacy-indexes/posting-lists.ts',
  'src/storage/mvcc/legacy-indexes/leapfrog-join.ts',
]
const [QUERIES, SEARCH] = ['src/client/keys/indexes', 'src/client/keys/search']

const STORE = {
  file: `${STORAGE}/search.long.test.ts`,
  name: 'a search equals a filter over the records at its revision',
}
const CHECK = { ...STORE, name: 'the check of a text index is linear in its entries, and finds a wrong one' }
const BLOCKS = 'src/storage/mvcc/legacy-indexes/posting-blocks.ts'
const SORTED_SET = {
  file: 'src/storage/mvcc/legacy-indexes/posting-blocks.test.ts',
  name: 'posting blocks agree with a sorted set',
}
const CLIENT = {
  file: `${SEARCH}/search-model.long.test.ts`,
  name: 'pages, counts and transactions of searches agree with a plain model',
}
const LIVE = { ...CLIENT, name: 'live searches catch up with a plain model' }
const FILL = {
  file: `${SEARCH}/search.long.test.ts`,
  name: 'best fills a short result from the rarest words, within the filters',
}
const COUNT = { ...FILL, name: 'a count of a search conflicts with a record that gains or loses a word, in blocks' }

export const SEARCH_MUTANTS: readonly Mutant[] = [
  {
    name: 'posting-read-skips-first-block',
    bug: 'a read misses the entries of a posting block that begins before its interval',
    edits: [{ file: BLOCKS, text: '(this.#blockOf(from)?.first ?? from)', replacement: 'from' }],
    test: SORTED_SET,
  },
  {
    name: 'posting-blocks-never-merge',
    bug: 'deletions leave near-empty posting blocks',
    edits: [{ file: BLOCKS, text: 'this.#isUnderfull(shrunk) ?', replacement: 'shrunk.rest.length < 0 ?' }],
    test: { ...SORTED_SET, name: 'deletions in either order leave no trail of near-empty blocks' },
  },
  {
    name: 'posting-blocks-outlast-batch',
    bug: 'an engine batch ends without its changes to posting blocks, and a crash loses them',
    edits: [
      {
        file: `${STORAGE}/field-indexes.ts`,
        text: '    for (const index of this.#unsaved) index.blocks?.flush()\n',
        replacement: '',
      },
    ],
    test: { ...SORTED_SET, name: 'only a text index has blocks, and its overflow entries are in none' },
  },
  {
    name: 'search-skips-last-list',
    bug: 'the join accepts a position before all posting lists agree',
    edits: [
      {
        file: JOIN,
        text: 'this.#agreeing < this.#lists.length',
        replacement: 'this.#agreeing < this.#lists.length - 1',
      },
    ],
    test: STORE,
  },
  {
    name: 'search-trusts-candidates',
    bug: 'a record matches unchecked while the words of a prefix are being found',
    edits: [{ file: JOIN, text: '    return isMatch\n', replacement: '    return isMatch || sizeBytes > 0\n' }],
    test: STORE,
  },
  {
    name: 'search-loses-word',
    bug: 'a prefix loses the word with which a read ends',
    edits: [{ file: LISTS, text: '    if (unfinished !== undefined) add(unfinished)\n', replacement: '' }],
    test: STORE,
  },
  {
    name: 'search-list-ends-early',
    bug: 'a posting list ends with its first buffer',
    edits: [{ file: LISTS, text: 'entries.length < size', replacement: 'entries.length <= size' }],
    test: STORE,
  },
  {
    name: 'search-changed-record-matches',
    bug: 'a record that has changed since the revision matches without its words',
    edits: [
      {
        file: `${STORAGE}/index-scan.ts`,
        text: 'hasTerms(encoded.elements, this.#terms)',
        replacement: 'hasTerms(encoded.elements, this.#terms.slice(1))',
      },
    ],
    test: STORE,
  },
  {
    name: 'search-check-misses-entry',
    bug: 'the check of a text index overlooks one entry too many',
    edits: [
      {
        file: 'src/storage/mvcc/legacy-indexes/suspect-keys.ts',
        text: 'count > countOf(key)',
        replacement: 'count > countOf(key) + 1',
      },
    ],
    test: CHECK,
  },
  {
    name: 'search-count-ignores-words',
    bug: 'a change of words alone does not conflict with a count',
    edits: [
      {
        file: 'src/storage/mvcc/legacy-indexes/change-stamps.ts',
        text: 'terms === undefined && from === whole.from',
        replacement: 'terms?.length !== 0 && from === whole.from',
      },
    ],
    test: COUNT,
  },
  {
    name: 'search-own-write-matches',
    bug: 'a transaction finds its own puts whatever their words',
    edits: [
      {
        file: `${QUERIES}/conditions.ts`,
        text: 'hasTerms(encoded.elements, terms)',
        replacement: 'hasTerms(terms, terms)',
      },
    ],
    test: CLIENT,
  },
  {
    name: 'search-live-ignores-words',
    bug: 'a live count includes changed records without the words',
    edits: [
      {
        file: `${QUERIES}/live-spec.ts`,
        text: 'hasTerms(elements, terms)',
        replacement: 'hasTerms(elements, terms.slice(1))',
      },
    ],
    test: LIVE,
  },
  {
    name: 'search-fills-from-common-words',
    bug: 'best fills its result from the most common words',
    edits: [{ file: `${SEARCH}/best.ts`, text: 'a.count - b.count', replacement: 'b.count - a.count' }],
    test: FILL,
  },
]
