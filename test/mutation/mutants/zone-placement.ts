/** Planners that forget a space's leader zone, or an operator's move. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

export const ZONE_PLACEMENT_MUTANTS: readonly Mutant[] = [
  {
    name: 'zone-left-by-drain',
    bug: 'a drain or a repair moves the last replica out of the leader zone',
    edits: [
      {
        file: 'src/cluster/placement/server-selection.ts',
        text: '2 * Number(missesLeaderZone)',
        replacement: '0 * Number(missesLeaderZone)',
      },
    ],
    test: {
      file: 'src/cluster/placement/plan.test.ts',
      name: 'no drain, repair, resize or rebalancing takes a space out of its leader zone, and one outside returns',
    },
  },
  {
    name: 'zone-left-by-resize',
    bug: 'a lower replication factor removes the last replica in the leader zone',
    edits: [{ file: 'src/cluster/placement/plan.ts', text: '? 0 : 5e5', replacement: '? 0 : 0' }],
    test: {
      file: 'src/cluster/placement/plan.test.ts',
      name: 'no drain, repair, resize or rebalancing takes a space out of its leader zone, and one outside returns',
    },
  },
  {
    name: 'zone-left-by-balancing',
    bug: 'rebalancing moves the last replica out of the leader zone',
    edits: [
      {
        file: 'src/cluster/placement/plan.ts',
        text: 'zone === from.zone || !isLastInLeaderZone(space, from, holders)',
        replacement: 'true',
      },
    ],
    test: {
      file: 'src/cluster/placement/plan.test.ts',
      name: 'no drain, repair, resize or rebalancing takes a space out of its leader zone, and one outside returns',
    },
  },
  {
    name: 'zone-left-by-spreading',
    bug: 'of two replicas on one machine, the one in the leader zone moves',
    edits: [
      {
        file: 'src/cluster/placement/plan.ts',
        text: 'next.zone !== site.zone &&',
        replacement: 'next.zone === site.zone &&',
      },
    ],
    test: {
      file: 'src/cluster/placement/plan.test.ts',
      name: 'the leader zone puts no two replicas on one machine, and of two there the other one moves',
    },
  },
  {
    name: 'zone-never-regained',
    bug: 'a space that has left its leader zone stays outside',
    edits: [{ file: 'src/cluster/placement/plan.ts', text: '|| !isZoneOpen(', replacement: '|| isZoneOpen(' }],
    test: {
      file: 'src/cluster/placement/plan.test.ts',
      name: 'no drain, repair, resize or rebalancing takes a space out of its leader zone, and one outside returns',
    },
  },
  {
    name: 'manual-move-undone-by-counts',
    bug: 'rebalancing moves a replica back at once after an operator has moved it',
    edits: [{ file: 'src/cluster/placement/replica-ages.ts', text: " || reason === 'asked'", replacement: '' }],
    test: {
      file: 'src/cluster/spaces/moves.long.test.ts',
      name: 'replicas stay where an operator has moved them, although the servers are unbalanced',
    },
  },
  {
    name: 'manual-move-undone-by-load',
    bug: 'the load balancer moves a replica that an operator has just moved',
    edits: [
      { file: 'src/cluster/placement/load-steps.ts', text: 'isPinned(replica, context.ageMs)', replacement: 'false' },
    ],
    test: {
      file: 'src/cluster/placement/plan.test.ts',
      name: 'neither replica counts nor load undo an operator’s move within an hour',
    },
  },
]
