/** Bugs in what makes a load of records cheap: the tokenizer's loop, admission's estimate and the shared guard of ids. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const WIRE = 'src/protocol/wire'

export const RECORD_LOAD_MUTANTS: readonly Mutant[] = [
  {
    name: 'tokenizer-keeps-inner-plus',
    bug: 'a plus between two words becomes the sign of the first, so stored words no longer match',
    edits: [{ file: `${WIRE}/tokens.ts`, text: ' || isInWord(folded, at + 1)', replacement: '' }],
    test: {
      file: `${WIRE}/tokens.test.ts`,
      name: 'words, gaps and signs are frozen for every short text of their characters',
    },
  },
  {
    name: 'admission-ignores-arrays',
    bug: 'admission counts one entry for an array',
    edits: [{ file: `${WIRE}/index-entries.ts`, text: ' || index.paths.some(hasManyValues)', replacement: '' }],
    test: {
      file: `${WIRE}/index-entries.test.ts`,
      name: 'admission estimates a small record generously from its length, and parses a large one or an array',
    },
  },
  {
    name: 'shared-guard-checks-one-id',
    bug: 'insertMany overwrites an existing record unless it is the first of its batch',
    edits: [
      {
        file: 'src/client/keys/table-guards.ts',
        text: 'inserted.map(([key]) => key)',
        replacement: 'inserted.slice(0, 1).map(([key]) => key)',
      },
    ],
    test: {
      file: 'src/client/tables/batches.test.ts',
      name: 'insertMany commits 500 small records at once, and names an id that exists',
    },
  },
]
