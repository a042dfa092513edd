/** Bugs in the second edition of `lower` and `words`, and in the change to it. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

export const EDITION_MUTANTS: readonly Mutant[] = [
  {
    name: 'queries-wait-for-successor',
    bug: 'a stored index stops answering while its successor is built',
    edits: [
      {
        file: 'src/client/keys/indexes/editions.ts',
        text: 'await this.#requests.isReady(predecessor, options)',
        replacement: 'predecessor === current',
      },
    ],
    test: {
      file: 'src/client/keys/indexes/editions.long.test.ts',
      name: 'the first edition answers until its successor is built',
    },
  },
  {
    name: 'search-counts-both-readings',
    bug: 'a record with both readings of a search counts twice',
    edits: [
      { file: 'src/client/keys/search/search.ts', text: 'readings.length > 1', replacement: 'readings.length > 2' },
    ],
    test: {
      file: 'src/client/keys/indexes/editions.long.test.ts',
      name: 'a record that has both readings of a search comes once, also in a table',
    },
  },
  {
    name: 'table-repeats-second-reading',
    bug: 'a table returns a record for each reading of a search',
    edits: [
      {
        file: 'src/storage/mvcc/tables/evaluation.ts',
        text: 'readings: [first]',
        replacement: "readings: [['none', ...first]]",
      },
    ],
    test: {
      file: 'src/client/keys/indexes/editions.long.test.ts',
      name: 'a record that has both readings of a search comes once, also in a table',
    },
  },
  {
    name: 'best-skips-first-field',
    bug: 'best misses an old record whose title has the words',
    edits: [
      {
        file: 'src/client/keys/search/best.ts',
        text: 'sources.texts.length > 1',
        replacement: 'sources.texts.length > 2',
      },
    ],
    test: {
      file: 'src/client/keys/indexes/editions.long.test.ts',
      name: 'best finds an exact title behind any number of newer matches',
    },
  },
]
