/** Bugs between features that were once released, and that the scenario `mixed` finds by its general checks. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const scenario = 'mixed'
const seeds = 200

export const MIXED_MUTANTS: readonly Mutant[] = [
  {
    name: 'mixed-undo-loses-its-history',
    bug: 'an automatic compaction removes the history that an interrupted undo still needs',
    edits: [
      {
        file: 'src/storage/mvcc/history-pins.ts',
        text: '  return oldest\n',
        replacement: '  return oldest?.revision === 0 ? oldest : undefined\n',
      },
    ],
    scenario,
    check: 'no-harm',
    seeds,
  },
  {
    name: 'mixed-write-dated-after-outage',
    bug: 'a write from just before an outage gets the time of its end, so that an undo to that time reverts it',
    edits: [
      {
        file: 'src/replication/replica/maintenance/revision-timestamps.ts',
        text: "{ term: leaderTerm }), 'backdated')",
        replacement: "{ term: leaderTerm }), 'now')",
      },
    ],
    scenario,
    check: 'timestamps',
    seeds,
  },
  {
    name: 'mixed-undo-drops-lease',
    bug: 'an undo brings a key back without its lease',
    edits: [{ file: 'src/client/undo/writer.ts', text: 'ignoreLease ? 0n : old.lease', replacement: '0n' }],
    scenario,
    check: 'outcome',
    seeds,
  },
  {
    name: 'mixed-undo-keeps-added-ttl',
    bug: 'an undo compares only values, so a TTL that was added stays',
    edits: [{ file: 'src/client/undo/snapshots.ts', text: 'old.lease !== now.lease || ', replacement: '' }],
    scenario,
    check: 'outcome',
    seeds,
  },
  {
    name: 'mixed-undo-reverts-queue-by-key',
    bug: 'an undo reverts each key of a queue on its own, and misses or loses jobs if workers continue',
    edits: [
      {
        file: 'src/client/undo/plan.ts',
        text: '(await queueSteps(reader, difference)) ?? [write]',
        replacement: '[write]',
      },
    ],
    scenario,
    check: 'queue-undone',
    seeds,
  },
]
