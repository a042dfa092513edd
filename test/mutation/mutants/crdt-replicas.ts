/** Mutants in adding and removing the replicas of available spaces. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

export const CRDT_REPLICA_MUTANTS: readonly Mutant[] = [
  {
    name: 'copy-gone-though-others-are-away',
    bug: 'a replica is deleted although the remaining ones are unreachable and lack its latest writes',
    edits: [
      {
        file: 'src/replication/crdt/anti-entropy.ts',
        text: 'union(merged, peerVectors.get(peer) ?? EMPTY_VECTOR),\n        EMPTY_VECTOR,\n      )',
        replacement: 'union(merged, peerVectors.get(peer) ?? state.vector), EMPTY_VECTOR)',
      },
    ],
    scenario: 'crdt-replica-changes',
    check: 'write-lost',
    seeds: 10,
  },
  {
    name: 'copy-answers-before-filled',
    bug: 'a new replica serves requests before it has caught up',
    edits: [
      {
        file: 'src/cluster/spaces/available-moves.ts',
        text: ' && hasCaughtUp(others, localState, isReachable)',
        replacement: '',
      },
    ],
    scenario: 'crdt-replica-changes',
    check: 'incomplete',
    seeds: 5,
  },
  {
    name: 'copy-filled-by-another-new-one',
    bug: 'a new replica counts as complete once it has caught up with another new, empty one',
    edits: [
      {
        file: 'src/cluster/spaces/available-moves.ts',
        text: 'if (staying(others).some((server) => localState.hasAllOf(server)))',
        replacement: 'if (others.some(({ server }) => localState.hasAllOf(server)))',
      },
    ],
    scenario: 'crdt-replica-changes',
    check: 'incomplete',
    seeds: 5,
  },
  {
    name: 'copy-waits-for-one-that-is-away',
    bug: 'a new replica is complete only once it has caught up with every other one, even an unreachable one',
    edits: [
      {
        file: 'src/cluster/spaces/available-moves.ts',
        text: 'hasCaughtUp(others, localState, isReachable)',
        replacement: "others.every(({ server, state }) => state === 'joining' || localState.hasAllOf(server))",
      },
    ],
    scenario: 'crdt-replica-changes',
    check: 'catches-up',
    seeds: 5,
  },
]
