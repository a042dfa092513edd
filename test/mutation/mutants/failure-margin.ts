/** Mutants that give up a replica too early in a replacement, a move or a drain. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const PLAN = 'src/cluster/placement/plan.ts'
const REPLACEMENT = 'src/cluster/spaces/replacement-margin.long.test.ts'
const DRAIN_IGNORES_BLOBS = [
  { file: 'src/cluster/spaces/views.ts', text: 'member.listener().hasBlobs(id)', replacement: 'false' },
]

export const FAILURE_MARGIN_MUTANTS: readonly Mutant[] = [
  {
    name: 'margin-lost-in-replacement',
    bug: 'a replaced server gives up its replicas before its successor has started',
    edits: [{ file: PLAN, text: 'site.isReplaced === true || isTargetOfMove', replacement: 'isTargetOfMove' }],
    test: {
      file: 'src/cluster/placement/plan.test.ts',
      name: 'a replaced server gives up a replica without a successor only if the cluster has shrunk',
    },
  },
  {
    name: 'margin-of-blobs-lost-in-replacement',
    bug: 'a replaced server gives up its blobs before its successor has started',
    edits: [
      { file: PLAN, text: 'if (outlastsReplacement(', replacement: 'if (mayReturn !== true && outlastsReplacement(' },
    ],
    test: { file: REPLACEMENT, name: 'spaces and objects survive a failure while a replacement has not started' },
  },
  {
    name: 'margin-lost-with-successor',
    bug: 'a replaced server gives up its replicas because its successor is down or full',
    edits: [{ file: PLAN, text: '!isSurplus && !isReplaced', replacement: '(!isSurplus || isReplaced)' }],
    test: {
      file: 'src/cluster/placement/plan.test.ts',
      name: 'a replaced server gives up a replica without a successor only if the cluster has shrunk',
    },
  },
  {
    name: 'margin-missing-in-new-space',
    bug: 'a space that is created before a replacement has started gets too few replicas',
    edits: [
      { file: 'src/cluster/placement/server-selection.ts', text: 'site.isLastResort === true', replacement: 'false' },
    ],
    test: { file: REPLACEMENT, name: 'so do spaces and objects that are created meanwhile' },
  },
  {
    name: 'margin-lost-in-crdt-move',
    bug: 'a replica of an available space leaves before its successor has caught up',
    edits: [{ file: 'src/cluster/spaces/available-moves.ts', text: 'joining.length > 0 &&', replacement: 'false &&' }],
    scenario: 'crdt-replica-changes',
    check: 'failure-margin',
    seeds: 20,
  },
  {
    name: 'margin-lost-to-late-removal',
    bug: 'the removal of a learner takes effect after that has replaced a voter',
    edits: [{ file: 'src/replication/replica/replica.ts', text: 'options.isSpareVoter', replacement: 'undefined' }],
    test: { file: REPLACEMENT, name: 'a replica that is moved on while it is being promoted keeps its vote' },
  },
  {
    name: 'drain-loses-objects',
    bug: 'a drain completes while the server still has blobs, and the operator wipes its disk',
    edits: DRAIN_IGNORES_BLOBS,
    test: {
      file: 'src/objects/placement-groups/leaving-servers.long.test.ts',
      name: 'every object can be read once drained disks are wiped',
    },
  },
  {
    name: 'drain-listing-omits-blobs',
    bug: 'the listing by which a drain decides omits servers that have only blobs',
    edits: DRAIN_IGNORES_BLOBS,
    test: {
      file: 'src/objects/placement-groups/leaving-servers.long.test.ts',
      name: 'every object can be read once drained disks are wiped',
    },
  },
]
