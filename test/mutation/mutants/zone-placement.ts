/** Planners that forget a space's leader zone. */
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
]
