/** Mutants of the layered engine and its use, which only a cluster under faults exposes. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

export const ENGINE_MUTANTS: readonly Mutant[] = [
  {
    name: 'superseded-across-commits',
    bug: 'a write drops the put at the position that its key had in an earlier commit',
    edits: [{ file: 'src/storage/engine/overlay.ts', text: '    this.positions.clear()\n', replacement: '' }],
    test: { file: 'src/storage/engine/overlay.test.ts', name: 'a write replaces none of another commit' },
  },
  {
    name: 'read-cache-outlives-erase',
    bug: 'cached reads survive a restore or an erased group',
    edits: [
      {
        file: 'src/storage/engine/layered.ts',
        text: 'checkpoints.generation) cache.clear()',
        replacement: 'checkpoints.generation) void cache',
      },
    ],
    test: {
      file: 'src/storage/engine/layered.test.ts',
      name: 'a key that has been read is gone once its group is erased',
    },
  },
  {
    name: 'checkpoint-index-ahead-of-data',
    bug: 'a checkpoint commits the applied indexes before the data that they cover',
    edits: [
      {
        file: 'src/storage/engine/checkpoints.ts',
        text: '    for (const segment of segments) {\n',
        replacement:
          '    for (const segment of segments) {\n      checkpoints.committer.push({ write(transaction) { for (const [group, index] of segment.indexes) putIndex(transaction, group, index) }, done() {} })\n',
      },
    ],
    test: {
      file: 'src/storage/engine/model.test.ts',
      name: 'layered: random steps agree with the model (SKEIN_SEED=1)',
    },
  },
  {
    name: 'wal-truncated-before-checkpoint',
    bug: 'the engine reports each batch as durable once it is applied, so the WAL is truncated before the checkpoint',
    edits: [
      {
        file: 'src/storage/engine/layered.ts',
        text: 'durableIndex: (group) => durable.get(group)',
        replacement: 'durableIndex: (group) => applied.get(group)',
      },
      {
        file: 'src/storage/engine/layered.ts',
        text: '      checkpoints.startLater()\n',
        replacement: '      checkpoints.startLater()\n      world.endOfTurn(() => options.onDurable())\n',
      },
    ],
    test: {
      file: 'src/storage/engine/layered.test.ts',
      name: 'a disk that fails in the middle of a large checkpoint keeps a prefix of its batches',
    },
  },
  {
    name: 'staged-snapshot-visible-early',
    bug: 'a snapshot’s key range is routed to the staged data before that is complete',
    edits: [
      {
        file: 'src/storage/engine/staging.ts',
        text: 'make: (before) => ({ ...before, garbage: [...before.garbage, part] }),',
        replacement: 'make: (before) => reroute(before, part.start, part.end, part.slot),',
      },
      {
        file: 'src/storage/engine/staging.ts',
        text: 'import type { SlotRange }',
        replacement: 'import { reroute, type SlotRange }',
      },
    ],
    scenario: 'dense-faults',
    check: 'state equal',
    seeds: 40,
  },
]
