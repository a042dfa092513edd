/** Mutants of the option `strict`. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const FILE = 'src/client/strict.long.test.ts'
const MISTAKES = { file: FILE, name: 'strict refuses each mistake before its effect, and another client only warns' }

export const STRICT_MUTANTS: readonly Mutant[] = [
  {
    name: 'strict-refuses-overlap-once',
    bug: 'a refused overlap counts as reported, so the next call succeeds',
    edits: [
      {
        file: 'src/client/queue/view-overlap.ts',
        text: "    reportMistake(warn, 'prefix-overlap', message)",
        replacement: "    names.set(name, 'both')\n    reportMistake(warn, 'prefix-overlap', message)",
      },
    ],
    test: MISTAKES,
  },
  {
    name: 'strict-refuses-after-update',
    bug: 'an update is refused after it has removed the TTL',
    edits: [
      {
        file: 'src/client/watches/update.ts',
        text: 'call.warnOnce.isStrict === true &&',
        replacement: 'call.warnOnce.isStrict === false &&',
      },
    ],
    test: MISTAKES,
  },
  {
    name: 'strict-allows-first-direct-write',
    bug: 'a transaction function is watched only after a conflict',
    edits: [
      { file: 'src/client/keys/transact/transact.ts', text: ' || this.#host.directWrites.areRefused', replacement: '' },
    ],
    test: { file: FILE, name: 'strict refuses the direct writes of a transaction function, and no other write' },
  },
]
