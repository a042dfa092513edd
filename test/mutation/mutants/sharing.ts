/** Mutants in the beginning of a share, through which another thread reads the engine. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const file = 'src/storage/engine/sharing.ts'
const test = { file: 'src/storage/engine/sharing.test.ts', name: 'a share may begin in any state of a checkpoint' }

export const SHARING_MUTANTS: readonly Mutant[] = [
  {
    name: 'share-omits-frozen-memtable',
    bug: 'a share that begins during a checkpoint is readable without the writes that are being flushed',
    edits: [{ file, text: 'this.#table(this.#fresh++).isIncomplete = true', replacement: 'this.#fresh++' }],
    test,
  },
  {
    name: 'share-omits-fresh-memtable',
    bug: 'a share that begins during a checkpoint is readable without the writes since that began',
    edits: [{ file, text: 'if (hasFresh) this', replacement: 'if (hasFresh && !hasFrozen) this' }],
    test,
  },
]
